"""Serves Services on loopback addresses, for programs that run on the host. Real nodes have kube-proxy instead."""
