"""Cluster DNS. Resolves Service and pod names per version 1.1 of the Kubernetes DNS schema, and forwards
other names to the host's resolvers.

``index`` and ``zone`` do no I/O. Messages are encoded and decoded by dnspython.
"""
