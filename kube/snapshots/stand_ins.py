"""Adds placeholders for the objects that pods depend on but that are missing from a partial dump, such as the
output of ``kubectl get all``. This module does no I/O.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final
from uuid import NAMESPACE_URL, uuid5

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.volumes import BOUND, iter_pod_pvcs
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, ReplicaSetSpec, StatefulSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import (
    ConfigMap,
    HostPathVolumeSource,
    Namespace,
    NamespaceSpec,
    NamespaceStatus,
    Node,
    NodeAddress,
    NodeStatus,
    ObjectReference,
    PersistentVolume,
    PersistentVolumeClaim,
    PersistentVolumeClaimSpec,
    PersistentVolumeClaimStatus,
    PersistentVolumeSpec,
    PersistentVolumeStatus,
    Pod,
    PodSpec,
    Secret,
    ServiceAccount,
    VolumeResourceRequirements,
)
from kube.api.types.node_v1 import Overhead, RuntimeClass
from kube.api.types.resource_v1 import ResourceClaim, ResourceClaimTemplate
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apimachinery.meta.accessor import controller_of, with_metadata
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.apimachinery.quantity import Quantity
from kube.kubelet.container import all_containers
from kube.kubelet.objects import references
from kube.snapshots.inventory import DumpInventory, namespaced_name
from kube.snapshots.marks import STAND_IN

_BUILT_IN_OBJECTS: Final[Mapping[type, tuple[str, ...]]] = frozendict(
    {
        ConfigMap: (references.ROOT_CA,),
        PriorityClass: ("system-cluster-critical", "system-node-critical"),
        ServiceAccount: ("", "default"),
    }
)
"""The names of the objects that every cluster creates itself, by kind. They need no placeholder if a cluster
dump lacks them.
"""
_HASH_LABEL: Final = "pod-template-hash"
_CAVEATS: Final[Mapping[type, str]] = frozendict(
    {
        Node: ", without their labels, taints and sizes",
        PersistentVolume: ", which any node can reach (add pvc,pv,sc to the dump)",
        ResourceClaim: ", which ask for no device",
        ResourceClaimTemplate: ", which ask for no device",
    }
)


def is_built_in(obj: Any) -> bool:
    return obj.metadata.name in _BUILT_IN_OBJECTS.get(type(obj), ())


def add_missing_dependency_stubs(inventory: DumpInventory, listed_kinds: Collection[str]) -> None:
    """Adds placeholders for objects that pods need but the dump lacks."""
    present = {type(obj) for obj in inventory.all()}
    wanted: dict[tuple[type, str], Any] = {}
    for namespace, spec, is_running in _pod_specs(inventory):
        for obj in build_pod_dependency_stubs(namespace, spec):
            if obj.kind in listed_kinds:  # the real cluster lacks it too, even if pods that name it still run
                continue
            # What a running pod uses exists. Otherwise, if the dump has other objects of this kind, the real
            # cluster probably lacked this one too.
            if (is_running or type(obj) not in present) and not is_built_in(obj):
                known = wanted.setdefault((type(obj), namespaced_name(obj)), obj)
                if isinstance(obj, ConfigMap | Secret):
                    wanted[type(obj), namespaced_name(obj)] = replace(obj, data={**known.data, **obj.data})
    for obj in (
        *_placeholder_namespaces(inventory),
        *_build_placeholder_nodes(inventory),
        *_build_placeholder_replica_sets(inventory),
        *_build_placeholder_volumes(inventory),
        *wanted.values(),
    ):
        if not obj.metadata.name:  # an invalid reference, and the store can't hold such an object
            continue
        found = inventory.get(type(obj), obj.metadata.namespace, obj.metadata.name)
        if found is None:
            marked = with_metadata(obj, "annotations", {**obj.metadata.annotations, STAND_IN: "true"})
            inventory.put(with_synthetic_uid_and_timestamp(marked, inventory))
            inventory.add_user_note(
                f"Added stand-ins for missing objects of the kind {obj.kind}{_CAVEATS.get(type(obj), '')}",
                namespaced_name(obj),
            )
        elif isinstance(obj, ConfigMap | Secret):
            _add_missing_keys(inventory, found, obj.data)


def _add_missing_keys(inventory: DumpInventory, obj: Any, data: Mapping[str, Any]) -> None:
    """Restores the keys that running pods use, which support tools remove from Secrets."""
    if missing := {
        key: data[key] for key in data if key not in (*obj.data, *getattr(obj, "binary_data", ()))
    }:
        inventory.put(replace(obj, data={**obj.data, **missing}))
        inventory.add_user_note(
            "Added empty values for missing keys of", f"{obj.kind} {namespaced_name(obj)}"
        )


def with_synthetic_uid_and_timestamp(obj: Any, inventory: DumpInventory) -> Any:
    """Returns the object with a UID, and a creation time borrowed from another object in the dump."""
    _, first = next(iter(inventory.stored.values()))
    uid = obj.metadata.uid or str(uuid5(NAMESPACE_URL, f"{obj.kind}/{namespaced_name(obj)}"))
    return replace(
        obj, metadata=replace(obj.metadata, uid=uid, creation_timestamp=first.metadata.creation_timestamp)
    )


def _placeholder_namespaces(inventory: DumpInventory) -> Iterator[Namespace]:
    for name in sorted({obj.metadata.namespace for obj in inventory.all()} - {""}):
        spec, status = NamespaceSpec(finalizers=("kubernetes",)), NamespaceStatus(phase="Active")
        yield Namespace(metadata=ObjectMeta(name=name), spec=spec, status=status)


def _build_placeholder_nodes(inventory: DumpInventory) -> Iterator[Node]:
    for pod in inventory.list_by_kind(Pod):
        if pod.spec.node_name:
            addresses = (
                (NodeAddress(type="InternalIP", address=pod.status.host_ip),) if pod.status.host_ip else ()
            )
            yield Node(metadata=ObjectMeta(name=pod.spec.node_name), status=NodeStatus(addresses=addresses))


def _build_placeholder_replica_sets(inventory: DumpInventory) -> Iterator[ReplicaSet]:
    """Yields the ReplicaSets that link pods to their Deployments. Without them, each Deployment would start
    all of its replicas a second time.
    """
    sizes: Counter[tuple[str, str, str, str]] = Counter()
    for pod in inventory.list_by_kind(Pod):
        owner, hashed = controller_of(pod.metadata), pod.metadata.labels.get(_HASH_LABEL, "")
        if owner is not None and owner.kind == "ReplicaSet" and owner.name.endswith(f"-{hashed}"):
            is_active = not is_pod_terminal(pod) and pod.metadata.deletion_timestamp is None
            sizes[pod.metadata.namespace, owner.name, owner.uid, hashed] += is_active
    for (namespace, name, uid, hashed), replicas in sizes.items():
        parent = inventory.get(Deployment, namespace, name.removesuffix(f"-{hashed}"))
        if parent is not None and (selector := parent.spec.selector) is not None:
            labels = {**parent.spec.template.metadata.labels, _HASH_LABEL: hashed}
            owner = OwnerReference(
                api_version="apps/v1",
                kind="Deployment",
                name=parent.metadata.name,
                uid=parent.metadata.uid,
                controller=True,
            )
            yield ReplicaSet(
                metadata=ObjectMeta(
                    name=name, namespace=namespace, uid=uid, labels=labels, owner_references=(owner,)
                ),
                spec=ReplicaSetSpec(
                    replicas=replicas,
                    selector=replace(selector, match_labels={**selector.match_labels, _HASH_LABEL: hashed}),
                    template=with_metadata(parent.spec.template, "labels", labels),
                ),
            )


def _build_placeholder_volumes(
    inventory: DumpInventory,
) -> Iterator[PersistentVolume | PersistentVolumeClaim]:
    """Yields a bound PVC for each one that a scheduled pod uses, and a PersistentVolume for each bound PVC."""
    claims = {namespaced_name(each): each for each in inventory.list_by_kind(PersistentVolumeClaim)}
    has_claims = bool(claims)
    for pod in sorted(inventory.list_by_kind(Pod), key=lambda pod: not pod.spec.node_name):
        for name in (name for name, _ in iter_pod_pvcs(pod) if name):
            key = f"{pod.metadata.namespace}/{name}"
            if key not in claims and pod.spec.node_name and (pod.status.phase == "Running" or not has_claims):
                claims[key] = with_synthetic_uid_and_timestamp(
                    _build_bound_claim(pod.metadata.namespace, name), inventory
                )
                yield claims[key]
            elif key not in claims:
                inventory.add_user_note(
                    "Pods that need these PVCs can't start, because the dump lacks them", key
                )
    for claim in claims.values():
        if claim.spec.volume_name and claim.status.phase == BOUND:
            meta = claim.metadata
            spec = PersistentVolumeSpec(
                capacity=claim.status.capacity or claim.spec.resources.requests,
                access_modes=claim.spec.access_modes,
                storage_class_name=claim.spec.storage_class_name or "",
                volume_mode=claim.spec.volume_mode,
                claim_ref=ObjectReference(
                    kind=claim.kind, namespace=meta.namespace, name=meta.name, uid=meta.uid
                ),
                host_path=HostPathVolumeSource(path="/stand-in"),
            )
            status = PersistentVolumeStatus(phase=BOUND)
            yield PersistentVolume(metadata=ObjectMeta(name=claim.spec.volume_name), spec=spec, status=status)


def _build_bound_claim(namespace: str, name: str) -> PersistentVolumeClaim:
    return PersistentVolumeClaim(
        metadata=ObjectMeta(
            name=name, namespace=namespace, annotations={"pv.kubernetes.io/bind-completed": "yes"}
        ),
        spec=PersistentVolumeClaimSpec(
            access_modes=("ReadWriteOnce",),
            resources=VolumeResourceRequirements(requests={"storage": Quantity("1Gi")}),
            storage_class_name="",
            volume_name=f"stand-in-{uuid5(NAMESPACE_URL, f'{namespace}/{name}')}",
        ),
        status=PersistentVolumeClaimStatus(phase=BOUND),
    )


def _pod_specs(inventory: DumpInventory) -> Iterator[tuple[str, PodSpec, bool]]:
    """Yields the namespace and spec of all pods and pod templates, and whether it is that of a running pod.
    Pods come first, because admission has filled in their priority and overhead.
    """
    for pod in inventory.list_by_kind(Pod):
        yield pod.metadata.namespace, pod.spec, pod.status.phase == "Running"
    for obj in inventory.all():
        if isinstance(obj, DaemonSet | Deployment | Job | ReplicaSet | StatefulSet):
            yield obj.metadata.namespace, obj.spec.template.spec, False
        elif isinstance(obj, CronJob):
            yield obj.metadata.namespace, obj.spec.job_template.spec.template.spec, False


def build_pod_dependency_stubs(namespace: str, spec: PodSpec) -> Iterator[Any]:
    """Yields the minimal objects needed for a pod with this spec to be admitted and start."""
    yield ServiceAccount(metadata=ObjectMeta(name=spec.service_account_name, namespace=namespace))
    if spec.priority_class_name:
        meta = ObjectMeta(name=spec.priority_class_name)
        yield PriorityClass(metadata=meta, value=spec.priority or 0, preemption_policy=spec.preemption_policy)
    if name := spec.runtime_class_name:
        overhead = Overhead(pod_fixed=spec.overhead) if spec.overhead else None
        yield RuntimeClass(metadata=ObjectMeta(name=name), handler="unknown", overhead=overhead)
    for claim in spec.resource_claims:
        if name := claim.resource_claim_name:
            yield ResourceClaim(metadata=ObjectMeta(name=name, namespace=namespace))
        elif name := claim.resource_claim_template_name:
            yield ResourceClaimTemplate(metadata=ObjectMeta(name=name, namespace=namespace))
    of_volumes = (each for volume in spec.volumes for each in references.volume_references(volume))
    of_variables = (
        each for container in all_containers(spec) for each in references.env_references(container)
    )
    for each in (*of_volumes, *of_variables):
        meta = ObjectMeta(name=each.name, namespace=namespace)
        if each.kind is not PersistentVolumeClaim and each.name and not each.optional:
            yield each.kind(metadata=meta, data=dict.fromkeys(each.keys, b"" if each.kind is Secret else ""))
