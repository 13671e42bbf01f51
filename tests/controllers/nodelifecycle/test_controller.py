"""Nodes and their pods are marked only after real silence, and only once."""

import re
from functools import partial

import pytest
from services import pod
from stepping import CONFLICT, FAILURE, NOT_FOUND, Stepper, in_shop

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import Node, ObjectReference, Taint
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import ZERO_TIME
from kube.controllers.nodelifecycle.controller import NodeLifecycleConfig, NodeLifecycleController
from kube.controllers.nodelifecycle.pods import evict_pod
from kube.controllers.nodelifecycle.roster import EXCLUDE_DISRUPTION_LABEL
from kube.controllers.nodelifecycle.taints import apply_taint_changes, write_taints
from tests.controllers.nodelifecycle.test_roster import node
from tests.logs import list_problems
from tests.variants import vary
from tests.work import record_lines

READY, ILL, NEW = node("node"), node("node", "False"), Node(metadata=ObjectMeta(name="node"))
LEASE = Lease(
    metadata=ObjectMeta(name="node", namespace="kube-node-lease"),
    spec=LeaseSpec(renew_time="2023-11-14T22:14:00.000000Z"),
)
UPDATE, PATCH = "update nodes/node/status", "patch pods/web/status"
MARKED = f"{UPDATE}, NodeNotReady, {PATCH}, NodeNotReady"


def tainted(of, key):
    return vary(of, spec={"taints": (Taint(key=f"node.kubernetes.io/{key}", effect="NoExecute"),)})


async def start(*cached, responses=None):
    """There is also a node `steady`, which stays ready without heartbeats."""
    make = partial(NodeLifecycleController, config=NodeLifecycleConfig(steady_nodes=frozenset(["steady"])))
    stepper = Stepper(make, node("steady"), *cached, responses=responses)
    await stepper.reconcile("monitor")
    return stepper


async def monitor(stepper, after):
    stepper.clock.advance(after)
    return await stepper.reconcile("monitor", without=("get", "enqueue", "requeue"))


@pytest.mark.parametrize(
    ("cached", "responses", "first", "second"),
    [
        ([READY], {}, MARKED, ""),
        ([ILL], {}, UPDATE, ""),
        ([NEW], {}, "", UPDATE),
        ([READY, pod("web", ready=False)], {}, f"{UPDATE}, NodeNotReady", ""),
        ([READY, vary(pod("web"), status={"conditions": ()})], {}, f"{UPDATE}, NodeNotReady", ""),
        ([READY], {UPDATE: CONFLICT}, UPDATE, MARKED),
        ([READY], {UPDATE: NOT_FOUND}, UPDATE, MARKED),
        ([READY], {PATCH: NOT_FOUND}, f"{UPDATE}, NodeNotReady, {PATCH}", ""),
    ],
)
async def test_a_silent_node_and_its_ready_pods_are_marked_once(cached, responses, first, second, caplog):
    stepper = await start(pod("web"), *cached, responses=responses)
    assert [await monitor(stepper, after) for after in (55, 10)] == [first, second]
    assert not list_problems(caplog.records)


@pytest.mark.parametrize("has_recovered", [False, True])
async def test_a_failed_mark_is_repeated_unless_the_node_has_recovered(has_recovered):
    stepper = await start(READY, pod("web"), responses={PATCH: FAILURE})
    await monitor(stepper, 55)
    if has_recovered:
        stepper.put(node("node"))
        stepper.put(LEASE)
    assert (PATCH in await monitor(stepper, 5)) is not has_recovered


@pytest.mark.parametrize(
    ("changes", "is_heartbeat"),
    [
        ({"spec": {"renew_time": "2023-11-14T22:14:10.000000Z"}}, True),
        (
            {"spec": {"renew_time": "2023-11-14T22:14:10.000000Z"}, "metadata": {"namespace": "default"}},
            False,
        ),
        ({"spec": {"renew_time": None}}, False),
    ],
)
async def test_only_a_renewal_of_the_nodes_own_lease_is_a_heartbeat(changes, is_heartbeat):
    stepper = await start(READY, LEASE)
    stepper.clock.advance(30)
    stepper.put(vary(LEASE, **changes))
    stepper.remove(LEASE)
    assert (UPDATE in await monitor(stepper, 25)) is not is_heartbeat


@pytest.mark.parametrize(
    ("cached", "requeue"),
    [([], ""), ([READY], "requeue 50"), ([ILL], "requeue 5"), ([tainted(READY, "not-ready")], "requeue 5")],
)
async def test_the_next_pass_comes_when_there_may_be_something_to_do(cached, requeue):
    stepper = await start(*cached)
    assert await stepper.reconcile("monitor") == "requeue 0.1"
    stepper.clock.advance(5)
    assert await stepper.reconcile("monitor", without=("enqueue", "patch")) == requeue


@pytest.mark.parametrize(
    ("changes", "keys", "later"),
    [
        ({}, [], ""),
        ({"metadata": {"labels": {"a": "b"}}}, [], "enqueue monitor"),
        ({"spec": {"unschedulable": True}}, ["node/node"], "enqueue monitor"),
    ],
)
async def test_only_relevant_changes_of_a_node_are_enqueued(changes, keys, later):
    stepper = Stepper(NodeLifecycleController, READY)
    assert stepper.put(vary(READY, **changes)) == keys
    assert stepper.remove(READY) == ["monitor"]
    assert await stepper.reconcile("node/node") == later


