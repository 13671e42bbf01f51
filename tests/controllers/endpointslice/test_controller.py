"""The writes and Events of one sync of a Service."""

import pytest
from services import pod, service, terminating
from stepping import FAILURE, NAMESPACE_TERMINATING, Stepper

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import Node, NodeCondition, NodeStatus
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.endpointslice.reconciler import CONTROLLER, MANAGED_BY, SERVICE_NAME, new_slice
from kube.controllers.endpointslice.topology import compute_zone_shares
from tests.variants import vary

KEY, CREATE = "default/web", "create endpointslices"
EMPTY = vary(new_slice(service(), "IPv4", ()), metadata={"name": "web-1"})
AUTO = vary(service(), metadata={"annotations": {"service.kubernetes.io/topology-mode": "Auto"}})


def node(zone="a"):
    status = NodeStatus(conditions=(NodeCondition(type="Ready", status="True"),), allocatable={"cpu": "1"})
    return Node(metadata=ObjectMeta(name="node", labels={ZONE_LABEL: zone}), status=status)


async def sync(stepper):
    stepper.clock.advance(1)
    return await stepper.reconcile(KEY)


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([service(), EMPTY], ""),
        ([service(selector={})], ""),
        ([service(), terminating(EMPTY)], CREATE),
        ([service(ip_families=("IPv6",)), EMPTY], f"delete endpointslices/web-1, {CREATE}"),
        ([service(ip_families=("IPv4", "IPv6")), EMPTY, node(), pod("a", "fd00::1")], CREATE),
        (
            [service(), EMPTY, vary(EMPTY, metadata={"name": "web-2"})],
            "update endpointslices/web-1, delete endpointslices/web-2",
        ),
        ([service(), EMPTY, node(), pod("a", phase="Succeeded")], ""),
        ([service(), EMPTY, pod("a")], "requeue 1"),
        ([service(publish_not_ready_addresses=True), EMPTY, pod("a")], "update endpointslices/web-1"),
    ],
)
async def test_each_family_has_a_slice_with_its_live_pods_on_known_nodes(cached, actions):
    assert await sync(Stepper("endpointslice", *cached)) == actions


@pytest.mark.parametrize(
    ("error", "actions"),
    [(NAMESPACE_TERMINATING, CREATE), (FAILURE, f"{CREATE}, FailedToUpdateEndpointSlices, retry")],
)
async def test_a_failed_write_is_retried_unless_the_namespace_is_terminating(error, actions):
    assert await sync(Stepper("endpointslice", service(), responses={CREATE: error})) == actions


@pytest.mark.parametrize("labels", [{MANAGED_BY: CONTROLLER}, {SERVICE_NAME: "web", MANAGED_BY: "other"}])
def test_foreign_slices_are_ignored(labels):
    assert Stepper("endpointslice", service()).put(vary(EMPTY, metadata={"labels": labels})) == []


async def test_an_endpoint_follows_its_pod_and_its_node():
    stepper = Stepper("endpointslice", service(), node())
    for changed, expected in (
        (pod("a"), (True, "a")),
        (node("b"), (True, "b")),
        (pod("a", ready=False), (False, "b")),
    ):
        stepper.put(changed)
        await sync(stepper)
        assert [(each.conditions.ready, each.zone) for each in stepper.written.endpoints] == [expected]


async def test_the_lack_of_hints_is_reported_once():
    stepper = Stepper("endpointslice", AUTO, EMPTY, node())
    assert await sync(stepper) == "TopologyAwareHintsDisabled"
    assert stepper.put(vary(node(), spec={"unschedulable": True})) == []
    assert stepper.put(node("b")) == [KEY]
    assert await sync(stepper) == ""
    stepper.put(service())
    assert await sync(stepper) == ""


async def test_the_consistency_check_reports_only_state_that_is_stale():
    stepper = Stepper("endpointslice", service(), node(), pod("a"))
    stepper.lister(EndpointSlice).advance_version("1")  # the watch is faster than the write's response
    await sync(stepper)
    stepper.put(service(selector={}))
    assert list(stepper.controller.differences()) == []
    stepper.remove(service())
    assert list(stepper.controller.differences()) == [f"{KEY} was deleted but is still tracked"]


async def test_a_pod_needs_all_labels_of_the_selector():
    pods = [pod(key, labels={key: "1"}) for key in "ab"]
    assert (
        await sync(Stepper("endpointslice", service(selector={"a": "1", "b": "1"}), EMPTY, node(), *pods))
        == ""
    )


async def test_the_slice_of_an_earlier_service_is_replaced_rather_than_filled():
    earlier = vary(EMPTY, metadata={"owner_references": ()})
    assert (
        await sync(Stepper("endpointslice", service(), earlier)) == f"{CREATE}, delete endpointslices/web-1"
    )


@pytest.mark.parametrize(
    ("other", "shares"),
    [
        (None, {"a": 1}),
        (vary(node("b"), status={"conditions": ()}), {"a": 1}),
        (node(""), {}),
        (vary(node("b"), status={"allocatable": {}}), {}),
    ],
)
def test_zones_have_shares_only_if_each_ready_node_has_a_zone_and_cpu(other, shares):
    assert compute_zone_shares([node(), other]) == shares
