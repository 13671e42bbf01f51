"""Computes the ResourceQuota usage of objects, and checks that pods set the values that a quota requires.

Source of the semantics: pkg/quota/v1/evaluator/core, k8s.io/apiserver/pkg/quota/v1/generic; the page
"Resource Quotas". Amounts are in nano-units.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

from kube.api.helpers.pods import is_phase_terminal
from kube.api.helpers.resource_names import (
    DEVICE_CLASS_PREFIX,
    is_extended_resource_name,
    is_huge_page_resource,
    is_native_resource,
)
from kube.api.helpers.resources import (
    Amounts,
    add_amounts,
    is_pod_level_resources_set,
    pod_limits,
    pod_requests,
    to_amounts,
)
from kube.api.helpers.volumes import get_pvc_storage_class_name
from kube.api.quota.devices import DEVICE_QUOTA_SUFFIX, UNKNOWN, ExtendedResourceInfo, device_quota_usage
from kube.api.resources import Resource
from kube.api.types import core_v1 as v1
from kube.apimachinery.quantity import Quantity, QuantityFormat, from_nano, quantity_format
from kube.apimachinery.time import to_seconds

ONE_IN_NANO_UNITS: Final = 10**9
_REQUESTS: Final = "requests."
_LIMITS: Final = "limits."
_COMPUTE_RESOURCES: Final = ("cpu", "memory", "ephemeral-storage")
_POD_RESOURCES: Final = frozenset(
    (
        "count/pods",
        "pods",
        *(prefix + name for prefix in ("", _REQUESTS, _LIMITS) for name in _COMPUTE_RESOURCES),
    )
)
_MANDATORY_IF_UNDER_QUOTA: Final = frozenset(
    prefix + name for prefix in ("", _REQUESTS, _LIMITS) for name in ("cpu", "memory")
)
_LEGACY_OBJECT_COUNT_RESOURCES: Final = frozenset(
    (
        "configmaps",
        "resourcequotas",
        "replicationcontrollers",
        "secrets",
        "services",
        "persistentvolumeclaims",
    )
)
_RESOURCES_WITH_AMOUNTS: Final = (
    "pods",
    "services",
    "persistentvolumeclaims",
    "resourceclaims.resource.k8s.io",
)
"""The resources of which a quota can limit more than the number of objects."""
_CLASS_SUFFIX: Final = ".storageclass.storage.k8s.io/"


def object_count_quota_name(resource: Resource) -> str:
    """Returns the object count quota name for a resource, such as ``count/deployments.apps``."""
    return f"count/{resource.group_resource}"


def is_resource_claim(resource: Resource) -> bool:
    return (resource.plural, resource.group) == ("resourceclaims", "resource.k8s.io")


def compute_object_quota_usage(
    resource: Resource, obj: Any, now: float, extended: ExtendedResourceInfo = UNKNOWN
) -> Amounts:
    """Returns an object's quota usage at the time ``now``, by quota resource name."""
    used: Amounts = {object_count_quota_name(resource): ONE_IN_NANO_UNITS}
    if not resource.group and resource.plural in _LEGACY_OBJECT_COUNT_RESOURCES:
        used[resource.plural] = ONE_IN_NANO_UNITS
    if isinstance(obj, v1.Pod):
        add_amounts(used, pod_usage(obj, now))
    elif isinstance(obj, v1.Service):
        add_amounts(used, _service_quota_usage(obj))
    elif isinstance(obj, v1.PersistentVolumeClaim):
        add_amounts(used, _pvc_usage(obj))
    elif is_resource_claim(resource):
        add_amounts(used, device_quota_usage(obj, extended))
    return used


def pod_usage(pod: v1.Pod, now: float) -> Amounts:
    """Returns a pod's quota usage. Terminal pods and pods past their deletion grace period use nothing."""
    overdue = quota_release_time(pod)
    if is_phase_terminal(pod.status.phase) or (overdue is not None and now > overdue):
        return {}
    return {
        "pods": ONE_IN_NANO_UNITS,
        **_to_quota_resource_names(pod_requests(pod, use_status=True), pod_limits(pod)),
    }


def quota_release_time(pod: v1.Pod) -> float | None:
    """Returns the time after which a terminating pod, such as one on a lost node, stops counting against quota."""
    deleted, grace = pod.metadata.deletion_timestamp, pod.metadata.deletion_grace_period_seconds
    return None if deleted is None or grace is None else to_seconds(deleted) + grace


def spec_quantities_by_quota_name(obj: Any) -> Mapping[str, Quantity]:
    """Returns the quantities in an object's spec, by quota resource name.

    Quota usage copies their format: a request of ``1Gi`` is printed in ``Gi``, not ``G``.
    """
    if isinstance(obj, v1.Pod):
        containers = (*obj.spec.containers, *obj.spec.init_containers)
        held = [each.resources for each in containers]
        if obj.spec.resources is not None:
            held.insert(0, obj.spec.resources)
        requests = {name: size for each in reversed(held) for name, size in each.requests.items()}
        limits = {name: size for each in reversed(held) for name, size in each.limits.items()}
        return _to_quota_resource_names(requests, limits)
    if isinstance(obj, v1.PersistentVolumeClaim) and (size := obj.spec.resources.requests.get("storage")):
        return dict.fromkeys(_storage_quota_names(obj), size)
    return {}


