"""Turns the differences between a dump and a run, and the inputs that the run lacked, into omissions. Does no I/O."""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import astuple

from kube.api.helpers.csi_translation import translate_pv_to_csi
from kube.api.helpers.nodes import is_node_ready, is_simulated
from kube.api.helpers.pods import is_mirror_pod, is_pod_active, is_pod_ready
from kube.api.helpers.resources import pod_requests
from kube.api.helpers.volumes import WAIT_FOR_FIRST_CONSUMER, get_pvc_storage_class_name, iter_pod_pvcs
from kube.api.types.apps_v1 import DaemonSet
from kube.api.types.core_v1 import (
    LimitRange,
    Namespace,
    Node,
    NodeSelectorRequirement,
    PersistentVolumeClaim,
    Pod,
    PodAffinityTerm,
    PodSpec,
    ResourceQuota,
)
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.storage_v1 import CSINode
from kube.apimachinery.meta.accessor import controller_of
from kube.apimachinery.meta.v1 import LabelSelector
from kube.controllers.volume.attachment import inline_volumes_by_name
from kube.controllers.volume.local_path_provisioner import SHARED
from kube.scenarios.admission import SkippedAdmission
from kube.scenarios.assumptions import ASSUMED_KINDS, Contradictions, list_assumptions
from kube.scenarios.comparison import (
    compare_nodes,
    compare_pod_specs,
    describe_health,
    iter_node_problems,
    iter_pod_problems,
    iter_unproven_node_files,
)
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.ledger import CLUSTER, Omission
from kube.scenarios.measuring.availability import (
    CONTROLLERS,
    find_custom_owner,
    is_long_running_workload,
)
from kube.scenarios.names import format_name_list, format_reference, object_reference
from kube.scenarios.provisioner import needs_driver
from kube.scenarios.result import Availability
from kube.snapshots.admission_hooks import AdmissionHook
from kube.snapshots.marks import ABSENT_OWNER, STAND_IN, get_original_controller_kind
from kube.snapshots.stand_ins import build_pod_dependency_stubs

