"""The servers that a benchmark starts."""

import socket
import sys

import pytest

from benchmarks.harness import BenchmarkError
from benchmarks.store import servers as stores
from kube.bench.servers import programs
from tests.platforms import needs


@needs.proc
def test_a_clusters_port_is_reserved_for_its_server():
    with programs() as cluster, socket.socket() as other:
        address = "127.0.0.1", cluster.port
        with pytest.raises(OSError, match="in use"):
            other.bind(address)
        socket.create_server(address).close()


def test_a_store_that_does_not_start_reports_the_member_that_exited():
    member = "import sys; sys.exit('no room') if 'm1' in sys.argv else __import__('time').sleep(60)"
    store = stores.cluster([sys.executable, "-c", member], [], "etcd", members=2, below=None)
    with pytest.raises(BenchmarkError, match="etcd exited with status 1: no room"), store:
        pass
