"""Adds placeholders for the objects that pods depend on but that are missing from a partial dump, such as the
output of ``kubectl get all``. This module does no I/O.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final
from uuid import NAMESPACE_URL, uuid5

from msgspec.structs import replace

from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import (
    ConfigMap,
    Namespace,
    NamespaceSpec,
    NamespaceStatus,
    Node,
    NodeAddress,
    NodeStatus,
    PersistentVolumeClaim,
    Pod,
    PodSpec,
    Secret,
    ServiceAccount,
)
from kube.api.types.node_v1 import Overhead, RuntimeClass
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.kubelet.container import all_containers
from kube.kubelet.objects import references
from kube.snapshots.inventory import DumpInventory, namespaced_name

_BUILT_IN_OBJECTS: Final[Mapping[type, tuple[str, ...]]] = {
    ConfigMap: (references.ROOT_CA,),
    PriorityClass: ("system-cluster-critical", "system-node-critical"),
    ServiceAccount: ("", "default"),
}
"""The names of the objects that every cluster creates itself, by kind. They need no placeholder if a cluster
dump lacks them.
"""


def add_missing_dependency_stubs(inventory: DumpInventory) -> None:
    """Adds placeholders for objects that pods need but the dump lacks."""
    present = {type(obj) for obj in inventory.all()}
    wanted: dict[tuple[type, str], Any] = {}
    for obj in (
        each
        for namespace, spec in _pod_specs(inventory)
        for each in _build_pod_dependency_stubs(namespace, spec)
    ):
        # If the dump has other objects of this kind, the real cluster probably lacked this one too.
        if type(obj) not in present and obj.metadata.name not in _BUILT_IN_OBJECTS.get(type(obj), ()):
            known = wanted.setdefault((type(obj), namespaced_name(obj)), obj)
            if isinstance(obj, ConfigMap | Secret):
                wanted[type(obj), namespaced_name(obj)] = replace(obj, data={**known.data, **obj.data})
    for obj in (*_placeholder_namespaces(inventory), *_build_placeholder_nodes(inventory), *wanted.values()):
        if isinstance(obj, PersistentVolumeClaim):
            inventory.add_user_note(
                "Pods that need these PVCs can't move, because the dump has no pvc,pv,sc",
                namespaced_name(obj),
            )
        elif obj not in inventory:
            inventory.put(with_synthetic_uid_and_timestamp(obj, inventory))
            size = ", without their labels, taints and sizes" if isinstance(obj, Node) else ""
            inventory.add_user_note(
                f"Added stand-ins for missing objects of the kind {obj.kind}{size}", namespaced_name(obj)
            )


def with_synthetic_uid_and_timestamp(obj: Any, inventory: DumpInventory) -> Any:
    """Returns the object with a generated UID and a creation time borrowed from another object in the dump."""
    _, first = next(iter(inventory.stored.values()))
    uid = str(uuid5(NAMESPACE_URL, f"{obj.kind}/{namespaced_name(obj)}"))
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


def _pod_specs(inventory: DumpInventory) -> Iterator[tuple[str, PodSpec]]:
    """Yields the namespace and spec of all pods and pod templates. Pods come first, because admission has
    filled in their priority and overhead.
    """
    for pod in inventory.list_by_kind(Pod):
        yield pod.metadata.namespace, pod.spec
    for obj in inventory.all():
        if isinstance(obj, DaemonSet | Deployment | Job | ReplicaSet | StatefulSet):
            yield obj.metadata.namespace, obj.spec.template.spec
        elif isinstance(obj, CronJob):
            yield obj.metadata.namespace, obj.spec.job_template.spec.template.spec


def _build_pod_dependency_stubs(namespace: str, spec: PodSpec) -> Iterator[Any]:
    """Yields the minimal objects needed for a pod with this spec to be admitted and start."""
    yield ServiceAccount(metadata=ObjectMeta(name=spec.service_account_name, namespace=namespace))
    if spec.priority_class_name:
        meta = ObjectMeta(name=spec.priority_class_name)
        yield PriorityClass(metadata=meta, value=spec.priority or 0, preemption_policy=spec.preemption_policy)
    if name := spec.runtime_class_name:
        overhead = Overhead(pod_fixed=spec.overhead) if spec.overhead else None
        yield RuntimeClass(metadata=ObjectMeta(name=name), handler="unknown", overhead=overhead)
    of_volumes = (each for volume in spec.volumes for each in references.volume_references(volume))
    of_variables = (
        each for container in all_containers(spec) for each in references.env_references(container)
    )
    for each in (*of_volumes, *of_variables):
        meta = ObjectMeta(name=each.name, namespace=namespace)
        if each.kind is PersistentVolumeClaim:
            yield PersistentVolumeClaim(metadata=meta)
        elif not each.optional:
            yield each.kind(metadata=meta, data=dict.fromkeys(each.keys, b"" if each.kind is Secret else ""))
