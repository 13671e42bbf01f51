"""The load generator of the API server's benchmarks."""

import pytest

from benchmarks.apiserver.kubeconfig import endpoint_of
from benchmarks.apiserver.load import Generator, OpenLoop
from kube.apiserver.http import connection
from kube.testing import KubeServer


@pytest.mark.long
def test_a_connection_that_the_server_closed_while_idle_is_opened_again(monkeypatch):
    monkeypatch.setattr(connection, "IDLE_SECONDS", 0.5)
    latencies = []
    with KubeServer(nodes=0) as server, Generator() as generator:
        endpoint = endpoint_of(server.kubeconfig, None, ask=False)
        loop = OpenLoop(generator, endpoint, 1)
        for _ in range(2):
            loop.send(endpoint.request("GET", "/version"), 0, latencies)
            while loop.unanswered:
                generator.wait()
            generator.wait()  # until the server closes the connection
    assert len(latencies) == 2
