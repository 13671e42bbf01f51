"""The ledger behind ``Cluster.health``, and the evidence that any layer can add to it.

The checks that need the whole cluster are in ``kube.cluster.health``.
"""
