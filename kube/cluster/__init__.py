"""``Cluster``, which starts and stops the actors, and its configuration and helpers."""
