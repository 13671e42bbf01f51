"""The servers that a benchmark starts."""

import socket

import pytest

from kube.bench.servers import programs
from tests.platforms import needs


@needs.proc
def test_a_clusters_port_is_reserved_for_its_server():
    with programs() as cluster, socket.socket() as other:
        address = "127.0.0.1", cluster.port
        with pytest.raises(OSError, match="in use"):
            other.bind(address)
        socket.create_server(address).close()
