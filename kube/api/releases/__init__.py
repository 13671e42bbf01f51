"""What differs between the Kubernetes versions that the API server can emulate.

``releases.tsv`` is the table, and ``features`` answers the one question that other code asks: ``"WatchList" in features``
for a gate, ``"1.35" in features`` for what a release changed without a gate. ``gated_fields`` and ``wording`` apply
the changes that need no code of their own.
"""
