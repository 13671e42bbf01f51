"""Which stored objects a restart corrects, and which it leaves to their owners."""

import pytest

from kube import ApiError
from kube.api.types.admissionregistration_v1 import ValidatingWebhookConfiguration
from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.core_v1 import Endpoints, Node
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.errors import conflict, internal_error, too_many_requests
from kube.cluster.membership.registration import Registration
from kube.cluster.membership.restart import RestartCleanup
from kube.cluster.membership.stored_nodes import StoredNodes
from kube.cluster.ownership import stale_status
from kube.cluster.ownership.node_owner import OWNER
from tests.cluster.harness import (
    build,
    build_namespaced,
    build_node,
    build_running_pod,
    create_api,
    list_writes,
    on_virtual_time,
    open_virtual_store,
    owned_by,
)
from tests.cluster.ownership.test_control_planes import register
from tests.variants import vary

CONTROLLERS = {"nodelifecycle", "kwok", "disruption", "replicaset", "deployment"}
POD = build_running_pod("pod", "n")
REPLICA = build_running_pod("pod", "n", owned_by("ReplicaSet"))
SIMULATED = build_node("n", runtime="simulated://1")
KWOK = build_node("n", {"kwok.x-k8s.io/node": "fake"})
READY = {"readyReplicas": 3, "availableReplicas": 3}
STALE_SET = build_namespaced(ReplicaSet, "set", status=READY)
BUDGET = build_namespaced(
    PodDisruptionBudget,
    "budget",
    status={"currentHealthy": 1, "disruptionsAllowed": 1, "conditions": [{"type": "DisruptionAllowed"}]},
)
LOST = {"update pod/status"}
RETIRED = {"update n/status", "update n"}


def build_webhooks(record=None):
    meta = {"annotations": {"kube-actors.dev/replicas": record}} if record else {}
    webhook = {"name": "a", "clientConfig": {"url": "https://a.in-process.invalid/a"}}
    return build(ValidatingWebhookConfiguration, "hooks", meta, webhooks=[webhook])


async def restart(client, *, starting=("own",), without="", foreign=(), evicted=(), **fields):
    async with open_virtual_store(leaves_leases=bool(foreign)) as store:
        if foreign:
            await (await register(store, "peer")).claim_nodes(foreign)
            fields["registry"] = await register(store, "new")
        registration = Registration(**{"identity": "new", "configs": (), "owns_store": False} | fields)
        stored = StoredNodes(store, registration)
        for name in evicted:
            await stored.record_eviction(name, is_evicted=True)
        await RestartCleanup(client, CONTROLLERS - {without}, 0, lambda: None).run(
            registration, stored, starting
        )


