"""Serves etcd's gRPC API (v3) from a ``LocalStore``: the services, the gRPC layer and HTTP/2.

This package holds no store state.
"""