_ADVICE: Final = "kube simulate --save-dump makes a complete dump"
_PLATFORM_LABELS: Final = ("kubernetes.io/os", "kubernetes.io/arch")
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
    """Follows the pods of a run. The caller must report all changes of nodes, pods and PVCs."""

    def __init__(
        self,
        origin: SourceCluster | None,
        objects: Sequence[Any],
        schedulers: Collection[str] | None,
        name_workload: Callable[[Pod], str],
        skipped_hooks: Sequence[AdmissionHook],
    ) -> None:
        """``objects`` holds every object in the scenario. ``schedulers`` holds the names of the running
        schedulers, or is None if the names are unknown.
        """
        self.node_omissions: list[tuple[str, Omission]] = []
        self.admission = SkippedAdmission(origin, objects, skipped_hooks) if origin else None
        self._contradictions = Contradictions(origin) if origin else None
        self._origin = origin
        self._schedulers = schedulers
        self._name_workload = name_workload
        self._objects = {object_reference(obj): obj for obj in reversed(objects)}
        self._has_devices = any(obj.kind == "ResourceSlice" for obj in objects)
        self._drivers = {
            each.name for obj in objects if isinstance(obj, CSINode) for each in obj.spec.drivers or ()
        }
        self._dumped = {pod.metadata.uid: pod for pod in origin.objects_of_kind(Pod)} if origin else {}
        self._selected_labels = set(_iter_selected_labels(objects))
        self._nodes: dict[str, Node] = {}
        self._changed_health: dict[str, Omission] = {}
        self._new_pods: dict[str, dict[str, Pod]] = defaultdict(dict)
        """The latest new pod of each workload on each node."""

    @cached_property
    def _proven_nodes(self) -> dict[str, set[str]]:
        """The nodes on which the dump shows that each workload runs."""
        found = defaultdict(set)
        for pod in self._dumped.values():
            if pod.status.phase in ("Running", "Succeeded"):
                found[self._name_workload(pod)].add(pod.spec.node_name)
        return found

    @cached_property
    def _last_admitted(self) -> dict[str, str]:
        """The creationTimestamp of each workload's newest pod in the dump."""
        pods = self._dumped.values()
        return dict(sorted((self._name_workload(pod), pod.metadata.creation_timestamp or "") for pod in pods))

    def on_node_change(self, _now: float, _old: Node | None, new: Node | None) -> None:
        if new is not None:
            self._nodes.setdefault(new.metadata.name, new)

    def on_claim_change(self, _now: float, _old: object, new: PersistentVolumeClaim | None) -> None:
        if new is not None:
            self._objects.setdefault(object_reference(new), new)

    def on_pod_change(self, _now: float, old: Pod | None, new: Pod | None) -> None:
        is_moved = new is not None and (old is None or old.spec.node_name != new.spec.node_name)
        if (
            new is not None
            and is_moved
            and new.metadata.uid not in self._dumped
            and new.metadata.owner_references
        ):
            self._new_pods[self._name_workload(new)][new.spec.node_name] = new

    def compare_copy(self, nodes: Iterable[Node], pods: Iterable[Pod]) -> None:
        """Compares the dump with the copy, once its components have reacted and before the scenario begins."""
        assert self._origin is not None
        objects: list[Any] = [*nodes, *pods]
        copies = {each.metadata.uid: each for each in objects}
        for node in self._origin.objects_of_kind(Node):
            if lost := list(compare_nodes(node, copies.get(node.metadata.uid))):
                self.node_omissions.append(
                    (object_reference(node), Omission("unlike-dump", format_name_list(lost)))
                )
            if is_node_ready(node) and (problems := list(iter_node_problems(node))):
                self.node_omissions.append(
                    (object_reference(node), Omission("unhealthy", format_name_list(problems)))
                )
        now = self._origin.time
        own_nodes = {node.metadata.name for node in self._origin.objects_of_kind(Node)}
        for uid, pod in self._dumped.items():
            copy = copies.get(uid)
            before = describe_health(pod)
            after = describe_health(copy)
            is_on_added_node = (
                copy is not None and copy.spec.node_name not in own_nodes and not pod.spec.node_name
            )
            is_starting_job = is_job_pod(pod) and after == "ready" and bool(pod.spec.node_name)
            if before not in (after, "gone") and not (is_on_added_node or is_starting_job):
                self._changed_health[uid] = Omission(
                    "unlike-dump", f"{before} in the dump, {after} in the copy"
                )
            elif before == "ready" and (problems := list(iter_pod_problems(pod, now))):
                self._changed_health[uid] = Omission("unhealthy", format_name_list(problems))

    def list_assumptions(self, pods: Sequence[Pod]) -> tuple[str, ...]:
        """Returns what a yes assumes about such pods. Without a dump, it assumes nothing."""
        if self.admission is None:
            return ()
        known = {name for name, obj in self._objects.items() if STAND_IN not in obj.metadata.annotations}
        return tuple(list_assumptions(known, self.admission, pods))

    def find_omissions(self, pod: Pod, *, is_from_dump: bool = True) -> Iterator[Omission]:
        """Yields what the model lacks in order to create such a pod as the real cluster would."""
        spec = pod.spec
        owner = controller_of(pod.metadata) or find_custom_owner(pod)
        if absent := pod.metadata.annotations.get(ABSENT_OWNER):
            yield Omission("absent-owner")
        elif owner is not None and owner.kind not in _RUNNING_CONTROLLERS:
            yield Omission("operator")
        if self._origin is not None:
            yield from self._iter_absent_storage(pod)
            yield from self._iter_stand_ins(pod)
            if not is_from_dump and (injected := self._origin.siblings.injected(pod.metadata.namespace)):
                yield Omission("unlike-replacement", f"a webhook may add {', '.join(injected)}")
        if self.admission is not None:
            yield from self.admission.check_pod(pod, self._last_admitted.get(self._name_workload(pod), ""))
        if self._contradictions is not None:
            yield from self._contradictions.check_pod(pod)
        if self._schedulers is not None and spec.scheduler_name not in ("", *self._schedulers):
            yield Omission("scheduler", spec.scheduler_name)
        if spec.readiness_gates or spec.scheduling_gates:
            yield Omission("gates")
        requests = pod_requests(pod)
        if not (absent or requests.get("cpu") or requests.get("memory")):
            yield Omission("no-requests")

    def _iter_stand_ins(self, pod: Pod) -> Iterator[Omission]:
        if pod.spec.resource_claims and not self._has_devices:
            yield Omission("devices")
        consulted = [
            self._objects.get(object_reference(each))
            for each in build_pod_dependency_stubs(pod.metadata.namespace, pod.spec)
            if each.kind not in ASSUMED_KINDS
        ]
        if any(
            term.namespace_selector not in (None, LabelSelector())
            for term in _iter_parts(pod.spec.affinity, PodAffinityTerm)
        ):
            consulted += [obj for obj in self._objects.values() if isinstance(obj, Namespace)]
        for obj in consulted:
            if obj is not None and STAND_IN in obj.metadata.annotations:
                yield Omission(
                    "devices" if obj.kind.startswith("ResourceClaim") else "absent-object",
                    object_reference(obj),
                )

    def _iter_absent_storage(self, pod: Pod) -> Iterator[Omission]:
        volumes = list(inline_volumes_by_name(pod).values())
        for name, is_ephemeral in iter_pod_pvcs(pod):
            claim = self._find_real("PersistentVolumeClaim", name, pod.metadata.namespace)
            if claim is None:
                yield Omission("volume", f"the dump lacks the PVC {name}")
            elif is_ephemeral or not claim.spec.volume_name:
                if unknown := self._explain_unknown_provisioning(get_pvc_storage_class_name(claim)):
                    yield Omission("volume", unknown)
            elif volume := self._find_real("PersistentVolume", claim.spec.volume_name):
                volumes.append(volume)
            else:
                yield Omission("volume", f"the dump lacks the PersistentVolume {claim.spec.volume_name}")
        if not (self._origin and self._origin.may_lack(CSINode)):
            return
        for volume in volumes:
            if source := translate_pv_to_csi(volume).spec.csi:
                yield Omission("absent-object", f"the CSINodes, which limit the disks of {source.driver}")

    def _explain_unknown_provisioning(self, name: str) -> str:
        storage_class = self._find_real("StorageClass", name)
        if storage_class is None:
            return "the dump lacks the StorageClass of a PVC"
        if not needs_driver(storage_class):
            return ""
        if storage_class.provisioner not in self._drivers:
            return f"no CSINode has the driver {storage_class.provisioner}"
        if storage_class.volume_binding_mode != WAIT_FOR_FIRST_CONSUMER:
            return f"the driver of {name} chooses the zone"
        driver = self._find_real("CSIDriver", storage_class.provisioner)
        return f"the capacity of {name} is not used up" if driver and driver.spec.storage_capacity else ""

    def _find_real(self, kind: str, name: str, namespace: str = "") -> Any:
        found = self._objects.get(format_reference(namespace, kind, name))
        return None if found is None or STAND_IN in found.metadata.annotations else found

    def compare_platforms(self, pod: Pod, nodes: Iterable[str]) -> Iterator[Omission]:
        """Yields an omission unless the dump or the pod's own selectors show that it can run on these nodes."""

        def list_values(label: str, names: Iterable[str]) -> set[str]:
            return {
                self._nodes[each].metadata.labels.get(label, "") for each in names if each in self._nodes
            } - {""}

        nodes = set(nodes)
        selected = {
            *pod.spec.node_selector,
            *(each.key for each in _iter_parts(pod.spec.affinity, NodeSelectorRequirement)),
        }
        for label in (each for each in _PLATFORM_LABELS if each not in selected):
            used = list_values(label, nodes)
            proven = list_values(label, self._proven_nodes[self._name_workload(pod)])
            # A workload that runs nowhere yet is assumed to be built for the one platform that it gets.
            if used - proven and (proven or len(used) > 1):
                yield Omission("platform", ", ".join(sorted(used - proven)))
        for name in sorted(nodes & self._nodes.keys() - self._proven_nodes[self._name_workload(pod)]):
            node = self._find_real("Node", name) or self._nodes[name]
            if missing := list(iter_unproven_node_files(pod.spec, node)):
                yield Omission("node-files", format_name_list(missing))
                break

    def follow_pods(
        self, initial: Sequence[tuple[Pod, str]], final: Iterable[Pod], templates: Mapping[str, PodSpec]
    ) -> Iterator[InputPod]:
        """Compares the input's pods, each with its workload, to their replacements. ``templates`` has the final
        pod templates of the workloads that the scenario has applied.
        """
        kept = {pod.metadata.uid: pod for pod in final if is_pod_active(pod)}
        platforms = {
            workload: list(self.compare_platforms(next(iter(pods.values())), pods))
            for workload, pods in self._new_pods.items()
        }
        for pod, workload in initial:
            uid = pod.metadata.uid
            subject = object_reference(pod)
            is_active = is_pod_active(pod)
            omissions = []
            if is_movable(pod) or (is_active and ABSENT_OWNER in pod.metadata.annotations):
                omissions += [*self.find_omissions(pod), *platforms.get(workload, ())]
            if uid in self._changed_health:
                omissions.append(self._changed_health[uid])
            if is_active and workload in self._new_pods:
                omissions += self._compare_replacement(pod, workload, templates.get(workload))
            if (
                is_movable(pod)
                and uid not in kept
                and self._new_pods.get(workload, {}).keys() - {"", pod.spec.node_name}
            ):
                omissions += (Omission("local-data", path) for path in self._iter_host_paths(pod))
            if (
                is_movable(pod)
                and describe_health(pod) == "not ready"
                and not is_job_pod(pod)
                and workload not in templates
            ):
                node = self._nodes.get(pod.spec.node_name)
                if node and is_node_ready(node) and (uid not in kept or is_pod_ready(kept[uid])):
                    omissions.append(Omission("not-ready", "a pod that is not ready in the dump may stay so"))
            yield InputPod(
                pod=pod,
                subject=subject,
                workload=workload,
                tracked_as=subject if is_long_running_workload(pod) else workload,
                is_displaced=is_active and uid not in kept,
                omissions=tuple(omissions),
            )

    def _compare_replacement(self, old: Pod, workload: str, applied: PodSpec | None) -> Iterator[Omission]:
        new = next(iter(self._new_pods[workload].values()))
        fields = compare_pod_specs(old.spec, new.spec)
        if applied is not None:
            fields -= compare_pod_specs(self._objects[workload].spec.template.spec, applied)
            if self.admission is not None:
                yield from self.admission.check_pod(new, "")
        else:
            lost = old.metadata.labels.keys() - new.metadata.labels.keys()
            fields.update(f"the label {key}" for key in lost & self._selected_labels)
        if not is_movable(old):
            fields.discard("affinity")  # it pins each pod of a DaemonSet to its node
        if fields:
            yield Omission("unlike-replacement", format_name_list(sorted(fields)))

    def _iter_host_paths(self, pod: Pod) -> Iterator[str]:
        """Yields the directories in which the pod can keep data, and that a replacement on another node finds empty."""
        writable = {
            mount.name for each in pod.spec.containers for mount in each.volume_mounts if not mount.read_only
        }
        sources = [each.host_path for each in pod.spec.volumes if each.name in writable]
        for name, is_ephemeral in iter_pod_pvcs(pod):
            claim = (
                None
                if is_ephemeral
                else self._find_real("PersistentVolumeClaim", name, pod.metadata.namespace)
            )
            volume = claim and self._find_real("PersistentVolume", claim.spec.volume_name)
            if volume and volume.spec.node_affinity is None and SHARED.isdisjoint(volume.spec.access_modes):
                sources.append(volume.spec.host_path)
        return (
            f"hostPath {each.path}" for each in sources if each and each.type not in ("Socket", "CharDevice")
        )


