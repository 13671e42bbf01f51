"""The guard of an existing cluster, on which ``pytest --kube-kubeconfig`` runs tests.

The tests reach the cluster through a local proxy (``recorder``). It records what they create and change, so that
``cleanup`` can tell their objects from everyone else's, and it refuses what would destroy an older object (``hazards``).
Both run in a process of their own (``process``), which outlives a killed pytest.
"""
