"""One reconcile of a Deployment takes one step, and deletes history only when nothing is in motion."""

import pytest
from objects import template
from services import pod, terminating
from stepping import FAILURE, NAMESPACE_TERMINATING, Stepper, in_shop

from kube.api.types.apps_v1 import DeploymentStatus, DeploymentStrategy
from kube.apimachinery.errors import already_exists
from kube.apimachinery.meta.accessor import owner_reference
from kube.controllers.deployment.revisions import build_replica_set
from tests.controllers.deployment.test_rollout import deployment
from tests.variants import vary

KEY, STATUS = "default/web", "update deployments/web/status"
ROLLING = vary(deployment(2, 1, 1), metadata={"uid": "1"}, spec={"revision_history_limit": 0})
RECREATE = vary(ROLLING, spec={"strategy": DeploymentStrategy(type="Recreate")})
COMPLETE = DeploymentStatus(replicas=2, updated_replicas=2, available_replicas=2)
WANTED = build_replica_set(ROLLING, 2, 2)
EXISTS = already_exists("replicasets", "web")


def new(size):
    return vary(
        WANTED,
        metadata={"name": "new", "uid": "new"},
        spec={"replicas": size},
        status={"replicas": size, "available_replicas": size},
    )


def old(size, name="old"):
    return vary(
        new(size), metadata={"name": name, "uid": name, "annotations": {}}, spec={"template": template(name)}
    )


def scaled(name):
    return f"update replicasets/{name}, ScalingReplicaSet"


@pytest.mark.parametrize(("cached", "actions"), [
    ([terminating(ROLLING), old(2)], ""),
    ([ROLLING, old(3)], f"create replicasets, {scaled('old')}"),
    ([ROLLING, old(2), new(0)], scaled("new")),
    ([ROLLING, old(0), new(2)], ""),
    ([vary(ROLLING, status=COMPLETE), old(0), new(2)], "delete replicasets/old"),
    ([vary(ROLLING, status=COMPLETE), old(0), new(1)], scaled("new")),
    ([vary(ROLLING, spec={"replicas": 3}), old(0), new(3)], "update replicasets/new"),
    ([vary(ROLLING, spec={"paused": True})], ""),
    ([vary(ROLLING, spec={"paused": True}), old(0), new(0)], f"{scaled('new')}, delete replicasets/old"),
    ([vary(RECREATE, spec={"paused": True}), old(2, "a"), old(2, "b")], "update replicasets/a, update replicasets/b"),
    ([RECREATE, vary(old(2), status={"replicas": 0})], scaled("old")),
    ([RECREATE, new(2)], ""),
    ([vary(RECREATE, status=COMPLETE), old(0), vary(pod("a"), metadata={"owner_references": (owner_reference(old(0)),)})], ""),
])  # fmt: skip
async def test_only_the_next_step_is_taken(cached, actions):
    assert await Stepper("deployment", *cached).reconcile(KEY, without=STATUS) == actions


@pytest.mark.parametrize("spec", [{}, {"paused": True}, {"progress_deadline_seconds": 600}])
async def test_a_settled_deployment_is_not_written(spec):
    stepper = Stepper("deployment", vary(ROLLING, spec=spec), new(2))
    await stepper.reconcile(KEY)
    stepper.put(stepper.written)
    assert await stepper.reconcile(KEY) == ""


@pytest.mark.parametrize(
    ("error", "found", "actions"),
    [
        (FAILURE, None, "ReplicaSetCreateError, retry"),
        (NAMESPACE_TERMINATING, None, "retry"),
        (EXISTS, WANTED, f"{STATUS}, {STATUS}"),
        (EXISTS, vary(WANTED, metadata={"owner_references": ()}), f"{STATUS}, retry"),
        (EXISTS, vary(WANTED, spec={"template": template("other")}), f"{STATUS}, retry"),
    ],
)
async def test_an_existing_replica_set_is_used_only_with_the_same_owner_and_template(error, found, actions):
    responses = {"create replicasets": error, f"get replicasets/{WANTED.metadata.name}": found}
    assert (
        await Stepper("deployment", ROLLING, responses=responses).reconcile(KEY, without=("create", "get"))
        == actions
    )


@pytest.mark.parametrize(("deadline", "writes"), [(None, 1), (600, 2)])
async def test_a_new_replica_set_is_reported_as_progress_only_with_a_deadline(deadline, writes):
    cached = vary(
        ROLLING,
        metadata={"annotations": {"deployment.kubernetes.io/revision": "1"}},
        spec={"progress_deadline_seconds": deadline},
    )
    assert (await Stepper("deployment", cached).reconcile(KEY)).count(STATUS) == writes


@pytest.mark.parametrize("sets", [[], [new(2)]])
async def test_the_new_replica_set_gets_min_ready_seconds(sets):
    stepper = Stepper("deployment", vary(ROLLING, spec={"min_ready_seconds": 5}), *sets)
    await stepper.reconcile(KEY)
    assert stepper.requests[0].body.spec.min_ready_seconds == 5


async def test_a_deployment_that_is_being_deleted_still_counts_its_pods():
    stepper = Stepper("deployment", terminating(ROLLING), new(2))
    await stepper.reconcile(KEY)
    assert stepper.written.status.available_replicas == 2


@pytest.mark.parametrize(
    ("sets", "error", "reason", "revision"),
    [
        ([new(2)], None, "FoundNewReplicaSet", "2"),
        ([], None, "NewReplicaSetCreated", "1"),
        ([], FAILURE, "ReplicaSetCreateError", None),
    ],
)
async def test_the_first_status_says_what_became_of_the_new_replica_set(sets, error, reason, revision):
    cached = vary(ROLLING, spec={"progress_deadline_seconds": 600})
    stepper = Stepper("deployment", cached, *sets, responses={"create replicasets": error})
    await stepper.reconcile(KEY)
    first = next(each.body for each in stepper.requests if each.subresource == "status")
    assert [each.reason for each in first.status.conditions] == [reason]
    assert first.metadata.annotations.get("deployment.kubernetes.io/revision") == revision


async def test_a_name_that_is_taken_in_the_namespace_counts_as_a_collision():
    taken = vary(WANTED, metadata={"owner_references": (), "labels": {}})
    stepper = Stepper(
        "deployment", WANTED, *in_shop(ROLLING, taken), responses={"create replicasets": EXISTS}
    )
    assert await stepper.reconcile("shop/web", without=("create", "get")) == f"{STATUS}, retry"
    assert (stepper.namespaces, stepper.written.status.collision_count) == ({"shop"}, 1)