CASES = {
    "a node that starts again": ([SIMULATED, REPLICA], {"starting": ["n"]}, LOST),
    "a dropped node": ([SIMULATED, REPLICA], {}, {*LOST, *RETIRED, "delete pod"}),
    "a dropped real node": ([build_node("n")], {"node_names": ["n"]}, RETIRED),
    "a pod that nothing would replace": ([SIMULATED, POD], {}, LOST | RETIRED),
    "a start without nodes": ([SIMULATED, REPLICA], {"starting": ()}, LOST | RETIRED),
    "no node lifecycle controller": (
        [SIMULATED, REPLICA],
        {"without": "nodelifecycle"},
        {*LOST, "update n/status"},
    ),
    "a node of another process": ([build_node("n"), POD], {}, set()),
    "a node that has joined since": (
        [build_node("n", {OWNER: "1@host:"}), POD],
        {"node_names": ["n"]},
        set(),
    ),
    "a node beside a running peer": ([SIMULATED, POD], {"is_alone": False}, set()),
    "a node of a stopped peer": ([SIMULATED, POD], {"foreign": ["n"]}, set()),
    "a peer that cannot return": ([SIMULATED], {"foreign": ["n"], "owns_store": True}, RETIRED),
    "a deleted node": ([POD], {}, LOST),
    "a deleted node beside a peer": ([POD], {"is_alone": False}, set()),
    "a deleted real node": ([build_running_pod("pod", "n", container_id="containerd://1")], {}, set()),
    "a finished pod": ([build_running_pod("pod", "own", phase="Failed")], {}, set()),
    "a pod that had not started": ([build_running_pod("pod", "own", containerStatuses=[])], {}, set()),
    "a KWOK node": ([KWOK, REPLICA], {}, LOST),
    "a KWOK node beside a peer": ([KWOK, POD], {"is_alone": False}, set()),
    "a node of an external KWOK": ([KWOK, POD], {"without": "kwok"}, set()),
    "an evicted node that starts": ([build_node("own")], {"evicted": ["own"]}, {"update own"}),
    "an evicted node that stays off": ([build_node("n")], {"evicted": ["n"]}, set()),
    "a stale workload": ([STALE_SET], {}, {"update set/status"}),
    "a workload without its controller": ([STALE_SET], {"without": "replicaset"}, set()),
    "a cluster that never had nodes": ([STALE_SET], {"starting": ()}, set()),
    "a stale budget": ([BUDGET], {}, {"update budget/status"}),
    "a budget without its controller": ([BUDGET], {"without": "disruption"}, set()),
    "a budget whose pod runs on": ([BUDGET, build_node("n"), POD], {}, set()),
    "an unrecorded webhook": ([build_webhooks()], {}, set()),
    "an unrecorded webhook beside a peer": ([build_webhooks()], {"is_alone": False}, set()),
    "a webhook of the previous run": (
        [build_webhooks('{"old": {"process": "", "webhooks": ["a"]}}')],
        {"is_alone": False, "predecessors": ("old",)},
        {"update hooks"},
    ),
}


@pytest.mark.parametrize(("objects", "settings", "writes"), CASES.values(), ids=CASES)
@on_virtual_time
async def test_a_restart_corrects_once_what_ended_with_the_previous_process(
    objects, settings, writes, caplog
):
    api, client = create_api(*objects)
    await restart(client, **settings)
    assert list_writes(api) == writes
    await restart(client, **settings | {"evicted": ()})
    assert list_writes(api) == set()
    assert caplog.text.count("no longer configured") == ("update n/status" in writes)
    assert "could not be updated" not in caplog.text


@on_virtual_time
async def test_beside_a_peer_only_the_owners_of_lost_pods_are_counted_again():
    api, client = create_api()
    for name in ("other", "web"):
        uid = api.put(build_namespaced(Deployment, name, spec={"replicas": 3}, status=READY)).metadata.uid
        uid = api.put(
            build_namespaced(ReplicaSet, name, owned_by("Deployment", name, uid), status=READY)
        ).metadata.uid
    owner = owned_by("ReplicaSet", "web", uid)
    api.put(build_running_pod("lost", "own", owner))
    api.put(build_running_pod("ready", "n", owner))
    api.put(build_running_pod("unready", "n", owner, conditions=[]))
    api.put(build_running_pod("dependent", "n", owned_by("ReplicaSet", "web", uid, controller=False)))
    await restart(client, is_alone=False)
    for kind in (Deployment, ReplicaSet):
        assert [each.status.ready_replicas for each in await client.list(kind)] == [3, 1]


def test_conditions_change_only_with_the_counts():
    deployment = build(Deployment, "web", spec={"replicas": 3}, status=READY)
    assert stale_status.limit_ready_deployment_pods(deployment, 3, 0) == deployment
    assert stale_status.limit_healthy_pods(BUDGET, 0).status.conditions == ()


