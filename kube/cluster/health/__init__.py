"""The checks behind ``Cluster.health``. Only ``monitor`` is imported before someone asks for the result."""
