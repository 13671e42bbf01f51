"""Compares a dump with its copy, and a pod with its replacement. Does no I/O.

Every field counts unless a table here says why it can't matter, so a field that a later Kubernetes adds counts too.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from msgspec import Struct

from kube.api.helpers.pods import is_pod_active, is_pod_ready
from kube.api.helpers.resources import to_amounts
from kube.api.types.core_v1 import Node, Pod, PodSpec
from kube.apimachinery.time import to_seconds
from kube.kubelet.container import all_containers

_HARMLESS_POD_FIELDS: Final = frozendict(
    {
        "each pod has its own": "nodeName hostname subdomain ephemeralContainers",
        "it acts only inside the containers": """image imagePullPolicy imagePullSecrets command args workingDir env envFrom
        volumeMounts securityContext stdin stdinOnce tty terminationMessagePath terminationMessagePolicy resizePolicy
        dnsPolicy dnsConfig hostAliases enableServiceLinks serviceAccount serviceAccountName automountServiceAccountToken""",
        "the time to become ready is taken from the dump": "startupProbe readinessProbe livenessProbe",
        "the containers are compared one by one": "containers initContainers",
    }
)
_IGNORED_POD_FIELDS: Final = frozenset(" ".join(_HARMLESS_POD_FIELDS.values()).split())
_VOLUMES_ON_EVERY_NODE: Final = frozenset(("configMap", "downwardAPI", "emptyDir", "projected", "secret"))
_NORMALIZERS: Final[Mapping[str, Callable[[Any], object]]] = frozendict(
    {
        "ports": lambda ports: {(each.host_port, each.protocol) for each in ports if each.host_port},
        "preemptionPolicy": lambda policy: policy == "Never",
        "resources": lambda resources: to_amounts(resources.requests),
        # Kubernetes adds the tolerations of its own taints, and a replacement inherits those of its siblings.
        "tolerations": lambda tolerations: {
            each for each in tolerations if not each.key.startswith("node.kubernetes.io/")
        },
        # Each pod of a StatefulSet has its own PVCs, so only the types of the volumes are comparable.
        "volumes": lambda volumes: sorted(
            source
            for each in volumes
            for source in _get_set_fields(each).keys() - {"name"} - _VOLUMES_ON_EVERY_NODE
        ),
    }
)
"""Each function returns the part of a field that matters."""
_FIELD_BY_DERIVED_FIELD: Final = frozendict(
    {
        "priority": "priorityClassName",
        "preemptionPolicy": "priorityClassName",
        "overhead": "runtimeClassName",
    }
)
_HARMLESS_NODE_CONDITIONS: Final = frozendict(
    {
        "the copy's kubelet reports it, and the two are compared": "Ready MemoryPressure DiskPressure PIDPressure",
        "its taint keeps pods away in the copy too": "NetworkUnavailable",
        "healthy nodes of k3s or GKE have it": "EtcdIsVoter SysctlChanged KubeletConfigChanged",
    }
)
_IGNORED_NODE_CONDITIONS: Final = frozenset(" ".join(_HARMLESS_NODE_CONDITIONS.values()).split())
_HARMLESS_RESTARTS: Final = 2
"""A container often restarts once or twice while its dependencies start."""
_STABLE_SECONDS: Final = 3600
_PATHS_ON_EVERY_NODE: Final = (
    "/dev/",
    "/etc/",
    "/lib/",
    "/proc/",
    "/run/",
    "/sys/",
    "/usr/",
    "/var/lib/kubelet/",
    "/var/log/",
    "/var/run/",
)


def _get_set_fields(obj: Struct) -> dict[str, Any]:
    names = zip(obj.__struct_fields__, obj.__struct_encode_fields__, strict=True)
    return {key: value for name, key in names if (value := getattr(obj, name))}


def _flatten_pod_spec(spec: PodSpec) -> dict[str, object]:
    parts: dict[str, Struct] = {"": spec, **{f" of {each.name}": each for each in all_containers(spec)}}
    return {
        key + suffix: (_NORMALIZERS[key](value) if key in _NORMALIZERS else value) or None
        for suffix, part in parts.items()
        for key, value in _get_set_fields(part).items()
        if key not in _IGNORED_POD_FIELDS
    }


def compare_pod_specs(old: PodSpec, new: PodSpec) -> set[str]:
    """Returns the fields that differ and may matter, such as ``affinity`` or ``resources of proxy``."""
    before = _flatten_pod_spec(old)
    after = _flatten_pod_spec(new)
    return {
        _FIELD_BY_DERIVED_FIELD.get(key, key) for key in before | after if before.get(key) != after.get(key)
    }


def describe_health(pod: Pod | None) -> str:
    if pod is None or not is_pod_active(pod):
        return "gone"
    if not pod.spec.node_name:
        return "without a node"
    return "ready" if is_pod_ready(pod) else "not ready"


def iter_pod_problems(pod: Pod, now: float) -> Iterator[str]:
    """Yields the containers that keep restarting in the dump. In the copy, they keep running."""
    for each in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        ended = each.last_state.terminated
        if (
            each.state.running
            and each.restart_count > _HARMLESS_RESTARTS
            and ended
            and ended.finished_at
            and now - to_seconds(ended.finished_at) < _STABLE_SECONDS
        ):
            yield f"{each.name} has restarted {each.restart_count:,} times"


def iter_node_problems(node: Node) -> Iterator[str]:
    """Yields what is wrong with a node of the dump, whose copy runs pods regardless."""
    if node.metadata.deletion_timestamp:
        yield "it is being deleted"
    for each in node.status.conditions:
        healthy = "True" if each.type.endswith(("Ready", "Healthy")) else "False"
        if each.status != healthy and each.type not in _IGNORED_NODE_CONDITIONS:
            yield f"{each.type} is {each.status}"


def iter_unproven_node_files(spec: PodSpec, node: Node) -> Iterator[str]:
    """Yields what the pod expects to find on the node, and the node's status does not show."""
    for each in all_containers(spec):
        if each.image_pull_policy == "Never":
            tagged = each.image if ":" in each.image.rpartition("/")[2] else f"{each.image}:latest"
            names = {tagged, f"docker.io/{tagged}", f"docker.io/library/{tagged}"}
            if all(names.isdisjoint(image.names or ()) for image in node.status.images):
                yield f"{each.image} has the imagePullPolicy Never"
    for source in filter(None, (volume.host_path for volume in spec.volumes)):
        must_exist = source.type and not source.type.endswith("OrCreate")
        if must_exist and source.path != "/" and not f"{source.path}/".startswith(_PATHS_ON_EVERY_NODE):
            yield f"hostPath {source.path}"


def compare_nodes(dumped: Node, copy: Node | None) -> Iterator[str]:
    """Yields what the node has in the dump and lacks in the copy. Kubelets and controllers may add to it."""
    kept = set(_iter_node_facts(copy)) if copy else set()
    return (name for name, value in _iter_node_facts(dumped) if (name, value) not in kept)


def _iter_node_facts(node: Node) -> Iterator[tuple[str, object]]:
    yield "unschedulable", node.spec.unschedulable
    for condition in node.status.conditions:
        yield f"the condition {condition.type}", condition.status == "True"
    for taint in node.spec.taints:
        yield f"the taint {taint.key}", (taint.value, taint.effect)
    for key, value in node.metadata.labels.items():
        yield f"the label {key}", value
    for name, amount in to_amounts(node.status.allocatable).items():
        yield f"allocatable {name}", amount