def _to_quota_resource_names[V](requests: Mapping[str, V], limits: Mapping[str, V]) -> dict[str, V]:
    used: dict[str, V] = {}
    for name in _COMPUTE_RESOURCES:
        if name in requests:
            used[name] = used[_REQUESTS + name] = requests[name]
        if name in limits:
            used[_LIMITS + name] = limits[name]
    for name, value in requests.items():
        if is_huge_page_resource(name):
            used[name] = used[_REQUESTS + name] = value
        elif is_extended_resource_name(name) or name.startswith(DEVICE_CLASS_PREFIX):
            used[_REQUESTS + name] = value
    return used


def _service_quota_usage(service: v1.Service) -> Amounts:
    spec = service.spec
    used: Amounts = {}
    if spec.type == "NodePort":
        used["services.nodeports"] = len(spec.ports) * ONE_IN_NANO_UNITS
    elif spec.type == "LoadBalancer":
        used["services.loadbalancers"] = ONE_IN_NANO_UNITS
        if spec.allocate_load_balancer_node_ports is False:
            ports = sum(1 for port in spec.ports if port.node_port)
        else:
            ports = len(spec.ports)
        used["services.nodeports"] = ports * ONE_IN_NANO_UNITS
    return used


def _pvc_usage(claim: v1.PersistentVolumeClaim) -> Amounts:
    """Returns a PVC's quota usage. During a resize, the larger of the requested and allocated sizes counts."""
    sizes = [
        -(-size // ONE_IN_NANO_UNITS) * ONE_IN_NANO_UNITS
        for held in (claim.spec.resources.requests, claim.status.allocated_resources)
        if (size := to_amounts(held).get("storage")) is not None
    ]
    used: Amounts = dict.fromkeys(_storage_quota_names(claim), max(sizes)) if sizes else {}
    if storage_class := get_pvc_storage_class_name(claim):
        used[f"{storage_class}{_CLASS_SUFFIX}persistentvolumeclaims"] = ONE_IN_NANO_UNITS
    return used


def _storage_quota_names(claim: v1.PersistentVolumeClaim) -> tuple[str, ...]:
    storage_class = get_pvc_storage_class_name(claim)
    own = (f"{storage_class}{_CLASS_SUFFIX}requests.storage",) if storage_class else ()
    return ("requests.storage", *own)


def amounts_to_quantities(values: Amounts, like: Mapping[str, Quantity]) -> dict[str, Quantity]:
    """Converts amounts to quantities, using the suffix style of the matching entry in ``like``, or else
    decimal suffixes.
    """
    return {
        name: from_nano(value, quantity_format(like[name]) if name in like else QuantityFormat.DECIMAL_SI)
        for name, value in values.items()
    }


def index_quota_by_resource(quota: v1.ResourceQuota) -> list[str]:
    """Returns the ``quota_index_value`` of every resource that the quota may limit."""
    resources: set[str] = set()
    for name in (*quota.spec.hard, *quota.status.hard):
        if name.startswith("count/") or name in _LEGACY_OBJECT_COUNT_RESOURCES:
            resources.add(name.removeprefix("count/"))
        else:
            resources.update(_RESOURCES_WITH_AMOUNTS)
    return [f"{quota.metadata.namespace}/{resource}" for resource in sorted(resources)]


def quota_index_value(namespace: str, resource: Resource) -> str:
    return f"{namespace}/{resource.group_resource}"


def matching_quota_names(
    resource: Resource, names: Collection[str], extended: ExtendedResourceInfo = UNKNOWN
) -> list[str]:
    """Returns the quota resource names in ``names`` that apply to objects of this resource, sorted."""
    name_of = "" if resource.group else resource.plural
    if name_of == "pods":
        return sorted(
            name
            for name in names
            if name in _POD_RESOURCES
            or name.startswith(("hugepages-", "requests.hugepages-"))
            or (
                name.startswith(_REQUESTS)
                and (not is_native_resource(name) or name.startswith(_REQUESTS + DEVICE_CLASS_PREFIX))
                and name != "requests.storage"
                and _CLASS_SUFFIX not in name
            )
        )
    own = {object_count_quota_name(resource)}
    if name_of in _LEGACY_OBJECT_COUNT_RESOURCES:
        own.add(name_of)
    if name_of == "services":
        own |= {"services.nodeports", "services.loadbalancers"}
    if is_resource_claim(resource):
        own |= {name for name in names if name.endswith(DEVICE_QUOTA_SUFFIX)} | extended.quota_names()
    if name_of == "persistentvolumeclaims":
        own |= {"requests.storage", *(name for name in names if _CLASS_SUFFIX in name)}
    return sorted(name for name in own if name in names)


# Requests and limits that a quota makes mandatory


def describe_missing_resources(pod: v1.Pod, restricted: Iterable[str]) -> str:
    """Returns an error naming the containers that lack a request or limit that the quota requires, or an
    empty string. A pod that sets pod-level resources is exempt.
    """
    if is_pod_level_resources_set(pod.spec):
        return ""
    required = _MANDATORY_IF_UNDER_QUOTA.intersection(restricted)
    lacking: dict[str, list[str]] = {}
    for container in (*pod.spec.containers, *pod.spec.init_containers):
        for name in required - _declared_quota_names(container):
            lacking.setdefault(name, []).append(container.name)
    if not lacking:
        return ""
    parts = (f"{name} for: {','.join(sorted(set(lacking[name])))}" for name in sorted(lacking))
    return f"must specify {'; '.join(parts)}"


def _declared_quota_names(container: v1.Container) -> frozenset[str]:
    resources = container.resources
    return frozenset(_to_quota_resource_names(to_amounts(resources.requests), to_amounts(resources.limits)))