def _iter_parts[T](value: object, kind: type[T]) -> Iterator[T]:
    """Yields the structs of one type, at any depth."""
    if isinstance(value, kind):
        yield value
    elif isinstance(value, Struct | tuple):
        parts = astuple(value) if isinstance(value, Struct) else value
        for each in parts:
            yield from _iter_parts(each, kind)


def _iter_selected_labels(objects: Sequence[Any]) -> Iterator[str]:
    """Yields the keys of the labels by which PodDisruptionBudgets and the scheduler select pods."""
    rules = (
        *(obj.spec for obj in objects if isinstance(obj, PodDisruptionBudget)),
        *(
            (obj.spec.affinity, obj.spec.topology_spread_constraints)
            for obj in objects
            if isinstance(obj, Pod)
        ),
    )
    for selector in _iter_parts(rules, LabelSelector):
        yield from selector.match_labels
        yield from (each.key for each in selector.match_expressions)


def is_movable(pod: Pod) -> bool:
    """Returns whether the pod needs another node if its own goes away. DaemonSet and static pods don't."""
    return is_pod_active(pod) and not is_mirror_pod(pod) and get_original_controller_kind(pod) != "DaemonSet"


def is_job_pod(pod: Pod) -> bool:
    owner = controller_of(pod.metadata)
    return owner is not None and owner.kind == "Job"


