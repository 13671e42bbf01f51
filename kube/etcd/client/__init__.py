"""Implements ``kube.store.kv`` as a client of a real etcd, or of any server with etcd's gRPC API. Needs
protobuf from the ``etcd`` extra.

The messages are in ``kube.etcd.protobuf``, and the server is in ``kube.etcd.server``. This package stores no
data.
"""