@pytest.mark.parametrize(
    ("cached", "is_enqueued", "is_marked"),
    [([ILL], True, True), ([NEW], True, False), ([READY], False, False), ([], False, False)],
)
async def test_a_pod_is_marked_when_it_is_bound_to_a_node_that_is_not_ready(cached, is_enqueued, is_marked):
    stepper = await start(*cached, vary(pod("web"), spec={"node_name": ""}))
    assert bool(stepper.put(pod("web"))) is is_enqueued
    assert (PATCH in await stepper.reconcile("pod/default/web")) is is_marked
    assert stepper.put(pod("web")) == stepper.remove(pod("web")) == []
    assert await stepper.reconcile("pod/default/web") == ""


async def test_no_pod_is_marked_before_its_node_is_monitored():
    assert await Stepper(NodeLifecycleController, ILL, pod("web")).reconcile("pod/default/web") == ""


@pytest.mark.parametrize(("cached", "responses", "actions"), [
    ([ILL, node("other", "False")], {}, "patch nodes/node, requeue 10"),
    ([tainted(node("other", "False"), "not-ready"), ILL], {}, "patch nodes/node"),
    ([tainted(node("other", "False"), "unreachable"), ILL], {}, "patch nodes/node"),
    ([ILL, vary(node("steady"), metadata={"labels": {EXCLUDE_DISRUPTION_LABEL: ""}})], {}, ""),
    ([ILL, node("b", "False"), node("c", "False")], {}, ""),
    ([ILL], {"patch nodes/node": FAILURE}, "patch nodes/node, retry"),
    ([ILL], {"patch nodes/node": CONFLICT, "get nodes/node": vary(ILL, metadata={"uid": "2"})}, "patch nodes/node, get nodes/node"),
])  # fmt: skip
async def test_nodes_are_tainted_one_at_a_time_unless_most_are_down(cached, responses, actions):
    stepper = await start(*cached, responses=responses)
    assert await stepper.reconcile("taint") == actions


async def test_a_deleted_node_is_forgotten_instead_of_tainted():
    stepper = await start(ILL)
    stepper.remove(ILL)
    assert await stepper.reconcile("taint") == ""
    assert await monitor(stepper, 5) == "RemovingNode"


async def test_a_ready_node_keeps_the_taints_of_others():
    stepper = await start(tainted(READY, "out-of-service"))
    assert await stepper.reconcile("node/node") == ""


@pytest.mark.parametrize(
    ("labels", "actions"), [({}, "patch nodes/node"), ({"topology.kubernetes.io/zone": "other"}, "")]
)
async def test_a_changed_node_stays_queued_for_its_taint_unless_it_leaves_the_zone(labels, actions):
    stepper = await start(ILL)
    stepper.put(vary(tainted(ILL, "unreachable"), metadata={"labels": ILL.metadata.labels | labels}))
    await monitor(stepper, 5)
    assert await stepper.reconcile("taint") == actions


async def test_a_pass_does_not_scan_steady_nodes_that_have_not_changed():
    names = [f"n{number}" for number in range(500)]
    config = NodeLifecycleConfig(steady_nodes=frozenset(names))
    stepper = Stepper(partial(NodeLifecycleController, config=config), *map(node, names))
    await monitor(stepper, 0)
    with record_lines() as lines:
        await monitor(stepper, 5)
    assert len(lines) < 500


async def test_a_pod_that_arrives_on_an_ill_node_is_marked_in_its_namespace():
    stepper = await start(ILL)
    assert stepper.put(*in_shop(pod("web"))) == ["pod/shop/web"]
    assert (await stepper.reconcile("pod/shop/web")).startswith(PATCH)
    assert stepper.namespaces == {"shop"}


async def test_an_eviction_deletes_only_the_pod_that_it_has_seen():
    stepper = await start()
    await evict_pod(stepper.client, vary(pod("web"), metadata={"uid": "7"}), "reason", "message", 0)
    assert stepper.deleted_uids == ["7"]


async def test_a_node_that_has_never_reported_was_last_heard_of_at_its_creation():
    created = "2023-11-14T22:13:00Z"
    stepper = await start(vary(NEW, metadata={"creation_timestamp": created}))
    await monitor(stepper, 65)
    assert {each.last_heartbeat_time for each in stepper.written.status.conditions} == {created}


async def test_events_name_their_node_and_a_new_zone_has_no_evictions():
    stepper = await start(vary(READY, metadata={"uid": "7"}))
    await monitor(stepper, 55)
    assert stepper.events[-1][0] == ObjectReference(api_version="v1", kind="Node", name="node", uid="7")
    assert re.search(rb"evictions_total\{.*\} 0\.0", stepper.metrics.render())


def test_a_new_taint_has_its_time():
    [added] = apply_taint_changes((), [Taint(key="a", effect="NoExecute")], (), "2030-01-01T00:00:00Z")
    assert added.time_added == "2030-01-01T00:00:00Z"


async def test_a_taint_with_the_zero_time_does_not_stop_others_from_being_written():
    stepper, old = await start(), Taint(key="a", effect="NoExecute", time_added=ZERO_TIME)
    new = Taint(key="b", effect="NoSchedule")
    await write_taints(
        stepper.client, vary(READY, spec={"taints": (old,)}), lambda _: ([new], []), "2030-01-01T00:00:00Z"
    )
    assert [each["key"] for each in stepper.written["spec"]["taints"]] == ["a", "b"]
