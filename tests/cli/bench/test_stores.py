"""The benchmarks on other stores than the one in memory."""

import sys
import time
from argparse import Namespace

import pytest

from benchmarks import harness, versus
from benchmarks.apiserver.stores import SYNC_SECONDS, kube_up_on_store
from kube.bench.servers import programs
from tests.store.servers import DISTRO, etcd_binary

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="they read /proc")]


def test_versus_counts_etcd_among_the_processes_of_kube_actors():
    with programs() as cluster:
        list(versus.turn(cluster, None, etcd_binary(DISTRO), Namespace(rows=["start"], profile=None)))
        assert len(cluster.pids) == 2
        assert any(
            b"/registry/namespaces" in each.read_bytes() for each in cluster.folder.glob("etcd/**/*.wal")
        )


def test_overload_runs_on_etcd():
    arguments = "--store etcd --rows small --transports embedded --scale 0.002"
    result = harness.measure("apiserver/overload", [*arguments.split(), f"--etcd={etcd_binary(DISTRO)}"])
    assert result.rows[0].median > 0


def test_each_write_waits_for_the_slow_disk():
    with kube_up_on_store(Namespace(store="slow-disk"), 0) as cluster:
        for _ in range(10):
            began = time.perf_counter()
            cluster.admin.call(
                "POST", "/api/v1/namespaces/default/secrets", {"metadata": {"generateName": "a"}}
            )
            assert time.perf_counter() - began >= SYNC_SECONDS
