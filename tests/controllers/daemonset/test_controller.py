"""One reconcile of a DaemonSet deletes no more pods and revisions than it must."""

import pytest
from services import pod, terminating
from stepping import FAILURE, Stepper, in_shop

from kube.apimachinery.errors import already_exists
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import LabelSelector
from kube.controllers.daemonset import controller
from kube.controllers.daemonset.plan import (
    DaemonSetPlan,
    DaemonSetSnapshot,
    plan_rolling_update,
)
from kube.controllers.framework.history import (
    HASH_LABEL,
    build_template_restore_patch,
    find_revisions_to_delete,
    new_revision,
)
from tests.controllers.daemonset.test_core import GPU, NOW, OUT, daemon_set, node
from tests.variants import vary

KEY, SET = "default/web", daemon_set()
REVISION = new_revision(SET, build_template_restore_patch(SET), 9)
NEW = REVISION.metadata.labels[HASH_LABEL]
STATUS = "update daemonsets/web/status"


def daemon(name, revision=NEW, on="n1", **more):
    made = pod(name, labels={"app": "web", HASH_LABEL: revision}, since="2023-01-01T00:00:00Z", **more)
    return vary(made, metadata={"owner_references": (owner_reference(SET),)}, spec={"node_name": on})


def start(*cached, responses=None):
    return Stepper("daemonset", SET, REVISION, node(), *cached, responses=responses)


@pytest.mark.parametrize(("cached", "actions"), [
    ([terminating(SET)], ""),
    ([vary(SET, spec={"selector": LabelSelector()})], "SelectingAll"),
    ([daemon("a", phase="Succeeded")], "SucceededDaemonPod, delete pods/a"),
    ([terminating(daemon("a")), daemon("b")], ""),
    ([terminating(daemon("a", "old"))], ""),
    ([daemon("a", "old"), daemon("b")], "delete pods/b"),
    ([daemon("a", "old"), node("n2", GPU)], "delete pods/a"),
    ([daemon("a", "old", ready=False), node("n2")], "create pods"),
    ([daemon("a", "old"), node("n2", OUT), daemon("b", on="n2")], "delete pods/b"),
    ([daemon_set(surge=1), node("n1", GPU)], ""),
    ([daemon_set(surge=1), daemon("a"), daemon("b")], "delete pods/b"),
    ([daemon_set(surge=1), daemon("a", "old"), daemon("b", "old")], "delete pods/b"),
    ([daemon("a"), vary(REVISION, revision=1, metadata={"name": "twin", "labels": {"app": "web"}})], "delete controllerrevisions/twin"),
])  # fmt: skip
async def test_each_node_gets_its_one_pod_before_any_is_updated(cached, actions):
    assert await start(*cached).reconcile(KEY, without=(STATUS, "Successful")) == actions


@pytest.mark.parametrize(
    ("surge", "revisions"), [(0, (NEW, NEW)), (0, ("old", "old")), (0, (NEW, "old")), (1, (NEW, NEW))]
)
def test_a_node_with_two_pods_uses_up_the_budget_of_an_update(surge, revisions):
    pods = {"n1": [daemon("a", each) for each in revisions], "n2": [daemon("b", "old", "n2")]}
    view = DaemonSetSnapshot(daemon_set(surge), {name: node(name) for name in pods}, pods, NEW, NOW)
    assert plan_rolling_update(view) == DaemonSetPlan()


async def test_a_settled_set_is_neither_written_nor_requeued():
    stepper = start(vary(SET, spec={"min_ready_seconds": 5}), daemon("a"))
    assert await stepper.reconcile(KEY) == STATUS
    stepper.put(stepper.written)
    assert await stepper.reconcile(KEY) == ""


async def test_a_second_failed_pod_is_deleted_only_after_a_pause():
    stepper = start(daemon("a", phase="Failed", ready=False))
    assert "delete pods/a" in await stepper.reconcile(KEY)
    assert await stepper.reconcile(KEY) == f"{STATUS}, requeue 1"


