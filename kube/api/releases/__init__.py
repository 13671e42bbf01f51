"""What differs between the Kubernetes versions that the API server can emulate.

``releases.tsv`` holds the data, and ``features`` is the query interface: ``"WatchList" in features`` tests a
feature gate, and ``"1.35" in features`` an ungated change of that release. ``gated_fields`` and ``wording``
apply the changes that are purely table-driven.
"""
