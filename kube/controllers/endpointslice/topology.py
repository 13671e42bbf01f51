"""Topology Aware Routing: gives each zone a share of a Service's endpoints, in proportion to the zone's CPU.

Source of the semantics: staging/src/k8s.io/endpointslice/topologycache and KEP-2433.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from math import ceil
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.nodes import ZONE_LABEL, is_control_plane_node, is_node_ready
from kube.api.types.core_v1 import Node, Service
from kube.api.types.discovery_v1 import Endpoint, EndpointHints, ForZone
from kube.apimachinery.quantity import Quantity, parse_quantity

HINTS_ENABLED: Final = "Topology Aware Hints has been enabled"
HINTS_DISABLED: Final = "Topology Aware Hints has been disabled"
_MAX_OVERLOAD: Final = 0.2
"""An endpoint may get this much more than an even share of the traffic."""


def is_topology_mode_auto(service: Service) -> bool:
    annotations = service.metadata.annotations
    mode = annotations.get("service.kubernetes.io/topology-mode")
    return annotations.get("service.kubernetes.io/topology-aware-hints", mode) in ("Auto", "auto")


def get_zone_and_cpu(node: Node | None) -> tuple[str, int] | None:
    """Returns None for a node that is not expected to send traffic."""
    if node is None or is_control_plane_node(node.metadata.labels) or not is_node_ready(node):
        return None
    cpu = parse_quantity(node.status.allocatable.get("cpu", Quantity("0")))
    return node.metadata.labels.get(ZONE_LABEL, ""), cpu


def compute_zone_shares(nodes: Iterable[Node]) -> dict[str, float]:
    """Returns each zone's share of the allocatable CPU. It is empty if a node lacks a zone or CPU."""
    totals = Counter[str]()
    for zone, cpu in filter(None, map(get_zone_and_cpu, nodes)):
        if not zone or not cpu:
            return {}
        totals[zone] += cpu
    return {zone: totals[zone] / totals.total() for zone in sorted(totals)}


def assign_zone_hints(
    endpoints: Sequence[Endpoint], shares: Mapping[str, float]
) -> tuple[list[Endpoint], str]:
    """Returns the endpoints in the same order with new hints, and ``HINTS_ENABLED`` or the reason why they have none."""
    ready = [each for each in endpoints if each.conditions.ready]
    minimums = {zone: ceil(share * len(ready) * (1 / (1 + _MAX_OVERLOAD))) for zone, share in shares.items()}
    counts = f"({len(ready)} endpoints, {len(shares)} zones)"
    if len(shares) < 2:
        message = "Insufficient Node information: allocatable CPU or zone not specified on one or more nodes"
    elif len(ready) < len(shares):
        message = f"Insufficient number of endpoints {counts}"
    elif sum(minimums.values()) > len(ready):
        message = f"Unable to allocate minimum required endpoints to each zone without exceeding overload threshold {counts}"
    elif not all(each.zone for each in ready):
        message = "One or more endpoints do not have a zone specified"
    else:
        message = HINTS_ENABLED
    hints = dict[int, EndpointHints]()
    if message == HINTS_ENABLED:
        targets = {zone: max(share * len(ready), minimums[zone]) for zone, share in shares.items()}
        for zone, members in _distribute_endpoints(ready, targets).items():
            hints |= {id(each): EndpointHints(for_zones=(ForZone(name=zone),)) for each in members}
    return [replace(each, hints=hints.get(id(each))) for each in endpoints], message


def _distribute_endpoints(
    ready: Iterable[Endpoint], targets: Mapping[str, float]
) -> dict[str, list[Endpoint]]:
    """Groups the endpoints by the zone that they serve. That is their own, unless another zone needs them more."""
    served: dict[str, list[Endpoint]] = {zone: [] for zone in targets}
    # Sorting makes every sync move the same endpoints.
    for each in sorted(ready, key=lambda each: each.addresses):
        served.setdefault(each.zone or "", []).append(each)
    while True:
        surplus = {zone: len(served[zone]) - target for zone, target in targets.items()}
        giver, taker = max(surplus, key=surplus.__getitem__), min(surplus, key=surplus.__getitem__)
        smaller, larger = sorted((surplus[giver], -surplus[taker]))
        if smaller < 0.5 or larger < 1:
            return served
        served[taker].append(served[giver].pop())
