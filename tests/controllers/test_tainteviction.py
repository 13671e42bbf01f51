"""A pod is evicted when it no longer tolerates the NoExecute taints of its node."""

import pytest
from services import pod, terminating
from stepping import NOT_FOUND, Stepper, in_shop

from kube.api.types.core_v1 import Node, ObjectReference, Taint, Toleration
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.variants import vary

KEY = "default/web"
NODE = Node(metadata=ObjectMeta(name="node"))
TAINTED = vary(NODE, spec={"taints": (Taint(key="a", effect="NoExecute"),)})
EVICTED = "TaintManagerEviction, patch pods/web/status, delete pods/web"


def tolerating(seconds, key="a"):
    return pod("web", tolerations=(Toleration(key=key, operator="Exists", toleration_seconds=seconds),))


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([TAINTED, pod("web")], EVICTED),
        ([TAINTED, tolerating(None, "b")], EVICTED),
        ([TAINTED, tolerating(None)], ""),
        ([TAINTED, terminating(pod("web"))], ""),
        ([TAINTED], ""),
        ([vary(NODE, spec={"taints": (Taint(key="a", effect="NoSchedule"),)}), pod("web")], ""),
    ],
)
async def test_only_an_untolerated_taint_evicts_at_once(cached, actions):
    assert await Stepper("taint-eviction", *cached).reconcile(KEY) == actions


async def test_the_countdown_restarts_only_for_a_new_pod():
    stepper = Stepper("taint-eviction", TAINTED)
    for uid, actions in (
        ("1", "requeue 60"),
        ("1", "requeue 30"),
        ("2", "requeue 60"),
        ("2", "requeue 30"),
        ("2", EVICTED),
    ):
        stepper.put(vary(tolerating(60), metadata={"uid": uid}))
        assert await stepper.reconcile(KEY) == actions
        assert not list(stepper.controller.differences())
        stepper.clock.advance(30)


@pytest.mark.parametrize(
    ("change", "obj", "actions"),
    [
        (Stepper.put, NODE, "TaintManagerEviction"),
        (Stepper.remove, TAINTED, ""),
        (Stepper.remove, tolerating(60), ""),
    ],
)
async def test_the_countdown_ends_with_the_taint_the_node_or_the_pod(change, obj, actions):
    stepper = Stepper("taint-eviction", TAINTED, tolerating(60))
    await stepper.reconcile(KEY)
    assert change(stepper, obj) == [KEY]
    assert len(list(stepper.controller.differences())) == 1
    assert await stepper.reconcile(KEY) == actions
    assert not list(stepper.controller.differences())


def test_only_changes_of_taints_and_tolerations_enqueue_a_pod():
    stepper = Stepper("taint-eviction", NODE)
    assert stepper.put(pod("web")) == []
    assert stepper.put(TAINTED) == [KEY]
    assert stepper.put(vary(TAINTED, spec={"unschedulable": True})) == []
    assert stepper.put(pod("web", ready=False)) == []
    assert stepper.put(tolerating(60)) == [KEY]


async def test_a_pod_that_is_already_gone_is_not_deleted():
    stepper = Stepper("taint-eviction", TAINTED, pod("web"), responses={"patch pods/web/status": NOT_FOUND})
    assert "delete" not in await stepper.reconcile(KEY)


async def test_the_event_of_an_eviction_names_its_pod():
    stepper = Stepper("taint-eviction", TAINTED, *in_shop(vary(tolerating(0), metadata={"uid": "7"})))
    assert await stepper.reconcile("shop/web") == EVICTED
    assert stepper.events[0][0] == ObjectReference(
        api_version="v1", kind="Pod", namespace="shop", name="web", uid="7"
    )
