"""The downward API, which exposes a pod's own fields and resources. Does no I/O.

Follows ``podFieldSelectorRuntimeValue`` in pkg/kubelet, pkg/fieldpath, and pkg/api/v1/resource. A container
without limits reports the node's allocatable amounts.
"""

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from kube.api.types.core_v1 import Container, ObjectFieldSelector, Pod, ResourceFieldSelector
from kube.apimachinery.gofmt import quote
from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.kubelet.container import all_containers

_LABEL_OR_ANNOTATION_PATTERN: Final = re.compile(r"metadata\.(labels|annotations)\['(.*)'\]")
_LIMITS_DEFAULTING_TO_ALLOCATABLE: Final = ("cpu", "memory", "ephemeral-storage")


class PodRuntimeInfo(msgspec.Struct, frozen=True):
    """A pod together with the values that only its node knows. ``allocatable`` holds the node's allocatable
    resources.
    """

    pod: Pod
    pod_ips: tuple[str, ...]
    host_ip: str
    allocatable: Mapping[str, Quantity]
    recursive_read_only: bool = True
    """Whether the runtime supports recursive read-only mounts."""


def resolve_field_ref(facts: PodRuntimeInfo, selector: ObjectFieldSelector) -> str:
    """Returns the value that a fieldRef selects. Raises ValueError for an unknown field."""
    pod, path = facts.pod, selector.field_path
    values = {
        "metadata.name": pod.metadata.name,
        "metadata.namespace": pod.metadata.namespace,
        "metadata.uid": pod.metadata.uid,
        "spec.nodeName": pod.spec.node_name,
        "spec.serviceAccountName": pod.spec.service_account_name,
        "status.hostIP": facts.host_ip,
        "status.hostIPs": facts.host_ip,
        "status.podIP": facts.pod_ips[0] if facts.pod_ips else "",
        "status.podIPs": ",".join(facts.pod_ips),
    }
    if path in values:
        return values[path]
    if path in ("metadata.labels", "metadata.annotations"):
        entries = pod.metadata.labels if path.endswith("labels") else pod.metadata.annotations
        return "\n".join(f"{key}={quote(value)}" for key, value in sorted(entries.items()))
    if entry := _LABEL_OR_ANNOTATION_PATTERN.fullmatch(path):
        entries = pod.metadata.labels if entry[1] == "labels" else pod.metadata.annotations
        return entries.get(entry[2], "")
    raise ValueError(f"unsupported fieldPath: {path}")


def resolve_resource_field_ref(facts: PodRuntimeInfo, selector: ResourceFieldSelector, container: str) -> str:
    """Returns the value of a resourceFieldRef in units of its divisor, rounded up. Raises ValueError for an
    unknown container.
    """
    name = selector.container_name or container
    found = next((each for each in all_containers(facts.pod.spec) if each.name == name), None)
    if found is None:
        raise ValueError(f"container {name} not found")
    divisor = parse_quantity(selector.divisor) or parse_quantity(Quantity("1"))
    return str(-(-_get_container_resource_amount(facts, found, selector.resource) // divisor))


def _get_container_resource_amount(facts: PodRuntimeInfo, container: Container, resource: str) -> int:
    kind, _, name = resource.partition(".")
    resources = container.resources
    given = (resources.requests if kind == "requests" else resources.limits).get(name)
    amount = 0 if given is None else parse_quantity(given)
    if (
        not amount
        and kind == "limits"
        and name in _LIMITS_DEFAULTING_TO_ALLOCATABLE
        and name in facts.allocatable
    ):
        return parse_quantity(facts.allocatable[name])
    return amount


def apply_pod_level_limits(facts: PodRuntimeInfo) -> PodRuntimeInfo:
    """Returns a copy of ``facts`` in which the pod-level limits replace the node's allocatable amounts.

    A container without a limit then reports the pod's limit. Use this for environment variables, not for
    downward API volumes.
    """
    resources = facts.pod.spec.resources
    if resources is None:
        return facts
    limits = {name: amount for name, amount in resources.limits.items() if parse_quantity(amount)}
    return msgspec.structs.replace(facts, allocatable={**facts.allocatable, **limits})