def find_dump_omissions(
    origin: SourceCluster, initial: Sequence[tuple[Pod, str]]
) -> Iterator[tuple[str, Omission]]:
    """Yields (subject, omission) for each sign that a dump is not the whole cluster."""
    if not origin.is_dump:
        return
    if origin.unread:
        yield CLUSTER, Omission("unread", format_name_list(origin.unread))
    if origin.may_lack(PodDisruptionBudget):
        yield CLUSTER, Omission("no-budgets", _ADVICE)
    for node in origin.objects_of_kind(Node):
        if STAND_IN in node.metadata.annotations:
            yield object_reference(node), Omission("missing-nodes")
    if "Pod" in origin.listed_kinds:
        return
    if namespaces := origin.only_namespaces or _find_single_namespace(origin):
        yield (
            CLUSTER,
            Omission("namespaces", f"it has only {format_name_list(namespaces)}; dump the cluster with -A"),
        )
    if not initial:
        yield CLUSTER, Omission("missing-pods", "it has no pods")
    present = Counter(workload for _, workload in initial)
    for name, expected in _iter_reported_pods(origin):
        if present[name] < expected:
            yield name, Omission("missing-pods", f"{present[name]} of {expected}")


def find_pending_scale_ups(origin: SourceCluster, loaded: Collection[str]) -> Iterator[tuple[str, Omission]]:
    """Yields the workloads that are below their autoscaler's minimum. It runs only for those that are ``loaded``."""
    if not (origin.is_dump and origin.min_replicas):
        return
    for obj in origin.stored.values():
        name = object_reference(obj)
        least = origin.min_replicas.get(name, 0)
        if (
            isinstance(obj, CONTROLLERS)
            and name not in loaded
            and 0 < getattr(obj.spec, "replicas", 0) < least
        ):
            yield name, Omission("unlike-dump", f"its autoscaler wants at least {least:,} replicas")


def find_quota_omissions(
    origin: SourceCluster,
    initial: Sequence[tuple[Pod, str]],
    final: Sequence[Pod],
    workloads: Sequence[Availability],
    *,
    has_new_workloads: bool,
) -> Iterator[tuple[str, Omission]]:
    """Yields (subject, omission) if a run created pods, and the dump may lack what limits them. A quota can delay
    or refuse even a replacement. LimitRanges and the Pod Security labels of Namespaces count only for new workloads,
    since the others' pods were admitted.
    """
    known = {pod.metadata.uid for pod, _ in initial}
    present = Counter(workload for _, workload in initial) | Counter(dict(_iter_reported_pods(origin)))
    has_new_pods = any(pod.metadata.uid not in known for pod in final) or any(
        max((each.desired, *each.desired_over_time)) > max(each.initial, present[each.name])
        for each in workloads
    )
    kinds = (ResourceQuota, LimitRange, Namespace) if has_new_workloads else (ResourceQuota,)
    if (has_new_workloads or has_new_pods) and (
        absent := [kind.__name__ for kind in kinds if origin.may_lack(kind)]
    ):
        yield CLUSTER, Omission("no-quotas", f"the dump has no {' and no '.join(absent)}; {_ADVICE}")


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
