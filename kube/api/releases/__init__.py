"""The differences between the Kubernetes versions that the API server can emulate.

``releases.tsv`` holds the data. Code queries it through a set named ``features``:
- ``"WatchList" in features`` tests a feature gate.
- ``"1.35" in features`` tests for version 1.35 or later, for changes that have no gate.

The module ``gated_fields`` drops disabled fields, and ``wording`` restores older error messages.
"""
