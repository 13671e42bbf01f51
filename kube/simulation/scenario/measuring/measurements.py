"""Holds all measurements of a run, and dispatches pod, node and Event changes to them. Does no I/O."""

from typing import Final

from kube.api.types.core_v1 import Event, Node, Pod
from kube.simulation.scenario.measuring.availability import Tracker
from kube.simulation.scenario.measuring.collector import Collector
from kube.simulation.scenario.measuring.fleet import Fleet
from kube.simulation.scenario.measuring.pod_log import PodLog
from kube.simulation.scenario.names import reference_of
from kube.why.evidence import Finding

_MOST_WARNINGS: Final = 100
_MEASURED: Final = (
    "DaemonSet",
    "Deployment",
    "Node",
    "Pod",
    "ReplicaSet",
    "ReplicationController",
    "StatefulSet",
)
"""Kinds whose warning Events are skipped, because their problems already show up as availability gaps."""
_PASSING: Final = (
    "FailedComputeMetricsReplicas",
    "FailedGetResourceMetric",
    "FailedGetScale",
    "NoControllers",
)
"""Warning reasons that are normal until a new workload and its pods exist."""
_LASTING: Final = 8
"""A normally transient warning is reported once it has occurred this many times, which takes an HPA two minutes."""


class Measurements:
    def __init__(self, collector: Collector, tracker: Tracker, fleet: Fleet, log: PodLog | None) -> None:
        self.collector = collector
        self.tracker = tracker
        self.fleet = fleet
        self.log = log
        self.warnings: dict[tuple[str, str], str] = {}
        """Maps (object, reason) to the latest warning Event's message, such as for a Job that can't create pods."""

    def pod(self, now: float, old: Pod | None, new: Pod | None) -> None:
        self.collector.pod(now, old, new)
        self.tracker.pod(now, old, new)
        if self.log is not None:
            self.log.pod(now, old, new)

    def node(self, now: float, old: Node | None, new: Node | None) -> None:
        self.collector.node(now, old, new)
        self.fleet.node(now, old, new)
        if old is not None and new is None:
            name = old.metadata.name
            self.tracker.machine(now, name, Finding("NodeRemoved", f"Its node {name} was removed."))
        elif old is None and new is not None:
            self.tracker.machine(now, new.metadata.name, None)

    def event(self, _now: float, _old: Event | None, new: Event | None) -> None:
        """Records a warning Event. Events that came with a cluster dump are ignored."""
        if new is None or new.type != "Warning" or not self.collector.has_begun:
            return
        about = new.involved_object
        key = reference_of(about.namespace, about.kind, about.name), new.reason
        is_news = about.kind not in _MEASURED and (new.reason not in _PASSING or new.count >= _LASTING)
        if is_news and (key in self.warnings or len(self.warnings) < _MOST_WARNINGS):
            self.warnings[key] = new.message
