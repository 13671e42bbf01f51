"""Simulated nodes: node groups, injected failures and pod rules. Simulated containers are in ``kube.cri.simulated``."""
