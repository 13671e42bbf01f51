"""Builds the allocation result of a claim whose devices have been chosen."""

from collections.abc import Iterator, Sequence
from random import Random
from uuid import UUID

from kube.api.helpers.node_affinity import NAME_FIELD
from kube.api.types.core_v1 import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kube.api.types.resource_v1 import (
    AllocationResult,
    DeviceAllocationConfiguration,
    DeviceAllocationResult,
    DeviceRequestAllocationResult,
    ResourceClaim,
)
from kube.scheduler.devices.choice import ChosenDevice
from kube.scheduler.devices.requests import ResolvedRequest


def build_allocation_result(
    claim: ResourceClaim,
    requests: Sequence[Sequence[ResolvedRequest]],
    devices: Sequence[ChosenDevice],
    node: str,
    rng: Random,
) -> AllocationResult:
    """Builds a ResourceClaim's AllocationResult. Each allocation of a shared device gets a random UUID as its
    share ID.
    """
    return AllocationResult(
        devices=DeviceAllocationResult(
            results=tuple(_build_device_result(each, rng) for each in devices),
            config=tuple(
                _iter_allocation_configs(claim, _list_requests_with_chosen_devices(requests, devices))
            ),
        ),
        node_selector=_node_selector_for_devices(devices, node),
    )


def _build_device_result(chosen: ChosenDevice, rng: Random) -> DeviceRequestAllocationResult:
    driver, pool, name = chosen.device.id
    device = chosen.device.device
    return DeviceRequestAllocationResult(
        request=chosen.request.name,
        driver=driver,
        pool=pool,
        device=name,
        admin_access=True if chosen.request.has_admin_access else None,
        tolerations=chosen.request.wanted.tolerations,
        binding_conditions=device.binding_conditions,
        binding_failure_conditions=device.binding_failure_conditions,
        share_id=str(UUID(int=rng.getrandbits(128), version=4)) if chosen.is_shared else None,
        consumed_capacity=chosen.capacity,
    )


def _list_requests_with_chosen_devices(
    requests: Sequence[Sequence[ResolvedRequest]], devices: Sequence[ChosenDevice]
) -> list[ResolvedRequest]:
    """Returns, for each device request, the alternative (such as a ``firstAvailable`` subrequest) that got
    the devices.
    """
    names = {chosen.request.name for chosen in devices}
    return [next((each for each in options if each.name in names), options[0]) for options in requests]


def _iter_allocation_configs(
    claim: ResourceClaim, requests: Sequence[ResolvedRequest]
) -> Iterator[DeviceAllocationConfiguration]:
    """Yields the device configurations of the requested DeviceClasses, and then those of the claim. If a
    configuration applies to all requests, its ``requests`` field is empty.
    """

    def omit_names_if_all_requests(names: tuple[str, ...]) -> tuple[str, ...]:
        return () if len(names) == len(requests) else names

    classes: dict[str, list[ResolvedRequest]] = {}
    for request in requests:
        classes.setdefault(request.device_class.metadata.name, []).append(request)
    for of_class in classes.values():
        names = omit_names_if_all_requests(tuple(request.name for request in of_class))
        for config in of_class[0].device_class.spec.config:
            yield DeviceAllocationConfiguration(source="FromClass", requests=names, opaque=config.opaque)
    for given in claim.spec.devices.config:
        names = given.requests
        if not names or any(request.name in names or request.parent in names for request in requests):
            yield DeviceAllocationConfiguration(
                source="FromClaim", requests=omit_names_if_all_requests(names), opaque=given.opaque
            )


def _node_selector_for_devices(devices: Sequence[ChosenDevice], node: str) -> NodeSelector | None:
    """Returns a selector for the nodes that can use all the devices, or None if every node can."""
    fields: list[NodeSelectorRequirement] = []
    expressions: list[NodeSelectorRequirement] = []
    for chosen in devices:
        device, spec = chosen.device.device, chosen.device.slice.spec
        where = device if spec.per_device_node_selection else spec
        if where.node_name is not None or device.binds_to_node:
            only = NodeSelectorRequirement(key=NAME_FIELD, operator="In", values=(node,))
            return NodeSelector(node_selector_terms=(NodeSelectorTerm(match_fields=(only,)),))
        if where.node_selector is None:
            continue
        for term in where.node_selector.node_selector_terms:
            fields += (each for each in term.match_fields if each not in fields)
            expressions += (each for each in term.match_expressions if each not in expressions)
    if not fields and not expressions:
        return None
    term = NodeSelectorTerm(match_fields=tuple(fields), match_expressions=tuple(expressions))
    return NodeSelector(node_selector_terms=(term,))
