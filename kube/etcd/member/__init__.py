"""A store member whose peers run in other processes: bootstrap, requests to peers, and membership changes.

The connections between members are in ``kube.etcd.peer``.
"""
