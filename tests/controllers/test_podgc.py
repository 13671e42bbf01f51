"""Pods are force-deleted only if no kubelet will delete them."""

import pytest
from services import pod, terminating
from stepping import FAILURE, NOT_FOUND, Stepper, in_shop

from kube.api.helpers.taints import OUT_OF_SERVICE
from kube.api.types.core_v1 import Node, NodeCondition, Taint
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.logs import list_problems
from tests.variants import vary

POD = pod("web")
UNSCHEDULED = vary(POD, spec={"node_name": ""})
NODE = Node(metadata=ObjectMeta(name="node"))
SHUT_DOWN = vary(NODE, spec={"taints": (Taint(key=OUT_OF_SERVICE, effect="NoExecute"),)})
READY = {"conditions": (NodeCondition(type="Ready", status="True"),)}
DELETED = "patch pods/web/status, delete pods/web"


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([POD, SHUT_DOWN], ""),
        ([terminating(POD), NODE], ""),
        ([terminating(POD), vary(SHUT_DOWN, status=READY)], ""),
        ([terminating(POD), SHUT_DOWN], DELETED),
        ([terminating(pod("web", phase="Succeeded")), SHUT_DOWN], "delete pods/web"),
        ([UNSCHEDULED], ""),
        ([terminating(UNSCHEDULED)], DELETED),
    ],
)
async def test_a_terminating_pod_goes_if_it_has_no_node_in_service(cached, actions, caplog):
    stepper = Stepper("podgc", *cached)
    assert await stepper.reconcile("gc", without="requeue") == actions
    assert stepper.written is None or stepper.written["status"] == {"phase": "Failed"}
    assert not list_problems(caplog.records)


@pytest.mark.parametrize(
    ("cached", "responses", "actions"),
    [
        ([], {}, f"get nodes/node, {DELETED}"),
        ([NODE], {}, ""),
        ([], {"get nodes/node": NODE}, "get nodes/node"),
        ([], {"get nodes/node": FAILURE}, "get nodes/node, retry"),
        ([], {"patch pods/web/status": NOT_FOUND}, "get nodes/node, patch pods/web/status"),
    ],
)
async def test_a_pod_goes_after_the_quarantine_if_the_server_lacks_its_node(cached, responses, actions):
    stepper = Stepper("podgc", POD, *cached, responses=responses)
    assert await stepper.reconcile("gc") == "requeue 20"
    stepper.clock.advance(40)
    assert await stepper.reconcile("gc", without="requeue") == actions


def test_only_the_first_pod_starts_a_pass():
    stepper = Stepper("podgc")
    assert [stepper.put(pod(name)) for name in "ab"] == [["gc"], []]


async def test_a_pod_is_deleted_at_once_in_its_namespace_and_only_as_it_was_seen():
    stepper = Stepper("podgc", *in_shop(terminating(UNSCHEDULED)))
    await stepper.reconcile("gc")
    assert (stepper.namespaces, stepper.deleted_uids) == ({"shop"}, ["uid-web"])
    assert stepper.requests[-1].options.delete.grace_period_seconds == 0
    assert b'force_delete_pods_total{namespace="shop"' in stepper.metrics.render()
