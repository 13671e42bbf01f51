"""Which log lines show that the operator could not reach a pod."""

import pytest

from kube.shake.core.connections import (
    build_address_finder,
    find_failed_connections,
    name_unreachable_addresses,
)
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.records import ObjectRef, RecordedRun


def failures_in(log: str) -> dict[str, str]:
    run = RecordedRun(log=log, objects=frozenset([(ObjectRef("Service", "shop", "db"), b"{}")]))
    return find_failed_connections(run, VolatileFieldMasks(ranges=["10.244.0.0/16", "10.96.0.0/12"]))


@pytest.mark.parametrize(
    ("line", "counts"),
    [
        ("dial tcp 10.244.0.7:8080: connect: no route to host", True),
        ("lookup db-0.db.shop.svc.cluster.local on 192.0.2.1:53: no such host", True),
        ("dial tcp: lookup db.shop: no such host", True),
        ("dial tcp: lookup db-0.db on 192.0.2.1:53: no such host", True),
        ("dial tcp: lookup db: no such host", True),
        ("dial tcp: lookup db.example.com: no such host", False),
        ("java.net.UnknownHostException: db.shop.svc", True),
        ("dial tcp 192.0.2.1:443: connect: connection refused", False),
        ("dial tcp 127.0.0.1:6443: connect: connection refused", False),
        ("lookup example.com on 10.96.0.10:53: read udp 10.244.0.7:4000->10.96.0.10:53: i/o timeout", False),
        ("connected to db.shop.svc at 10.244.0.7", False),
    ],
)
def test_only_failed_connections_into_the_cluster_count(line: str, counts: bool) -> None:
    assert [*failures_in(line).values()] == [line] * counts


@pytest.mark.parametrize(
    ("line", "address"),
    [
        ("12:00:01 dial tcp 10.244.0.7:8080: connect: no route to host", "10.244.0.7:8080"),
        (
            "lookup db-0.db.shop.svc.cluster.local on 10.96.0.10:53: no such host",
            "db-0.db.shop.svc.cluster.local",
        ),
        ('Get "http://db:80/a": dial tcp: lookup db: no such host', "db:80"),
        ('failed calling webhook "a": dial tcp 10.96.0.5:443: connection refused', ""),
    ],
)
def test_the_address_is_named(line: str, address: str) -> None:
    masks = VolatileFieldMasks(ranges=["10.244.0.0/16", "10.96.0.0/12"])
    assert build_address_finder([ObjectRef("Service", "shop", "db")], masks, ())(line) == address


def test_a_failure_before_the_tests_cleanup_is_remembered() -> None:
    run = RecordedRun(log="deleted", checkpoints=(RecordedRun(log="dial tcp 10.244.0.7:80: timeout"),))
    assert name_unreachable_addresses([run], VolatileFieldMasks(ranges=["10.244.0.0/16"])) == "10.244.0.7:80"


def test_the_same_error_has_the_same_key_in_another_run() -> None:
    first = "2026-01-02T03:04:05Z 0a1b2c3d-aaaa-4bbb-8ccc-0123456789ab scale: dial tcp 10.244.0.7:80: timeout"
    second = (
        "2026-01-02T03:05:59Z ffffffff-1111-4222-9333-ba9876543210 scale: dial tcp 10.244.1.12:80: timeout"
    )
    assert failures_in(first).keys() == failures_in(second).keys()
    assert failures_in(first).keys() != failures_in(first.replace("scale", "ping")).keys()
