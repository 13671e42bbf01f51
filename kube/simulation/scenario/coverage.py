"""Finds what the dump and the model lack in order to decide the fate of each pod. Does no I/O."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.nodes import is_simulated
from kube.api.helpers.pods import is_mirror_pod, is_pod_active
from kube.api.helpers.resources import pod_requests
from kube.api.helpers.volumes import get_pvc_storage_class_name, iter_pod_pvcs
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.core_v1 import (
    LimitRange,
    Node,
    PersistentVolume,
    PersistentVolumeClaim,
    Pod,
    ResourceQuota,
)
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.storage_v1 import StorageClass
from kube.apimachinery.meta.accessor import controller_of
from kube.controllers.volume.local_path_provisioner import PROVISIONERS
from kube.simulation.scenario.inputs.origin import SourceCluster
from kube.simulation.scenario.ledger import CLUSTER, Omission
from kube.simulation.scenario.measuring.availability import (
    CONTROLLERS,
    find_custom_owner,
    is_long_running_workload,
)
from kube.simulation.scenario.names import format_name_list, object_reference
from kube.simulation.scenario.result import Availability
from kube.snapshots.marks import ABSENT_OWNER, STAND_IN, get_original_controller_kind

_RUNNING_CONTROLLERS: Final = frozenset(("Job", *(kind.__name__ for kind in CONTROLLERS)))


class InputPod(Struct, frozen=True, kw_only=True):
    """A pod of the input, and what a run did to it."""

    pod: Pod
    subject: str
    workload: str
    """The workload under which reports list the pod."""
    tracked_as: str
    """The name under which its availability is measured. A pod whose controller does not run stands alone."""
    is_displaced: bool
    omissions: tuple[Omission, ...]


class Coverage:
    """Examines pods against the other objects of a scenario."""

    def __init__(self, objects: Sequence[Any], schedulers: Collection[str] | None) -> None:
        """``schedulers`` names the running schedulers, or is None if they are unknown."""
        self._schedulers = schedulers
        self._has_devices = any(obj.kind == "ResourceSlice" for obj in objects) and not any(
            obj.kind.startswith("ResourceClaim") and STAND_IN in obj.metadata.annotations for obj in objects
        )
        self._storage = {
            (type(obj), obj.metadata.namespace, obj.metadata.name): obj
            for obj in objects
            if isinstance(obj, PersistentVolumeClaim | PersistentVolume | StorageClass)
        }

    def find_omissions(self, pod: Pod, *, is_from_dump: bool = True) -> Iterator[Omission]:
        """Yields what the model lacks in order to replace the pod as the real cluster would."""
        spec, owner = pod.spec, controller_of(pod.metadata) or find_custom_owner(pod)
        if absent := pod.metadata.annotations.get(ABSENT_OWNER):
            yield Omission("absent-owner")
        elif owner is not None and owner.kind not in _RUNNING_CONTROLLERS:
            yield Omission("operator")
        if is_from_dump and (volume := next(self._iter_unmodelled_volumes(pod), "")):
            yield Omission("volume", volume)
        if is_from_dump and spec.resource_claims and not self._has_devices:
            yield Omission("devices")
        if self._schedulers is not None and spec.scheduler_name not in ("", *self._schedulers):
            yield Omission("scheduler", spec.scheduler_name)
        if spec.readiness_gates or spec.scheduling_gates:
            yield Omission("gates")
        requests = pod_requests(pod)
        if not (absent or requests.get("cpu") or requests.get("memory")):
            yield Omission("no-requests")

    def _iter_unmodelled_volumes(self, pod: Pod) -> Iterator[str]:
        for name, is_ephemeral in iter_pod_pvcs(pod):
            claim = self._find_real(PersistentVolumeClaim, pod.metadata.namespace, name)
            if claim is None:
                yield f"the dump lacks the PVC {name}"
            elif is_ephemeral or not claim.spec.volume_name:
                kind = self._find_real(StorageClass, "", get_pvc_storage_class_name(claim))
                if kind is None or kind.provisioner not in PROVISIONERS:
                    yield f"no driver provisions the PVC {name}"
            elif self._find_real(PersistentVolume, "", claim.spec.volume_name) is None:
                yield f"the dump lacks the PersistentVolume {claim.spec.volume_name}"

    def _find_real(self, kind: type, namespace: str, name: str) -> Any:
        found = self._storage.get((kind, namespace, name))
        return None if found is None or STAND_IN in found.metadata.annotations else found

    def follow_pods(
        self, initial: Sequence[tuple[Pod, str]], final: Sequence[tuple[Pod, str]]
    ) -> Iterator[InputPod]:
        """Compares the pods of the input with those at the end of a run. Each is given with its workload."""
        known = {pod.metadata.uid for pod, _ in initial}
        kept = {pod.metadata.uid for pod, _ in final if is_pod_active(pod)}
        successors = {workload: pod for pod, workload in final if pod.metadata.uid not in known}
        for pod, workload in initial:
            subject, is_orphan = (
                object_reference(pod),
                is_pod_active(pod) and ABSENT_OWNER in pod.metadata.annotations,
            )
            omissions = list(self.find_omissions(pod)) if is_movable(pod) or is_orphan else []
            if is_pod_active(pod) and workload in successors:
                omissions += _compare_replacement(pod, successors[workload])
            yield InputPod(
                pod=pod,
                subject=subject,
                workload=workload,
                tracked_as=subject if is_long_running_workload(pod) else workload,
                is_displaced=is_pod_active(pod) and pod.metadata.uid not in kept,
                omissions=tuple(omissions),
            )


def is_movable(pod: Pod) -> bool:
    """Returns whether the pod needs another node if its own goes away. DaemonSet and static pods don't."""
    return is_pod_active(pod) and not is_mirror_pod(pod) and get_original_controller_kind(pod) != "DaemonSet"


