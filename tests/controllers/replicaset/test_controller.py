"""A ReplicaSet creates pods at once, unless it is being deleted or its pods are rejected."""

import pytest
from objects import meta, selector, template
from services import pod, terminating
from stepping import FAILURE, Stepper, in_shop

from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetSpec
from kube.apimachinery.meta.accessor import owner_reference
from kube.controllers.replicaset import controller
from tests.variants import vary

KEY, STATUS = "default/web", "update replicasets/web/status"
SET = ReplicaSet(
    metadata=meta(uid="1"), spec=ReplicaSetSpec(replicas=1, selector=selector(), template=template())
)
CREATED = "create pods, SuccessfulCreate"


def replica(name, **more):
    metadata = {"owner_references": (owner_reference(SET),), "creation_timestamp": "2023-11-14T22:13:20Z"}
    return vary(pod(name, **more), metadata=metadata)


async def test_a_terminating_set_creates_nothing():
    stepper = Stepper("replicaset", terminating(SET))
    assert await stepper.reconcile(KEY) == STATUS
    stepper.put(stepper.written)
    assert await stepper.reconcile(KEY) == ""


async def test_a_failed_creation_is_reported_and_retried():
    stepper = Stepper("replicaset", SET, responses={"create pods": FAILURE})
    assert await stepper.reconcile(KEY) == f"create pods, FailedCreate, {STATUS}, retry"


async def test_a_rejected_pod_delays_further_creations_but_no_deletion():
    rejected = replica("a", phase="Failed")
    stepper = Stepper("replicaset", SET, rejected)
    assert await stepper.reconcile(KEY, without=STATUS) == CREATED
    stepper.remove(rejected)
    assert await stepper.reconcile(KEY, without=STATUS) == "requeue 1"
    stepper.put(replica("b"))
    stepper.put(replica("c", ready=False))
    assert await stepper.reconcile(KEY, without=STATUS) == "delete pods/c, SuccessfulDelete"


async def test_a_large_set_pauses_between_reconciles():
    stepper = Stepper("replicaset", vary(SET, spec={"replicas": 50}), *map(replica, map(str, range(50))))
    await stepper.reconcile(KEY)
    assert await stepper.reconcile(KEY) == "requeue 0.001"


@pytest.mark.parametrize(("own", "actions"), [([], CREATED), ([replica("a")], "")])
async def test_a_copy_of_a_pod_in_another_namespace_is_no_replica(own, actions):
    stepper = Stepper("replicaset", SET, *own, *in_shop(replica("a")))
    assert await stepper.reconcile(KEY, without=STATUS) == actions


async def test_a_finished_orphan_is_not_adopted():
    assert (
        await Stepper("replicaset", SET, pod("a", phase="Succeeded")).reconcile(KEY, without=STATUS)
        == CREATED
    )


async def test_a_large_set_with_more_pods_to_create_does_not_pause(monkeypatch):
    monkeypatch.setattr(controller, "BURST", 1)
    stepper = Stepper("replicaset", vary(SET, spec={"replicas": 60}), *map(replica, map(str, range(50))))
    await stepper.reconcile(KEY)
    assert (await stepper.reconcile(KEY)).startswith("create pods")


async def test_a_pod_beside_those_of_a_sibling_set_is_deleted_first():
    parent = (vary(owner_reference(SET), kind="Deployment", uid="parent"),)
    own, sibling = (
        vary(SET, metadata={"name": name, "uid": uid, "owner_references": parent})
        for name, uid in (("web", "1"), ("new", "2"))
    )
    for crowded in "ab":
        pods = [vary(replica(name), spec={"node_name": name}) for name in "ab"]
        other = vary(
            pod("c"), metadata={"owner_references": (owner_reference(sibling),)}, spec={"node_name": crowded}
        )
        stepper = Stepper("replicaset", *in_shop(own, sibling, *pods, other))
        assert (await stepper.reconcile("shop/web")).startswith(f"delete pods/{crowded}")
