"""Holds all measurements of a run, and dispatches pod, node and Event changes to them. Does no I/O."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.core_v1 import Event, Node, Pod
from kube.apimachinery.quantity import NANO
from kube.scenarios.measuring.availability import AvailabilityTracker
from kube.scenarios.measuring.collector import StatsCollector
from kube.scenarios.measuring.fleet import NodeCostTracker
from kube.scenarios.measuring.load import LoadTracker, is_held_at_maximum
from kube.scenarios.measuring.periods import TimeWeightedGauge
from kube.scenarios.measuring.pod_log import PodTimeline
from kube.scenarios.names import format_reference
from kube.why.evidence import WhyFinding

_MAX_WARNINGS: Final = 100
_TRACKED_KINDS: Final = (
    "DaemonSet",
    "Deployment",
    "Node",
    "Pod",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
)
"""Warning Events for these kinds are skipped, because the same problems are already reported as availability
gaps.
"""
_TRANSIENT_REASONS: Final = (
    "FailedComputeMetricsReplicas",
    "FailedGetResourceMetric",
    "FailedGetScale",
    "NoControllers",
)
"""The reasons of Warning events that are expected while a new workload and its pods don't exist yet."""
_PERSISTENT_WARNING_COUNT: Final = 8
"""Warnings with one of the ``_TRANSIENT_REASONS`` are reported only after this many occurrences. For an HPA,
that takes two minutes.
"""


class ScenarioMeasurements:
    def __init__(
        self,
        collector: StatsCollector,
        tracker: AvailabilityTracker,
        fleet: NodeCostTracker,
        log: PodTimeline | None,
        loads: Mapping[str, Sequence[tuple[float, float]]],
    ) -> None:
        self.collector = collector
        self.tracker = tracker
        self.fleet = fleet
        self.log = log
        self.loads = {name: LoadTracker(series, collector.length) for name, series in loads.items()}
        for name, load in self.loads.items():
            tracker.readiness_listeners[name] = partial(self._record_capacity, load)
        self.at_maximum: dict[tuple[str, int], TimeWeightedGauge] = {}
        """Maps (workload, maxReplicas) to a gauge that is 1 while its autoscaler wants more replicas."""
        self.warnings: dict[tuple[str, str], str] = {}
        """Maps (object, reason) to the message of the latest warning Event, for example about a Job that
        can't create pods.
        """

    def begin(self, epoch: float, nodes: Sequence[Node], pods: Sequence[Pod]) -> None:
        """Records the initial state, after all existing objects have been reported."""
        self.collector.has_begun = True
        self.tracker.record_initial_state(epoch)
        self.tracker.quorum.begin(nodes, pods)
        self.fleet.initial_cost_per_hour = self.fleet.cost_per_hour

    def _record_capacity(self, load: LoadTracker, now: float, pod: Pod, is_ready: bool) -> None:
        node = self.collector.nodes.get(pod.spec.node_name)
        cpus = node.allocatable.get("cpu", 0) / NANO if node else 0.0
        load.record_readiness(now, pod, cpus, is_ready=is_ready)

    def on_autoscaler_change(
        self, now: float, old: HorizontalPodAutoscaler | None, new: HorizontalPodAutoscaler | None
    ) -> None:
        for each, change in ((old, -1), (new, 1)):
            if each is not None and is_held_at_maximum(each):
                target = each.spec.scale_target_ref
                key = (
                    format_reference(each.metadata.namespace, target.kind, target.name),
                    each.spec.max_replicas,
                )
                if key not in self.at_maximum:
                    self.at_maximum[key] = TimeWeightedGauge(self.collector.length)
                self.at_maximum[key].add(now, change)

    def on_pod_change(self, now: float, old: Pod | None, new: Pod | None) -> None:
        self.collector.on_pod_change(now, old, new)
        self.tracker.on_pod_change(now, old, new)
        if self.log is not None:
            self.log.on_pod_change(now, old, new)

    def on_node_change(self, now: float, old: Node | None, new: Node | None) -> None:
        self.collector.on_node_change(now, old, new)
        self.fleet.on_node_change(now, old, new)
        self.tracker.quorum.on_node_change(now, old, new)
        if old is not None and new is None:
            name = old.metadata.name
            self.tracker.record_node_failure(
                now, name, WhyFinding("NodeRemoved", f"Its node {name} was removed.")
            )
        elif old is None and new is not None:
            self.tracker.record_node_failure(now, new.metadata.name, None)

    def on_event_change(self, _now: float, _old: Event | None, new: Event | None) -> None:
        """Records a warning Event. Events that existed before the simulation began, such as those in a
        cluster dump, are ignored.
        """
        if new is None or new.type != "Warning" or not self.collector.has_begun:
            return
        about = new.involved_object
        key = format_reference(about.namespace, about.kind, about.name), new.reason
        is_news = about.kind not in _TRACKED_KINDS and (
            new.reason not in _TRANSIENT_REASONS or new.count >= _PERSISTENT_WARNING_COUNT
        )
        if is_news and (key in self.warnings or len(self.warnings) < _MAX_WARNINGS):
            self.warnings[key] = new.message