def is_job_pod(pod: Pod) -> bool:
    owner = controller_of(pod.metadata)
    return owner is not None and owner.kind == "Job"


def _compare_replacement(old: Pod, new: Pod) -> Iterator[Omission]:
    """Yields an omission if the new pod is easier to schedule than the old one."""
    requests = pod_requests(new)
    if less := [name for name, amount in pod_requests(old).items() if requests.get(name, 0) < amount]:
        names = {each.name for each in (*new.spec.init_containers, *new.spec.containers)}
        lacks = [
            each.name for each in (*old.spec.init_containers, *old.spec.containers) if each.name not in names
        ]
        yield Omission("unlike-replacement", f"no container {lacks[0]}" if lacks else f"less {less[0]}")
    elif is_movable(old) and (
        not old.spec.node_selector.items() <= new.spec.node_selector.items()
        or (old.spec.affinity is not None and new.spec.affinity is None)
    ):
        yield Omission("unlike-replacement", "another nodeSelector or affinity")


def find_dump_omissions(
    origin: SourceCluster, initial: Sequence[tuple[Pod, str]]
) -> Iterator[tuple[str, Omission]]:
    """Yields (subject, omission) for each sign that a dump is not the whole cluster."""
    if not origin.is_dump:
        return
    namespaces = origin.only_namespaces or _find_single_namespace(origin)
    if namespaces:
        yield (
            CLUSTER,
            Omission("namespaces", f"it has only {format_name_list(namespaces)}; dump the cluster with -A"),
        )
    if origin.unread:
        yield CLUSTER, Omission("unread", format_name_list(origin.unread))
    if not origin.objects_of_kind(PodDisruptionBudget):
        yield CLUSTER, Omission("no-budgets", "if the cluster has some, add pdb to kubectl get")
    for node in origin.objects_of_kind(Node):
        if STAND_IN in node.metadata.annotations:
            yield object_reference(node), Omission("missing-nodes")
    if not initial:
        yield CLUSTER, Omission("missing-pods", "it has no pods")
    present = Counter(workload for _, workload in initial)
    for name, expected in _iter_reported_pods(origin):
        if present[name] < expected:
            yield name, Omission("missing-pods", f"{present[name]} of {expected}")


def find_quota_omissions(
    origin: SourceCluster,
    initial: Sequence[tuple[Pod, str]],
    final: Sequence[Pod],
    workloads: Sequence[Availability],
    *,
    has_new_workloads: bool,
) -> Iterator[tuple[str, Omission]]:
    """Yields (subject, omission) if a run created pods, and the dump may lack what limits them. A quota can delay
    or refuse even a replacement. LimitRanges count only for new workloads, since the others' pods were admitted.
    """
    known = {pod.metadata.uid for pod, _ in initial}
    present = Counter(workload for _, workload in initial) | Counter(dict(_iter_reported_pods(origin)))
    has_new_pods = any(pod.metadata.uid not in known for pod in final) or any(
        max((each.desired, *each.desired_over_time)) > max(each.initial, present[each.name])
        for each in workloads
    )
    kinds = (ResourceQuota, LimitRange) if has_new_workloads else (ResourceQuota,) if has_new_pods else ()
    if origin.is_dump and (absent := [kind.__name__ for kind in kinds if not origin.objects_of_kind(kind)]):
        advice = "if the cluster has some, add quota,limits to kubectl get"
        yield CLUSTER, Omission("no-quotas", f"the dump has no {' and no '.join(absent)}; {advice}")


def _iter_reported_pods(origin: SourceCluster) -> Iterator[tuple[str, int]]:
    for obj in origin.stored.values():
        if isinstance(obj, CONTROLLERS) and is_long_running_workload(obj):
            yield object_reference(obj), _count_reported_pods(obj)


def _count_reported_pods(workload: Any) -> int:
    if isinstance(workload, DaemonSet):
        return workload.status.current_number_scheduled
    return int(workload.status.replicas if workload.status.observed_generation else workload.spec.replicas)


def _find_single_namespace(origin: SourceCluster) -> tuple[str, ...]:
    """Returns the namespace of a dump that was made without ``-A``. Real nodes always run system pods too."""
    namespaces = {pod.metadata.namespace for pod in origin.objects_of_kind(Pod)}
    is_real = any(
        node.status.node_info.container_runtime_version and not is_simulated(node)
        for node in origin.objects_of_kind(Node)
    )
    return tuple(namespaces) if is_real and len(namespaces) == 1 else ()