@on_virtual_time
async def test_lost_pods_leave_only_the_endpoints_that_a_controller_manages():
    api, client = create_api()
    lost = {"targetRef": {"uid": api.put(build_running_pod("pod", "own")).metadata.uid}}
    for name in ("endpointslice-controller.k8s.io", "user"):
        labels = {"endpointslice.kubernetes.io/managed-by": name}
        api.put(build_namespaced(EndpointSlice, name, {"labels": labels}, endpoints=[lost, {}]))
    subsets = [
        {"addresses": [lost]},
        {"addresses": [lost, {}]},
        {"addresses": [lost], "notReadyAddresses": [{}]},
    ]
    labels = {"endpoints.kubernetes.io/managed-by": "endpoint-controller"}
    api.put(build_namespaced(Endpoints, "web", {"labels": labels}, subsets=subsets))
    await restart(client)
    assert [len(each.endpoints) for each in await client.list(EndpointSlice)] == [1, 2]
    assert [len(each.addresses) for each in (await client.get(Endpoints, "web")).subsets] == [1, 0]


@on_virtual_time
async def test_a_node_whose_kubelet_writes_first_is_not_tainted():
    api, client = create_api(SIMULATED)
    api.fail("update", conflict("nodes", "n"))
    await restart(client)
    assert (await client.get(Node, "n")).spec.taints == ()


@on_virtual_time
async def test_only_a_throttled_list_is_retried():
    api, client = create_api()
    api.fail("list", too_many_requests("busy", 1))
    api.fail("list", internal_error("undecodable"))
    with pytest.raises(ApiError, match="undecodable"):
        await restart(client)


WITH_CLAIM = build_running_pod(
    "pod",
    "n",
    owned_by("StatefulSet"),
    spec={"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "v"}}]},
)


@pytest.mark.parametrize(
    ("objects", "evict", "writes"),
    [
        ([SIMULATED, REPLICA], False, LOST | RETIRED),
        ([SIMULATED, REPLICA], True, {*LOST, *RETIRED, "delete pod"}),
        ([SIMULATED, WITH_CLAIM], True, LOST | RETIRED),
        ([build_node("n", {OWNER: "1@host:"}), REPLICA], True, set()),
    ],
)
@on_virtual_time
async def test_a_peer_is_retired_without_touching_joined_nodes_or_volumes(objects, evict, writes, caplog):
    api, client = create_api(build_node("other"), *objects)
    await RestartCleanup(client, CONTROLLERS, 0, lambda: None).retire(["n"], evict=evict)
    assert list_writes(api) == writes
    assert ("this store was moved" in caplog.text) == bool(evict and writes)


@pytest.mark.parametrize("is_absent", [True, False])
@on_virtual_time
async def test_a_peer_is_not_retired_after_it_has_returned(is_absent):
    async def may_write():
        return is_absent

    api, client = create_api(SIMULATED)
    await RestartCleanup(client, CONTROLLERS, 0, lambda: None, may_write).retire(["n"], evict=False)
    assert list_writes(api) == (RETIRED if is_absent else set())


@on_virtual_time
async def test_the_absence_of_a_peer_is_confirmed_only_before_writes():
    async def may_write():
        writes.append(list_writes(api))
        return True

    writes = []
    api, client = create_api(SIMULATED)
    await RestartCleanup(client, CONTROLLERS, 0, lambda: None, may_write).retire(["n"], evict=False)
    assert all([*writes[1:], list_writes(api)])


@on_virtual_time
async def test_an_eviction_deletes_at_once_only_the_pod_that_it_has_seen():
    api, client = create_api(SIMULATED)
    for namespace, node in (("default", "other"), ("shop", "n"), ("third", "other")):
        api.put(vary(REPLICA, metadata={"namespace": namespace}, spec={"node_name": node}))
    uid = (await client.get(type(REPLICA), "pod", namespace="shop")).metadata.uid
    await RestartCleanup(client, CONTROLLERS, 0, lambda: None).retire(["n"], evict=True)
    [deletion] = [each for each in api.requests if each.verb == "delete"]
    options = deletion.options.delete
    assert (deletion.namespace, options.preconditions.uid, options.grace_period_seconds) == ("shop", uid, 0)
    assert [each.effect for each in (await client.get(Node, "n")).spec.taints] == ["NoSchedule"]
