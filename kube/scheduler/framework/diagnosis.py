"""Records why a pod fits on no node, and formats the message for users.

Semantics: pkg/scheduler/framework/types.go (Diagnosis, FitError).
"""

from collections import Counter
from collections.abc import Iterable
from typing import Any

import numpy as np
from msgspec import Struct, field

from kube.api.types.core_v1 import Pod
from kube.scheduler.cache.columns import Ints, NodeColumns, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import Code, Status


class NodeRejection(Struct, frozen=True):
    """The nodes that one plugin has rejected with one status."""

    status: Status
    rows: Ints


class Diagnosis(Struct):
    rejections: list[NodeRejection] = field(default_factory=list)
    absent: Status = field(default_factory=Status)
    """The status of the nodes that a PreFilter plugin excluded."""
    unschedulable_plugins: frozenset[str] = frozenset()
    pre_filter_message: str = ""
    post_filter_message: str = ""
    state: Any = None
    """The cycle state, if a PreFilter plugin has rejected the pod."""
    trial: Any = None
    """A ``PreemptionDryRun``. PostFilter plugins use it to test whether removing other pods would make the pod fit."""
    candidates: Any = ()
    """The ``PreemptionCandidate`` objects that a PostFilter plugin chose from."""
    victims: tuple[Pod, ...] = ()
    """The pods that a PostFilter plugin wants to delete from the nominated node."""

    def pending_plugins(self) -> frozenset[str]:
        """Returns the plugins that rejected the pod with the Pending code."""
        statuses = (self.absent, *(rejection.status for rejection in self.rejections))
        return frozenset(status.plugin for status in statuses if status.code is Code.PENDING)

    def nodes_rejected_with_code(self, code: Code, columns: NodeColumns) -> Ints:
        """Returns the indexes of the nodes that were rejected with this code, in ascending order."""
        found = [rejection.rows for rejection in self.rejections if rejection.status.code is code]
        if self.absent.code is code:
            rejected = np.concatenate([np.zeros(0, np.int64), *(each.rows for each in self.rejections)])
            found.append(np.setdiff1d(np.flatnonzero(columns.valid[: columns.size]), rejected))
        return np.sort(np.concatenate(found)) if found else np.zeros(0, np.int64)

    def status_for_node(self, row: int) -> Status:
        for rejection in self.rejections:
            if np.any(rejection.rows == row):
                return rejection.status
        return self.absent


def diagnose_node_rejections(
    filters: Iterable[VectorPlugin], state: CycleState, pod: PodInfo, columns: NodeColumns, rows: Ints
) -> Diagnosis:
    """Finds the first plugin that rejects each node, and its reason."""
    found = Diagnosis()
    plugins = set()
    for plugin in filters:
        rejected = plugin.filter_all(state, pod, RowView(columns, rows)) if len(rows) else None
        if rejected is None:
            continue
        is_rejected = rejected != 0
        if is_rejected.any():
            plugins.add(plugin.name)
            found.rejections += _group_rejections(plugin, state, pod, columns, rows[is_rejected])
            rows = rows[~is_rejected]
    found.unschedulable_plugins = frozenset(plugins)
    return found


def _group_rejections(
    plugin: VectorPlugin, state: CycleState, pod: PodInfo, columns: NodeColumns, rows: Ints
) -> list[NodeRejection]:
    codes = plugin.codes_of(state, pod, RowView(columns, rows))
    statuses: dict[Status, list[Ints]] = {}
    for code in np.unique(codes).tolist():
        status = plugin.status_of(state, pod, code).said_by(plugin.name)
        statuses.setdefault(status, []).append(rows[codes == code])
    return [NodeRejection(status, np.concatenate(parts)) for status, parts in statuses.items()]


class FitError(Exception):
    """The pod fits on no node. As in Kubernetes, the message has the node count and the sorted reasons."""

    def __init__(self, num_all_nodes: int, diagnosis: Diagnosis) -> None:
        super().__init__(num_all_nodes, diagnosis)
        self.num_all_nodes = num_all_nodes
        self.diagnosis = diagnosis

    def __str__(self) -> str:
        diagnosis = self.diagnosis
        text = f"0/{self.num_all_nodes} nodes are available:"
        if diagnosis.pre_filter_message:
            text += f" {diagnosis.pre_filter_message}."
        elif reasons := self._format_reason_counts():
            text += f" {', '.join(reasons)}."
        if diagnosis.post_filter_message:
            text += f" {diagnosis.post_filter_message}"
        return text

    def _format_reason_counts(self) -> list[str]:
        counts = Counter[str]()
        known = 0
        for rejection in self.diagnosis.rejections:
            known += len(rejection.rows)
            for reason in rejection.status.reasons:
                counts[reason] += len(rejection.rows)
        if known < self.num_all_nodes:
            for reason in self.diagnosis.absent.reasons:
                counts[reason] += self.num_all_nodes - known
        return sorted(f"{count} {reason}" for reason, count in counts.items())


NO_NODES = "no nodes available to schedule pods"
