"""Computes a pod's total requests and limits from its containers, sidecars, init containers and overhead.

Amounts are integers in nano-units (``quantity.parse_quantity``), so that sums are exact: 1 CPU is ``10**9``, one
byte is ``10**9``. Source of the semantics: k8s.io/component-helpers/resource, KEP-753 (sidecars), KEP-1287 (resize
in place), KEP-2837 (pod-level resources).
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from kube.api.helpers.resource_names import (
    is_huge_page_resource,
    is_overcommit_allowed,
    is_pod_level_resource,
)
from kube.api.types import core_v1 as v1
from kube.apimachinery.quantity import Quantity, QuantityFormat, format_quantity, parse_quantity

Amounts = dict[str, int]
Quantities = Mapping[str, Quantity]

_NO_QUANTITIES: Final[Quantities] = {}
_RESOURCES_MEASURED_IN_BYTES: Final = frozenset({"memory", "ephemeral-storage", "storage"})


def to_amounts(quantities: Quantities) -> Amounts:
    return {name: parse_quantity(quantity) for name, quantity in quantities.items()}


def to_quantities(values: Mapping[str, int]) -> dict[str, Quantity]:
    """Converts nano-unit amounts to quantities, with binary suffixes for byte resources and decimal suffixes
    otherwise.
    """
    result = {}
    for name, value in values.items():
        style = (
            QuantityFormat.BINARY_SI
            if name in _RESOURCES_MEASURED_IN_BYTES or is_huge_page_resource(name)
            else QuantityFormat.DECIMAL_SI
        )
        result[name] = Quantity(format_quantity(value, style))
    return result


def add_amounts(total: Amounts, more: Mapping[str, int]) -> None:
    for name, value in more.items():
        total[name] = total.get(name, 0) + value


def merge_max_amounts(total: Amounts, other: Mapping[str, int]) -> None:
    for name, value in other.items():
        if name not in total or value > total[name]:
            total[name] = value


def is_restartable_init_container(container: v1.Container) -> bool:
    """Whether an init container is a sidecar."""
    return container.restart_policy == "Always"


def sum_effective_container_resources(spec: v1.PodSpec, of: Callable[[v1.Container], Quantities]) -> Amounts:
    """Returns a pod's effective amount of each resource (KEP-753). This is the larger of two values: the
    total of its containers and sidecars, and the peak while its init containers run.
    """
    total: Amounts = {}
    for container in spec.containers:
        used = to_amounts(of(container))
        if total:
            add_amounts(total, used)
        else:
            total = used
    if spec.init_containers:
        _add_init_container_resources(total, spec.init_containers, of)
    return total


def _add_init_container_resources(
    total: Amounts, containers: Iterable[v1.Container], of: Callable[[v1.Container], Quantities]
) -> None:
    sidecars: Amounts = {}
    peak: Amounts = {}
    for container in containers:
        used = to_amounts(of(container))
        if is_restartable_init_container(container):
            add_amounts(total, used)
            add_amounts(sidecars, used)
            used = sidecars
        else:
            add_amounts(used, sidecars)
        merge_max_amounts(peak, used)
    merge_max_amounts(total, peak)


def _spec_requests(container: v1.Container) -> Quantities:
    return container.resources.requests


def _spec_limits(container: v1.Container) -> Quantities:
    return container.resources.limits


def sum_container_requests(spec: v1.PodSpec) -> Amounts:
    return sum_effective_container_resources(spec, _spec_requests)


def container_limits(spec: v1.PodSpec) -> Amounts:
    return sum_effective_container_resources(spec, _spec_limits)


def is_pod_level_requests_set(spec: v1.PodSpec) -> bool:
    return spec.resources is not None and any(map(is_pod_level_resource, spec.resources.requests))


def is_pod_level_limits_set(spec: v1.PodSpec) -> bool:
    return spec.resources is not None and any(map(is_pod_level_resource, spec.resources.limits))


def is_pod_level_resources_set(spec: v1.PodSpec) -> bool:
    return is_pod_level_requests_set(spec) or is_pod_level_limits_set(spec)


def _apply_pod_level_resources(total: Amounts, stated: Mapping[str, int]) -> None:
    for name, value in stated.items():
        if is_pod_level_resource(name):
            total[name] = value


def pod_requests(
    pod: v1.Pod, *, use_status: bool = False, non_missing: Mapping[str, int] | None = None
) -> Amounts:
    """Returns the pod's total resource requests, as the scheduler and admission count them.

    - ``use_status``: during a resize, count the largest of the desired, allocated and actual requests.
    - ``non_missing``: the defaults for omitted requests, used in scheduler scoring.
    """
    total = _container_requests(pod, use_status, non_missing or {})
    if pod.status.node_allocatable_resource_claim_statuses:
        add_amounts(total, _resource_claim_usage(pod.status.node_allocatable_resource_claim_statuses))
    if pod.spec.resources is not None and is_pod_level_requests_set(pod.spec):
        _apply_pod_level_resources(total, to_amounts(pod.spec.resources.requests))
    if pod.spec.overhead:
        add_amounts(total, to_amounts(pod.spec.overhead))
    return total


Reader = Callable[[v1.Container], Quantities]


def _container_requests(pod: v1.Pod, use_status: bool, non_missing: Mapping[str, int]) -> Amounts:
    spec = pod.spec
    if not use_status:
        return sum_effective_container_resources(spec, _with_fallback_requests(_spec_requests, non_missing))
    statuses = _container_statuses_by_name(pod)
    infeasible = _is_resize_infeasible(pod)

    def allocated_requests(container: v1.Container) -> Quantities:
        status = statuses.get(container.name)
        if status is not None and status.allocated_resources:
            return status.allocated_resources
        return _NO_QUANTITIES if infeasible else container.resources.requests

    def actuated_requests(container: v1.Container) -> Quantities:
        status = statuses.get(container.name)
        if status is not None and status.resources is not None and status.resources.requests:
            return status.resources.requests
        return allocated_requests(container)

    total = (
        {}
        if infeasible
        else sum_effective_container_resources(spec, _with_fallback_requests(_spec_requests, non_missing))
    )
    merge_max_amounts(
        total,
        sum_effective_container_resources(spec, _with_fallback_requests(actuated_requests, non_missing)),
    )
    merge_max_amounts(
        total,
        sum_effective_container_resources(spec, _with_fallback_requests(allocated_requests, non_missing)),
    )
    return total


def _with_fallback_requests(of: Reader, non_missing: Mapping[str, int]) -> Reader:
    if not non_missing:
        return of
    stand_ins = {name: Quantity(format_quantity(value)) for name, value in non_missing.items()}
    return lambda container: {**stand_ins, **of(container)}


def pod_limits(pod: v1.Pod) -> Amounts:
    """Returns the pod's total limits. A resource that no container limits is omitted, meaning unlimited.

    A resize in progress counts as the maximum of the desired and actual limits.
    """
    spec, statuses, infeasible = pod.spec, _container_statuses_by_name(pod), _is_resize_infeasible(pod)

    def actuated_limits(container: v1.Container) -> Quantities:
        status = statuses.get(container.name)
        if status is not None and status.resources is not None and status.resources.limits:
            return status.resources.limits
        return _NO_QUANTITIES if infeasible else container.resources.limits

    total = {} if infeasible else container_limits(spec)
    merge_max_amounts(total, sum_effective_container_resources(spec, actuated_limits))
    if spec.resources is not None and is_pod_level_resources_set(spec):
        _apply_pod_level_resources(total, to_amounts(spec.resources.limits))
    if spec.overhead:
        for name, value in to_amounts(spec.overhead).items():
            if total.get(name):
                total[name] += value
    return total


def _container_statuses_by_name(pod: v1.Pod) -> dict[str, v1.ContainerStatus]:
    status = pod.status
    return {each.name: each for each in (*status.init_container_statuses, *status.container_statuses)}


def _is_resize_infeasible(pod: v1.Pod) -> bool:
    """Whether the node has reported that a pending resize can never fit."""
    return any(
        condition.type == "PodResizePending" and condition.reason == "Infeasible"
        for condition in pod.status.conditions
    )


def _resource_claim_usage(statuses: Iterable[v1.NodeAllocatableResourceClaimStatus]) -> Amounts:
    """Returns the node allocatable resources consumed by a pod's ResourceClaims."""
    total: Amounts = {}
    for status in statuses:
        for mapping in status.mapping:
            if mapping.quantity is not None:
                add_amounts(total, {mapping.name: parse_quantity(mapping.quantity)})
        for overhead in status.overhead:
            value = parse_quantity(overhead.per_pod) if overhead.per_pod is not None else 0
            if overhead.per_container is not None:
                value += parse_quantity(overhead.per_container) * len(status.containers)
            add_amounts(total, {overhead.name: value})
    return total


def all_containers_have_limit(spec: v1.PodSpec, name: str) -> bool:
    """Returns whether every container and init container, including sidecars, has a limit for the resource."""
    return all(name in container.resources.limits for container in (*spec.containers, *spec.init_containers))


def derive_missing_pod_limits(spec: v1.PodSpec) -> Amounts:
    """Returns the pod-level limits that can be derived from the containers' limits (KEP-2837)."""
    return {
        name: value
        for name, value in container_limits(spec).items()
        if is_pod_level_resource(name)
        and is_overcommit_allowed(name)
        and all_containers_have_limit(spec, name)
    }
