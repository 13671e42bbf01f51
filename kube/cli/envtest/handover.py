"""What ``kube-apiserver`` and ``etcd`` agree on to pass the store between them."""

from typing import Final

REQUEST: Final = b"POST /kube-actors/store HTTP/1.0\r\n\r\n"
"""Asks etcd to release the store. It is HTTP, so that a real etcd answers 404."""
GRANTED: Final = b"HTTP/1.0 200 kube-actors "
"""The response is one line: this, and the path of the data directory in hexadecimal."""
SOCKET: Final = "clients.sock"
"""In the data directory. The process that holds the store serves etcd's API there."""
