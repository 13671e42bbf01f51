"""Topology Aware Routing."""

from collections import Counter

import pytest

from kube import Cluster
from kube.api.types.discovery_v1 import Endpoint, EndpointConditions
from kube.controllers.endpointslice.topology import HINTS_ENABLED, assign_zone_hints
from tests.variants import vary

EVEN = {"a": 1 / 3, "b": 1 / 3, "c": 1 / 3}
MANIFEST = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: web}]}}
---
apiVersion: v1
kind: Service
metadata: {name: web, annotations: {service.kubernetes.io/topology-mode: Auto}}
spec: {selector: {app: web}, ports: [{port: 80}]}
"""


def endpoints_in(zones):
    """Each letter is the zone of a ready endpoint, and a dash is one without a zone."""
    return [
        Endpoint(
            addresses=(f"10.0.0.{i}",),
            zone=zone.strip("-") or None,
            conditions=EndpointConditions(ready=True),
        )
        for i, zone in enumerate(zones)
    ]


@pytest.mark.parametrize(
    ("zones", "shares", "moves"),
    [
        ("abc", EVEN, {}),
        ("aaa", EVEN, {"ab": 1, "ac": 1}),
        ("aaaabc", EVEN, {"ab": 1, "ac": 1}),
        ("aaabbcc", EVEN, {}),
        ("a" * 12 + "b" * 8, {"a": 0.57, "b": 0.43}, {}),
        ("abcd" * 10, {"a": 0.22, "b": 0.26, "c": 0.26, "d": 0.26}, {}),
        ("aabb", {"a": 0.75, "b": 0.25}, {"ba": 1}),
    ],
)
def test_an_endpoint_serves_its_own_zone_unless_another_needs_it_more(zones, shares, moves):
    endpoints, message = assign_zone_hints(endpoints_in(zones), shares)
    pairs = [each.zone + each.hints.for_zones[0].name for each in endpoints]
    assert (Counter(pair for pair in pairs if pair[0] != pair[1]), message) == (moves, HINTS_ENABLED)


@pytest.mark.parametrize(
    ("zones", "shares", "reason"),
    [
        ("aa", {"a": 1.0}, "Insufficient Node information"),
        ("ab", EVEN, "Insufficient number of endpoints (2 endpoints, 3 zones)"),
        ("aabc", EVEN, "overload threshold (4 endpoints, 3 zones)"),
        ("ab-", EVEN, "do not have a zone"),
    ],
)
def test_no_endpoint_has_a_hint_if_the_traffic_cannot_be_balanced(zones, shares, reason):
    endpoints, message = assign_zone_hints(endpoints_in(zones), shares)
    assert reason in message
    assert [each.hints for each in endpoints] == [None] * len(zones)


async def test_hints_follow_the_annotation_and_the_nodes():
    async def read_hints():
        await cluster.settled()
        (found,) = await client.list("endpointslices", label_selector="kubernetes.io/service-name=web")
        return [each.hints and each.hints.for_zones[0].name == each.zone for each in found.endpoints]

    async with Cluster(nodes=3) as cluster:
        client = cluster.client
        nodes = await client.list("nodes")
        for zone, node in zip("abc", nodes, strict=True):
            await client.patch(node, {"metadata": {"labels": {"topology.kubernetes.io/zone": zone}}})
        await client.apply(MANIFEST)
        assert await read_hints() == [True] * 3
        for node in nodes[:2]:
            await client.patch(node, {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}})
        assert await read_hints() == [None] * 3
        await client.patch(
            nodes[0], {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": None}}}
        )
        await client.patch(
            nodes[1], {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": None}}}
        )
        assert await read_hints() == [True] * 3
        await client.patch("service", "web", {"metadata": {"annotations": None}})
        assert await read_hints() == [None] * 3
        messages = [each.message for each in await client.list("events")]
        assert "Topology Aware Hints has been disabled, addressType: IPv4" in messages


def test_an_endpoint_that_is_not_ready_serves_no_zone():
    *ready, last = endpoints_in("abca")
    endpoints, _ = assign_zone_hints([*ready, vary(last, conditions={"ready": False})], EVEN)
    assert [bool(each.hints) for each in endpoints] == [True, True, True, False]
