"""The load generator of the API server's benchmarks."""

import time

import pytest

from benchmarks.apiserver.target import Target
from benchmarks.cluster.limit import Load
from kube.apiserver.http import connection
from kube.bench.http.kubeconfig import endpoint_of
from kube.bench.http.load import Generator, OpenLoop
from kube.testing import KubeServer
from tests.e2e.harness import READY


@pytest.mark.long
def test_a_connection_that_the_server_closed_while_idle_is_opened_again(monkeypatch):
    monkeypatch.setattr(connection, "IDLE_SECONDS", 5)
    latencies = []
    with KubeServer(nodes=0) as server, Generator() as generator:
        endpoint = endpoint_of(server.kubeconfig, None, ask=False)
        loop = OpenLoop(generator, endpoint, 1)
        for is_second in (False, True):
            if is_second:
                generator.wait()  # until the server closes the connection
            loop.send(endpoint.request("GET", "/version"), 0, latencies)
            while loop.unanswered:
                generator.wait()
    assert len(latencies) == 2


@pytest.mark.long
def test_the_limit_benchmark_sees_every_pod_although_its_watch_ends():
    with KubeServer() as server, Generator() as generator:
        endpoint = endpoint_of(server.kubeconfig, None, ask=False)
        load = Load(generator, Target(endpoint, "", scheduler="default-scheduler"), pods=40, rate=40)
        generator.start_clock()
        while not load.running:
            load.run_until(time.perf_counter() + 0.05)
        server.faults.expire_watches(agent="kube-bench", times=1)
        load.run_until(time.perf_counter() + READY)
    assert sorted(load.running) == list(range(40))
    assert load.ended_watches == 1
