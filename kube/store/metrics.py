"""Raft's metrics, with etcd's names and types (server/etcdserver/metrics.go)."""

from collections.abc import Callable
from functools import partial
from typing import Final

from kube.base.metrics import Metrics, Reading
from kube.store.front import StoreFrontend

RAFT_METRICS: Final[tuple[tuple[str, str, str, Callable[[StoreFrontend], int]], ...]] = (
    ("etcd_server_has_leader", "gauge", "Whether a leader exists.", lambda front: int(front.leader != 0)),
    (
        "etcd_server_leader_changes_seen_total",
        "counter",
        "Elections that produced a leader.",
        lambda front: front.leader_changes,
    ),
    (
        "etcd_server_proposals_committed_total",
        "gauge",
        "Entries of the log that are committed.",
        lambda front: max((each.raft.log.committed for each in front.running_members), default=0),
    ),
    (
        "etcd_server_proposals_applied_total",
        "gauge",
        "Entries of the log that are applied.",
        lambda front: max((each.applied_index for each in front.running_members), default=0),
    ),
    (
        "etcd_server_proposals_pending",
        "gauge",
        "Proposals that wait for their result.",
        lambda front: front.pending_proposals,
    ),
)
"""Each row has a metric's name, type, help text and getter."""


def add_raft_metrics(metrics: Metrics, front: StoreFrontend) -> None:
    """Registers the metrics of a store whose members all run in this process."""

    def sample(read: Callable[[StoreFrontend], int]) -> Reading:
        return [((), read(front))]

    for name, kind, text, read in RAFT_METRICS:
        metrics.register_callback(name, text, partial(sample, read), kind=kind)
    metrics.register_callback(
        "etcd_server_is_leader",
        "Whether the member is the leader.",
        lambda: [((str(member),), member == front.leader) for member in front.voters],
        labels=("member",),
    )
