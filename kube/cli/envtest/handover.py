"""The protocol that ``kube-apiserver`` and ``etcd`` use to hand over the store."""

from typing import Final

REQUEST: Final = b"POST /kube-actors/store HTTP/1.0\r\n\r\n"
"""The request that makes the ``etcd`` replacement release the store. It is valid HTTP, so a real etcd just
responds with 404.
"""
GRANTED: Final = b"HTTP/1.0 200 kube-actors "
"""The prefix of the one-line response. The hex-encoded path of the data directory follows it."""
SOCKET: Final = "clients.sock"
"""The Unix socket in the data directory on which the store's current owner serves the etcd API."""
