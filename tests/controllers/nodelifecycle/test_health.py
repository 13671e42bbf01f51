"""Heartbeats, taints and zones, without a cluster."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import Node, NodeCondition, NodeSpec, NodeStatus, Taint
from kube.apimachinery.errors import ApiError, conflict
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.nodelifecycle.health import (
    NodeHealth,
    is_heartbeat_overdue,
    mark_conditions_unknown,
    update_health,
)
from kube.controllers.nodelifecycle.taints import (
    apply_taint_changes,
    compute_readiness_taint_changes,
    plan_no_execute_taints,
    plan_no_schedule_taints,
    plan_unthrottled_taint_changes,
    write_taints,
)
from kube.controllers.nodelifecycle.zones import (
    FULL,
    NORMAL,
    PARTIAL,
    EvictionRates,
    TokenBucket,
    ZoneHealthTracker,
    compute_zone_disruption_state,
    update_zone_states_and_rates,
)

NOW = "2026-01-01T00:01:00Z"
NOT_READY, UNREACHABLE = "node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"


def condition(kind="Ready", status="True", heartbeat="2026-01-01T00:00:00Z"):
    return NodeCondition(type=kind, status=status, last_heartbeat_time=heartbeat)


UNKNOWN = NodeHealth(None, "", 0.0)


def node(*conditions, taints=(), unschedulable=False):
    metadata = ObjectMeta(name="n", creation_timestamp="2026-01-01T00:00:00Z")
    spec = NodeSpec(taints=taints, unschedulable=unschedulable)
    return Node(metadata=metadata, spec=spec, status=NodeStatus(conditions=conditions))


def lease(second):
    return Lease(spec=LeaseSpec(renew_time=f"2026-01-01T00:00:{second:02}.000000Z"))


@pytest.mark.parametrize(
    ("then", "lease_then", "heard"),
    [
        pytest.param(condition(), lease(5), False, id="nothing"),
        pytest.param(condition(), lease(6), True, id="the lease"),
        pytest.param(condition(), lease(4), True, id="the clock was set back"),
        pytest.param(condition(heartbeat="2026-01-01T00:00:09Z"), lease(5), True, id="the status"),
        pytest.param(condition(status="Unknown"), lease(5), False, id="our own word"),
        pytest.param(None, lease(5), True, id="the condition went"),
        pytest.param(condition(), None, False, id="the lease went"),
    ],
)
def test_status_and_lease_updates_count_as_heartbeats(then, lease_then, heard):
    health = update_health(UNKNOWN, condition(), lease(5), 100.0)
    assert health.probe == 100.0
    after = update_health(health, then, lease_then, 130.0)
    assert after.probe == (130.0 if heard else 100.0)


@pytest.mark.parametrize(
    ("ready", "passed", "overdue"),
    [
        (condition(), 50.0, False),
        (condition(), 50.1, True),
        (None, 60.0, False),
        (None, 60.1, True),
    ],
)
def test_a_node_that_never_reported_gets_a_longer_grace_period(ready, passed, overdue):
    health = update_health(NodeHealth(None, "", 100.0), ready, None, 100.0)
    assert is_heartbeat_overdue(health, 100.0 + passed, grace=50.0, startup_grace=60.0) is overdue


def test_conditions_become_unknown():
    network = condition("NetworkUnavailable", "False")
    conditions = mark_conditions_unknown(node(condition(), network), NOW)
    shown = {c.type: (c.status, c.reason, c.message, c.last_transition_time) for c in conditions}
    never = ("Unknown", "NodeStatusNeverUpdated", "Kubelet never posted node status.", NOW)
    assert shown == {
        "Ready": ("Unknown", "NodeStatusUnknown", "Kubelet stopped posting node status.", NOW),
        "NetworkUnavailable": ("False", "", "", None),
        "MemoryPressure": never,
        "DiskPressure": never,
        "PIDPressure": never,
    }
    unknown = replace(node(), status=NodeStatus(conditions=conditions))
    assert mark_conditions_unknown(unknown, NOW) is conditions


@pytest.mark.parametrize(
    ("of", "add", "remove"),
    [
        pytest.param(node(condition()), [], [], id="fine"),
        pytest.param(node(condition(status="False")), [NOT_READY], [], id="not ready"),
        pytest.param(node(condition(status="Unknown")), [UNREACHABLE], [], id="unreachable"),
        pytest.param(
            node(condition("MemoryPressure"), condition("DiskPressure"), condition("PIDPressure")),
            [f"node.kubernetes.io/{each}-pressure" for each in ("memory", "disk", "pid")],
            [],
            id="pressure",
        ),
        pytest.param(node(unschedulable=True), ["node.kubernetes.io/unschedulable"], [], id="cordoned"),
        pytest.param(
            node(
                condition(),
                taints=(Taint(key=NOT_READY, effect="NoSchedule"), Taint(key="own", effect="NoSchedule")),
            ),
            [],
            [NOT_READY],
            id="ready again",
        ),
        pytest.param(
            node(taints=(Taint(key=NOT_READY, effect="NoExecute"),)), [], [], id="not of this effect"
        ),
    ],
)
def test_node_conditions_map_to_no_schedule_taints(of, add, remove):
    to_add, to_remove = plan_no_schedule_taints(of)
    assert ([taint.key for taint in to_add], [taint.key for taint in to_remove]) == (add, remove)


@pytest.mark.parametrize(
    ("held", "ready", "add", "remove"),
    [
        ((), "True", [], []),
        ((), "False", [NOT_READY], []),
        ((NOT_READY,), "False", [], []),
        ((NOT_READY,), "Unknown", [UNREACHABLE], [NOT_READY]),
        ((UNREACHABLE,), "True", [], [UNREACHABLE]),
    ],
)
def test_no_execute_taints_exclude_each_other(held, ready, add, remove):
    of = node(taints=tuple(Taint(key=key, effect="NoExecute") for key in held))
    to_add, to_remove = plan_no_execute_taints(of, ready)
    assert ([taint.key for taint in to_add], [taint.key for taint in to_remove]) == (add, remove)
    after = apply_taint_changes(of.spec.taints, to_add, to_remove, NOW)
    assert plan_no_execute_taints(replace(of, spec=NodeSpec(taints=after)), ready) == ((), ())


def test_a_node_that_is_ready_again_loses_both_taints_together():
    both = tuple(Taint(key=NOT_READY, effect=effect) for effect in ("NoSchedule", "NoExecute"))
    assert plan_unthrottled_taint_changes(node(condition(), taints=both)) == ((), both)
    assert plan_unthrottled_taint_changes(node(condition(status="False"), taints=both)) == ((), ())


async def test_a_node_that_became_ready_meanwhile_is_not_tainted():
    was, now = node(condition(status="False")), node(condition())

    class Client:
        async def patch(self, *_, **__):
            raise conflict("nodes", "n")

        async def get(self, *_):
            return now

    assert await write_taints(Client(), was, compute_readiness_taint_changes, NOW) is now


@pytest.mark.parametrize(
    ("ready", "unhealthy", "state"),
    [
        (0, 1, FULL),
        (1, 1, NORMAL),
        (1, 2, NORMAL),
        (1, 3, PARTIAL),
        (9, 11, PARTIAL),
        (10, 10, NORMAL),
        (5, 0, NORMAL),
        (0, 0, NORMAL),
    ],
)
def test_the_zone_state_follows_its_nodes(ready, unhealthy, state):
    assert compute_zone_disruption_state([True] * ready + [False] * unhealthy, EvictionRates()) == state


def test_the_eviction_rate_follows_the_zone_state():
    rates = EvictionRates()
    assert [
        rates.rate_for_zone(NORMAL, 10),
        rates.rate_for_zone(PARTIAL, 50),
        rates.rate_for_zone(PARTIAL, 51),
        rates.rate_for_zone(FULL, 10),
    ] == [
        0.1,
        0.0,
        0.01,
        0.1,
    ]


def test_a_zones_nodes_are_tainted_one_by_one():
    zone = ZoneHealthTracker(EvictionRates(normal=0.5), 0.0)
    assert [zone.enqueue_node(name) for name in ("a", "b", "a")] == [True, True, False]
    assert [
        zone.pop_node_if_allowed(0.0),
        zone.pop_node_if_allowed(1.0),
        zone.pop_node_if_allowed(2.0),
        zone.pop_node_if_allowed(9.0),
    ] == ["a", None, "b", None]
    assert not zone.enqueue_node("a")
    zone.remove_node("a")
    assert zone.enqueue_node("a")


def test_a_limiter_waits_for_its_token():
    limiter = TokenBucket(0.1, 0.0)
    assert limiter.try_acquire(0.0)
    assert limiter.seconds_until_token(4.0) == pytest.approx(6.0)
    limiter.set_rate(0.0, 5.0)
    assert limiter.seconds_until_token(100.0) is None
    assert not limiter.try_acquire(100.0)


@given(st.lists(st.floats(0, 5), max_size=50), st.floats(0.01, 10))
def test_a_limiter_never_gives_more_than_its_rate(steps, rate):
    limiter, now, taken = TokenBucket(rate, 0.0), 0.0, 0
    for step in steps:
        now += step
        taken += limiter.try_acquire(now)
    assert taken <= 1 + now * rate + 1e-6


def test_no_node_is_tainted_when_all_look_dead():
    zones = {"a": ZoneHealthTracker(EvictionRates(), 0.0), "b": ZoneHealthTracker(EvictionRates(), 0.0)}
    fine, dead = [True, True], [False, False]
    assert not update_zone_states_and_rates(zones, {"a": fine, "b": dead}, EvictionRates(), 0.0).entered_full
    assert zones["b"].limiter.rate == 0.1
    assert update_zone_states_and_rates(zones, {"a": dead, "b": dead}, EvictionRates(), 1.0).entered_full
    assert [zone.limiter.rate for zone in zones.values()] == [0.0, 0.0]
    assert not update_zone_states_and_rates(zones, {"a": dead, "b": dead}, EvictionRates(), 2.0).entered_full
    verdict = update_zone_states_and_rates(zones, {"a": fine, "b": dead}, EvictionRates(), 3.0)
    assert (verdict.entered_full, verdict.left_full) == (False, True)
    assert [zone.limiter.rate for zone in zones.values()] == [0.1, 0.1]


def test_a_taint_that_is_added_again_keeps_its_time():
    held = (Taint(key="a", effect="NoExecute", time_added="2001-01-01T00:00:00Z"),)
    assert apply_taint_changes(held, held, (), NOW) == held


async def test_endless_conflicts_are_not_taken_for_a_deleted_node():
    class Client:
        async def get(self, *_):
            return Node()

        async def patch(self, *_, **_options):
            raise conflict("nodes", "a")

    with pytest.raises(ApiError, match="cannot be fulfilled"):
        await write_taints(Client(), Node(), lambda _: ((Taint(key="a"),), ()), NOW)
