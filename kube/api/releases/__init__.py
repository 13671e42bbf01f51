"""What differs between the Kubernetes versions that the API server can emulate.

``releases.tsv`` holds the data, and ``features`` is the query interface. ``"WatchList" in features`` tests a
feature gate. ``"1.35" in features`` tests whether the server's version is at least 1.35, for changes that
have no gate. ``gated_fields`` and ``wording`` apply the changes that are purely table-driven.
"""
