"""The HTTP pages that etcd serves in addition to gRPC: health, version and Prometheus metrics."""

import json
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from typing import Final

from kube.base.process.usage import read_resident_bytes
from kube.base.wire.pages import JSON, TEXT, SimpleHttpResponse
from kube.etcd.server.health_pages import build_health_endpoint_handlers
from kube.etcd.server.maintenance_service import SERVER_VERSION
from kube.etcd.server.page_router import MakePage, Query
from kube.store.errors import StoreError
from kube.store.kv import StoreStatus
from kube.store.local import LocalStore
from kube.store.metrics import RAFT_METRICS

_METRICS: Final[tuple[tuple[str, str, str, Callable[[StoreStatus], int]], ...]] = (
    (
        "etcd_server_is_leader",
        "gauge",
        "Whether this member is the leader.",
        lambda status: int(status.leader == status.member),
    ),
    (
        "etcd_server_is_learner",
        "gauge",
        "Whether this member is a learner.",
        lambda status: int(status.is_learner),
    ),
    (
        "etcd_mvcc_db_total_size_in_bytes",
        "gauge",
        "Total size of the store in bytes.",
        lambda status: status.db_size,
    ),
    (
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "gauge",
        "Bytes of the live keys.",
        lambda status: status.db_size_in_use,
    ),
    ("etcd_debugging_mvcc_keys_total", "gauge", "Live keys.", lambda status: status.keys),
    ("etcd_debugging_mvcc_current_revision", "gauge", "The revision.", lambda status: status.revision),
    (
        "etcd_debugging_mvcc_compact_revision",
        "gauge",
        "The compacted revision.",
        lambda status: status.compact_revision,
    ),
)
"""The metrics of one member, as (etcd's name, type, help text, getter)."""


def build_http_endpoint_handlers(store: LocalStore) -> dict[str, MakePage]:
    return {
        **build_health_endpoint_handlers(store),
        "/version": _serve_version,
        "/metrics": partial(_serve_metrics, store),
    }


async def _serve_version(_: Query) -> SimpleHttpResponse:
    cluster = ".".join([*SERVER_VERSION.split(".")[:2], "0"])
    versions = {"etcdserver": SERVER_VERSION, "etcdcluster": cluster}
    return SimpleHttpResponse(HTTPStatus.OK, JSON, json.dumps(versions, separators=(",", ":")).encode())


async def _serve_metrics(store: LocalStore, _: Query) -> SimpleHttpResponse:
    try:
        status = await store.status()
    except StoreError as error:
        return SimpleHttpResponse(HTTPStatus.SERVICE_UNAVAILABLE, TEXT, error.message.encode())
    samples = [(name, kind, text, read(store.front)) for name, kind, text, read in RAFT_METRICS]
    samples += [(name, kind, text, read(status)) for name, kind, text, read in _METRICS]
    lines = [
        f"# HELP {name} {text}\n# TYPE {name} {kind}\n{name} {value}\n" for name, kind, text, value in samples
    ]
    return SimpleHttpResponse(
        HTTPStatus.OK,
        "text/plain; version=0.0.4; charset=utf-8",
        "".join([*lines, *_resident_memory_metric_lines()]).encode(),
    )


def _resident_memory_metric_lines() -> list[str]:
    """``etcdctl check datascale`` reads this metric."""
    size = read_resident_bytes()
    name = "process_resident_memory_bytes"
    return [f"# HELP {name} Resident memory size in bytes.\n# TYPE {name} gauge\n{name} {size}\n"]
