"""Relates a cluster's objects to each other, so that a health check needs no search for any of them."""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any, Literal

from kube.api.helpers.nodes import is_simulated
from kube.api.types.core_v1 import Pod, Service
from kube.apimachinery.meta.accessor import controller_of
from kube.cluster.health import rules
from kube.cluster.health.rules import WORKLOAD_KINDS

ObjectKey = tuple[str, str, str]
"""A kind, a namespace and a name."""


@dataclass(slots=True)
class TopWorkload:
    """An object that no other workload controls, such as a Deployment or a bare pod, with all that it owns."""

    top: Any
    pods: list[Pod] = field(default_factory=list)
    jobs: list[Any] = field(default_factory=list)


class ObjectIndex:
    """Pass each of ``controllers`` and each pod to ``add``. It is separate, so that the caller can pause between them."""

    def __init__(self, objects: defaultdict[str, list[Any]], now: float, started_at: float) -> None:
        """``objects`` is by kind. ``started_at`` is the time of the cluster's start."""
        self.objects = objects
        self.now = now
        self.started_at = started_at
        self.controllers = {each.metadata.uid: each for kind in WORKLOAD_KINDS for each in objects[kind]}
        self.workloads: dict[str, TopWorkload] = {}
        self.simulated_nodes = {each.metadata.name for each in objects["Node"] if is_simulated(each)}
        self.autoscalers = {identify_target(each): each for each in objects["HorizontalPodAutoscaler"]}
        sources = (*objects["Secret"], *objects["ConfigMap"], *objects["PersistentVolumeClaim"])
        self.volume_sources = set(map(identify, sources))
        self.namespaces_freeing_room: set[str] = set()
        self.namespaces_with_ending_pods: set[str] = set()
        self.namespaces_with_quotas = {each.metadata.namespace for each in objects["ResourceQuota"]}
        self.deleted_namespaces = {
            each.metadata.name for each in objects["Namespace"] if each.metadata.deletion_timestamp
        }
        self._by_label: defaultdict[tuple[str, str, str, str], list[Any]] = defaultdict(list)
        self._fits: dict[str, bool] = {}

    def add(self, obj: Any) -> None:
        meta, top = obj.metadata, self.find_top_owner(obj)
        if obj.kind == "Pod":
            self._get_workload(top).pods.append(obj)
            for key, value in meta.labels.items():
                self._by_label["pod", meta.namespace, key, value].append(obj)
            if rules.will_free_room(obj, self.now):
                self.namespaces_freeing_room.add(meta.namespace)
            if meta.deletion_timestamp:
                self.namespaces_with_ending_pods.add(meta.namespace)
        elif top is obj:
            self._get_workload(top)
            for key, value in get_template_labels(obj).items():
                self._by_label["template", meta.namespace, key, value].append(obj)
        if obj.kind == "Job":
            self._get_workload(top).jobs.append(obj)

    def _get_workload(self, top: Any) -> TopWorkload:
        return self.workloads.setdefault(top.metadata.uid, TopWorkload(top))

    def find_top_owner(self, obj: Any) -> Any:
        for _ in range(2):  # as from a pod to its ReplicaSet and its Deployment; owners can form a cycle
            if (owner := controller_of(obj.metadata)) is not None:
                obj = self.controllers.get(owner.uid, obj)
        return obj

    def find_candidates(self, kind: Literal["pod", "template"], service: Service) -> list[Any]:
        """Returns the pods, or the workloads by their template, that have the rarest label of the selector."""
        namespace = service.metadata.namespace
        return min(
            (self._by_label[kind, namespace, *each] for each in service.spec.selector.items()), key=len
        )

    def fits_empty_node(self, pod: Pod) -> bool:
        # A queue has many pods, but few different ones. Without this cache, the cost would be pods times nodes.
        spec = pod.spec
        resources = [each.resources for each in spec.containers]
        key = repr((spec.node_selector, spec.affinity, spec.tolerations, resources))
        if key not in self._fits:
            self._fits[key] = rules.fits_empty_node(pod, self.objects["Node"])
        return self._fits[key]


def get_template_labels(workload: Any) -> Any:
    spec = workload.spec.job_template.spec if workload.kind == "CronJob" else workload.spec
    return spec.template.metadata.labels


def identify(obj: Any) -> ObjectKey:
    return obj.kind, obj.metadata.namespace, obj.metadata.name


def identify_target(autoscaler: Any) -> ObjectKey:
    target = autoscaler.spec.scale_target_ref
    return target.kind, autoscaler.metadata.namespace, target.name