async def test_a_failed_creation_is_retried_after_the_status_is_written():
    assert (
        await start(responses={"create pods": FAILURE}).reconcile(KEY)
        == f"create pods, FailedCreate, {STATUS}, retry"
    )


async def test_a_set_with_many_nodes_pauses_between_reconciles():
    stepper = start(*(node(f"n{number}", OUT) for number in range(50)))
    await stepper.reconcile(KEY)
    assert await stepper.reconcile(KEY) == "requeue 0.001"


def test_only_a_change_of_a_nodes_eligibility_enqueues_the_set():
    stepper = start()
    assert stepper.put(node(zone="a")) == []
    assert stepper.put(node("n1", GPU)) == stepper.remove(node()) == [KEY]


@pytest.mark.parametrize(
    ("error", "found", "actions"),
    [
        (FAILURE, REVISION, "retry"),
        (already_exists("controllerrevisions", "web"), REVISION, STATUS),
        (
            already_exists("controllerrevisions", "web"),
            vary(REVISION, metadata={"owner_references": ()}),
            f"{STATUS}, retry",
        ),
        (already_exists("controllerrevisions", "web"), new_revision(SET, b"{}", 1), f"{STATUS}, retry"),
    ],
)
async def test_an_existing_revision_is_used_only_with_the_same_owner_and_template(error, found, actions):
    responses = {
        "create controllerrevisions": error,
        f"get controllerrevisions/{REVISION.metadata.name}": found,
    }
    assert (
        await Stepper("daemonset", SET, responses=responses).reconcile(KEY, without=("create", "get"))
        == actions
    )


def test_no_revision_is_deleted_below_the_limit():
    assert find_revisions_to_delete(vary(SET, spec={"revision_history_limit": 3}), [REVISION] * 2, ()) == []


async def test_a_set_without_a_template_generation_gives_its_pods_no_such_label():
    stepper = start(vary(SET, metadata={"annotations": {}}), responses={STATUS: SET})
    await stepper.reconcile(KEY)
    assert stepper.written.metadata.labels == {"app": "web", HASH_LABEL: NEW}


async def test_a_relabelled_pod_is_released_once():
    stepper = start(daemon("a"), vary(daemon("b"), metadata={"labels": {}}))
    assert await stepper.reconcile(KEY, without=STATUS) == "patch pods/b"


async def test_the_pods_of_a_duplicate_revision_are_relabelled_in_their_namespace():
    twin = vary(REVISION, revision=1, metadata={"name": "twin", "labels": {"app": "web", HASH_LABEL: "twin"}})
    stepper = Stepper(
        "daemonset", *in_shop(SET, REVISION, twin, node(), daemon("a", "twin", phase="Succeeded"))
    )
    assert (await stepper.reconcile("shop/web")).startswith("patch pods/a, delete controllerrevisions/twin")
    assert stepper.namespaces == {"shop"}
    assert "daemon pod shop/a on node n1" in stepper.events[0][1]


async def test_a_set_with_more_pods_to_create_does_not_pause(monkeypatch):
    monkeypatch.setattr(controller, "BURST", 1)
    stepper = start(*(node(f"n{number}") for number in range(50)))
    await stepper.reconcile(KEY)
    assert (await stepper.reconcile(KEY)).startswith("create pods")


async def test_a_revision_has_the_annotations_of_its_set_and_a_taken_name_counts_as_a_collision():
    annotated = vary(SET, metadata={"annotations": {"kubernetes.io/change-cause": "why"}})
    taken = vary(REVISION, metadata={"owner_references": (), "labels": {}})
    responses = {"create controllerrevisions": already_exists("controllerrevisions", "web")}
    stepper = Stepper("daemonset", REVISION, *in_shop(annotated, taken), responses=responses)
    await stepper.reconcile("shop/web")
    assert stepper.requests[0].body.metadata.annotations == annotated.metadata.annotations
    assert (stepper.namespaces, stepper.written.status.collision_count) == ({"shop"}, 1)
