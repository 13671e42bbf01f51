"""Builds and runs nodes: those of a cluster's own process, a standalone node, and a fleet of simulated ones.

All three get their nodes from ``assembly``. The kubelet and its machines are in ``kube.actors.node``.
"""
