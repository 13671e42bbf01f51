"""The messages and services of etcd's gRPC API, built at import time from tables of field names and numbers.

The server and the client share them. This package contains no protoc output, no copy of etcd's schema and no
transport.
"""
