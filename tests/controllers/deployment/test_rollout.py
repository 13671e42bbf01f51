"""Rollouts as arithmetic: a model cluster in which pods become available, and fail, at random."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from objects import meta, selector, template

from kube.api.types.apps_v1 import (
    Deployment,
    DeploymentSpec,
    DeploymentStrategy,
    ReplicaSet,
    ReplicaSetSpec,
    ReplicaSetStatus,
    RollingUpdateDeployment,
)
from kube.api.types.core_v1 import Pod, PodStatus
from kube.controllers.deployment.arithmetic import (
    DESIRED_REPLICAS,
    MAX_REPLICAS,
    max_surge,
    max_unavailable,
    resolve_surge_and_unavailable,
    sum_spec_replicas,
)
from kube.controllers.deployment.revisions import with_replicas
from kube.controllers.deployment.rollout import (
    ReplicaSetScaleAction,
    are_old_pods_running,
    is_new_replica_set_complete,
    is_scaling_event,
    plan_new_replica_set_scaling,
    plan_old_replica_set_scale_down,
    plan_scaling,
    plan_scaling_old_sets_to_zero,
)


def deployment(replicas=10, surge="25%", unavailable="25%", kind="RollingUpdate"):
    rolling = RollingUpdateDeployment(max_surge=surge, max_unavailable=unavailable)
    strategy = DeploymentStrategy(type=kind, rolling_update=rolling if kind == "RollingUpdate" else None)
    return Deployment(
        metadata=meta(),
        spec=DeploymentSpec(replicas=replicas, selector=selector(), template=template(), strategy=strategy),
    )


def replica_set(name, replicas, available=None, *, age=0, desired=None, most=None):
    annotations = {}
    if desired is not None:
        annotations[DESIRED_REPLICAS] = str(desired)
    if most is not None:
        annotations[MAX_REPLICAS] = str(most)
    there = replicas if available is None else available
    return ReplicaSet(
        metadata=meta(
            name, uid=name, creation_timestamp=f"2026-01-01T00:00:{30 - age:02}Z", annotations=annotations
        ),
        spec=ReplicaSetSpec(replicas=replicas),
        status=ReplicaSetStatus(replicas=replicas, available_replicas=there),
    )


@pytest.mark.parametrize(
    ("replicas", "surge", "unavailable", "wanted"),
    [
        pytest.param(10, "25%", "25%", (3, 2), id="percent-rounds-up-and-down"),
        pytest.param(10, 0, 0, (0, 1), id="never-both-0"),
        pytest.param(1, 0, "25%", (0, 1), id="rounded-to-0"),
        pytest.param(0, "25%", "25%", (0, 1), id="nothing"),
        pytest.param(4, 2, 1, (2, 1), id="numbers"),
        pytest.param(3, None, None, (1, 0), id="defaults"),
    ],
)
def test_max_surge_and_max_unavailable_are_resolved(replicas, surge, unavailable, wanted):
    assert resolve_surge_and_unavailable(deployment(replicas, surge, unavailable)) == wanted


def test_recreate_has_no_surge():
    recreate = deployment(kind="Recreate")
    assert (max_surge(recreate), max_unavailable(recreate)) == (0, 0)


def test_never_more_unavailable_than_there_are():
    assert max_unavailable(deployment(2, 0, 5)) == 2


SIZED = {"desired": 10, "most": 13}


@pytest.mark.parametrize(
    ("replicas", "new", "old", "wanted"),
    [
        pytest.param(5, replica_set("n", 3), [], {"n": 5}, id="only-one"),
        pytest.param(3, replica_set("n", 3), [], {"n": 3}, id="right"),
        pytest.param(5, None, [replica_set("o", 3)], {"o": 5}, id="no-new"),
        pytest.param(
            5, None, [replica_set("o1", 0, age=2), replica_set("o2", 0, age=1)], {"o2": 5}, id="latest"
        ),
        pytest.param(
            15,
            replica_set("n", 5, **SIZED),
            [replica_set("o", 8, age=1, **SIZED)],
            {"o": 12, "n": 7},
            id="grows-in-proportion",
        ),
        pytest.param(
            5,
            replica_set("n", 5, **SIZED),
            [replica_set("o", 8, age=1, **SIZED)],
            {"o": 4, "n": 3},
            id="shrinks-in-proportion",
        ),
        pytest.param(
            0,
            replica_set("n", 5, **SIZED),
            [replica_set("o", 8, age=1, **SIZED)],
            {"o": 0, "n": 0},
            id="to-nothing",
        ),
        pytest.param(
            10,
            replica_set("n", 10, desired=10),
            [replica_set("o", 2, age=1)],
            {"o": 0},
            id="new-is-saturated",
        ),
    ],
)
def test_replica_sets_are_scaled_with_their_deployment(replicas, new, old, wanted):
    assert {each.name: each.replicas for each in plan_scaling(deployment(replicas), new, old)} == wanted


@given(
    st.integers(0, 60),
    st.lists(st.tuples(st.integers(1, 40), st.integers(0, 40)), min_size=2, max_size=6),
)
def test_proportional_scaling_distributes_all_replicas(replicas, sizes):
    before = sum(size for size, _ in sizes)
    sets = [
        replica_set(f"s{i}", size, min(size, ready), age=i, desired=before, most=before)
        for i, (size, ready) in enumerate(sizes)
    ]
    wanted = deployment(replicas, surge="25%", unavailable=1)
    if is_new_replica_set_complete(wanted, sets[0]):
        return
    result = {each.name: each.replicas for each in plan_scaling(wanted, sets[0], sets[1:])}
    allowed = replicas + max_surge(wanted) if replicas else 0
    assert sum(result.values()) >= allowed
    assert (
        sum(result.values()) == allowed or min(result.values()) == 0
    )  # the first set cannot give more than it has
    assert min(result.values()) >= 0


@pytest.mark.parametrize("kind", ["RollingUpdate", "Recreate"])
@pytest.mark.parametrize(
    "sets",
    [
        pytest.param({"n": 0, "o": 3}, id="the-old-one-has-the-size-already"),
        pytest.param({"n": 3, "o": 0}, id="the-new-one-has-the-size-already"),
        pytest.param({"n": 1, "o": 2}, id="two"),
    ],
)
def test_a_scaling_event_ends_once_it_is_handled(kind, sets):
    """Otherwise the rollout would never go on."""
    wanted = deployment(3, kind=kind)
    found = {name: replica_set(name, size, desired=4, most=5) for name, size in sets.items()}
    assert is_scaling_event(wanted, found.values())
    apply(wanted, found, plan_scaling(wanted, found["n"], [found["o"]]))
    assert not is_scaling_event(wanted, found.values())


@pytest.mark.parametrize(
    ("sets", "answer"),
    [
        pytest.param([replica_set("a", 3, desired=10)], False, id="as-before"),
        pytest.param([replica_set("a", 3, desired=5)], True, id="other-size"),
        pytest.param([replica_set("a", 0, desired=5)], False, id="no-replicas"),
        pytest.param([replica_set("a", 3)], False, id="never-written"),
    ],
)
def test_is_scaling_event(sets, answer):
    assert is_scaling_event(deployment(10), sets) is answer


@pytest.mark.parametrize(
    ("new", "old", "wanted"),
    [
        pytest.param(replica_set("n", 3), [replica_set("o", 10)], [], id="all-that-may-be-there"),
        pytest.param(
            replica_set("n", 0), [replica_set("o", 10)], [ReplicaSetScaleAction("n", 3)], id="by-the-surge"
        ),
        pytest.param(replica_set("n", 12), [], [ReplicaSetScaleAction("n", 10)], id="too-many"),
        pytest.param(replica_set("n", 10), [replica_set("o", 3)], [], id="right"),
    ],
)
def test_the_new_replica_set_scales_up_within_max_surge(new, old, wanted):
    assert plan_new_replica_set_scaling(deployment(10), new, old) == wanted


@pytest.mark.parametrize(
    ("new", "old", "wanted"),
    [
        pytest.param(
            replica_set("n", 3, 0),
            [replica_set("o", 10)],
            [ReplicaSetScaleAction("o", 8)],
            id="as-many-as-may-miss",
        ),
        pytest.param(replica_set("n", 3, 0), [replica_set("o", 8)], [], id="none-left-to-miss"),
        pytest.param(
            replica_set("n", 3, 0),
            [replica_set("old", 2, 0, age=2), replica_set("o", 8, age=1)],
            [ReplicaSetScaleAction("old", 0)],
            id="the-sick-first",
        ),
        pytest.param(
            replica_set("n", 3, 3),
            [replica_set("o", 10, 9)],
            [ReplicaSetScaleAction("o", 9), ReplicaSetScaleAction("o", 5)],
            id="both-steps",
        ),
        pytest.param(
            replica_set("n", 1, 4),
            [replica_set("o", 9)],
            [ReplicaSetScaleAction("o", 7)],
            id="not-counting-those-that-go",
        ),
    ],
)
def test_old_replica_sets_scale_down_within_max_unavailable(new, old, wanted):
    assert plan_old_replica_set_scale_down(deployment(10), new, old) == wanted


def apply(wanted, sets, steps):
    for step in steps:
        sets[step.name] = with_replicas(sets[step.name], step.replicas, wanted)
    return bool(steps)


def with_available(each, count):
    return replace(
        each,
        status=replace(
            each.status, replicas=each.spec.replicas, available_replicas=min(count, each.spec.replicas)
        ),
    )


@given(st.data())
def test_a_rolling_update_respects_its_limits_and_finishes(data):
    replicas = data.draw(st.integers(1, 20))
    surge = data.draw(st.integers(0, 5))
    unavailable = data.draw(st.integers(0 if surge else 1, 5))
    wanted = deployment(replicas, surge, unavailable)
    sets = {"o": replica_set("o", replicas, age=1), "n": replica_set("n", 0)}
    floor = replicas - max_unavailable(wanted)
    for _ in range(20 * replicas + 50):
        if not apply(wanted, sets, plan_new_replica_set_scaling(wanted, sets["n"], [sets["o"]])):
            apply(wanted, sets, plan_old_replica_set_scale_down(wanted, sets["n"], [sets["o"]]))
        assert sum_spec_replicas(sets.values()) <= replicas + max_surge(wanted)
        sets = {name: with_available(each, each.status.available_replicas) for name, each in sets.items()}
        assert sum(each.status.available_replicas for each in sets.values()) >= floor
        if sets["n"].status.available_replicas == replicas and not sets["o"].spec.replicas:
            break
        more = data.draw(st.integers(0, 3))
        sets["n"] = with_available(sets["n"], sets["n"].status.available_replicas + more)
    else:
        for _ in range(4 * replicas + 10):
            if not apply(wanted, sets, plan_new_replica_set_scaling(wanted, sets["n"], [sets["o"]])):
                apply(wanted, sets, plan_old_replica_set_scale_down(wanted, sets["n"], [sets["o"]]))
            sets = {name: with_available(each, each.spec.replicas) for name, each in sets.items()}
    assert (sets["n"].spec.replicas, sets["o"].spec.replicas) == (replicas, 0)


def test_recreate_scales_down_all_active_replica_sets():
    assert plan_scaling_old_sets_to_zero([replica_set("a", 2), replica_set("b", 0)]) == [
        ReplicaSetScaleAction("a", 0)
    ]


@pytest.mark.parametrize(
    ("old", "phases", "running"),
    [
        pytest.param([replica_set("a", 0)], [], False, id="none"),
        pytest.param([replica_set("a", 1)], [], True, id="counted-in-a-status"),
        pytest.param([replica_set("a", 0)], ["Succeeded", "Failed"], False, id="ended"),
        pytest.param([replica_set("a", 0)], ["Unknown"], True, id="nobody-knows"),
        pytest.param([replica_set("a", 0)], ["Running"], True, id="running"),
    ],
)
def test_running_old_pods_are_detected(old, phases, running):
    pods = [Pod(metadata=meta(phase.lower()), status=PodStatus(phase=phase)) for phase in phases]
    assert are_old_pods_running(old, pods) is running


def test_the_older_of_two_equal_sets_shrinks_first():
    steps = plan_scaling(deployment(3, 0), replica_set("new", 2), [replica_set("old", 2, age=1)])
    assert {each.name: each.replicas for each in steps} == {"old": 1, "new": 2}
