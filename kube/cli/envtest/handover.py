"""The protocol by which envtest's ``kube-apiserver`` replacement takes over the store from its ``etcd`` replacement."""

from typing import Final

REQUEST: Final = b"POST /kube-actors/store HTTP/1.0\r\n\r\n"
"""The request that asks this project's stand-in for the ``etcd`` program to hand over the store. It is valid
HTTP, so a real etcd just responds with 404.
"""
GRANTED: Final = b"HTTP/1.0 200 kube-actors "
"""The start of the one-line response that hands over the store. The rest of the line is the data directory's
path, hex-encoded.
"""
SOCKET: Final = "clients.sock"
"""The name of the Unix socket in the data directory. The process that currently runs the store serves the
etcd API on it.
"""
