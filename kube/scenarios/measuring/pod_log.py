"""Records one row per pod for ``-o csv``. Does no I/O."""

from msgspec import Struct

from kube.api.helpers.pods import DISRUPTION_TARGET, POD_SCHEDULED
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import controller_of, find_condition
from kube.scenarios.measuring.collector import (
    WORKLOAD_LABEL,
    PodStage,
    classify_pod_stage,
    container_start_error,
    is_unschedulable,
)


class PodTimelineCsvRow(Struct, kw_only=True, gc=False):
    """One pod's CSV row. Times are seconds since the start of the run, or None if the event has not happened."""

    namespace: str
    pod: str
    workload: str
    """The scenario workload that the pod belongs to, or otherwise the pod's controller."""
    node: str = ""
    created: float
    scheduled: float | None = None
    ready: float | None = None
    ended: float | None = None
    state: str = ""
    restarts: int = 0
    reason: str = ""
    """Why the pod was disrupted, is unschedulable, or can't start."""


class PodTimeline:
    def __init__(self) -> None:
        self.rows: dict[str, PodTimelineCsvRow] = {}
        """The CSV rows, keyed by pod UID."""

    def on_pod_change(self, now: float, old: Pod | None, new: Pod | None) -> None:
        pod = new or old
        assert pod is not None
        meta, status, now = pod.metadata, pod.status, round(now, 3)
        if old is None:
            owner = controller_of(pod.metadata)
            workload = meta.labels.get(WORKLOAD_LABEL) or (
                f"{owner.kind.lower()}/{owner.name}" if owner else ""
            )
            self.rows[meta.uid] = PodTimelineCsvRow(
                namespace=meta.namespace, pod=meta.name, workload=workload, created=now
            )
        row, current = self.rows[meta.uid], classify_pod_stage(pod)
        if pod.spec.node_name and not row.node:
            row.node, row.scheduled = pod.spec.node_name, now
        if current is PodStage.READY and row.ready is None:
            row.ready = now
        if row.ended is not None:
            return
        if new is None or meta.deletion_timestamp is not None:
            row.state = "deleted" if new is None or current is PodStage.ENDED else "terminating"
        else:
            row.state = status.phase.lower() if current is PodStage.ENDED else current.value
        if new is None or current is PodStage.ENDED:
            row.ended = now
        row.restarts = sum(each.restart_count for each in status.container_statuses)
        disruption = find_condition(status.conditions, DISRUPTION_TARGET)
        scheduled = find_condition(status.conditions, POD_SCHEDULED)
        if disruption is not None and disruption.status == "True":
            row.reason = disruption.reason
        else:
            row.reason = (
                scheduled.message
                if scheduled and is_unschedulable(scheduled)
                else status.reason or container_start_error(pod)
            )
