"""Runs the same seeded cluster with and without its shortcuts, and compares all that a client can see.

The shortcuts are skipped Lease renewals and reused parts of protobuf messages. Only resource versions and request
counts may differ.
"""

import asyncio
import random
from collections import defaultdict
from contextlib import AsyncExitStack
from functools import partial
from unittest.mock import patch

import msgspec
import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.protobuf import encode_message, generator
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import to_seconds
from kube.base.clock import LoopClock
from kube.cluster.plan import ClusterExtensions
from kube.simulation.loop import run
from kube.store.administration import Alarm, AlarmType

LEASES = "kube-node-lease"
LEASE_KEY = b"/registry/leases/kube-node-lease/node-1"
LEASE_RULE = {
    "apiGroups": ["coordination.k8s.io"],
    "apiVersions": ["v1"],
    "operations": ["UPDATE"],
    "resources": ["leases"],
}


ORDINARY = ClusterExtensions(wrap_transport=lambda _component, _user, transport: transport)
"""A wrapper that can see the components' requests gets all of them."""


def without_versions(value):
    if isinstance(value, dict):
        return {key: without_versions(each) for key, each in value.items() if key != "resourceVersion"}
    return [without_versions(each) for each in value] if isinstance(value, list) else value


def build_object(api_version, kind, name, **more):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **more}


def build_deployment(name):
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": name, "image": name}]}}
    spec = {"replicas": 4, "selector": {"matchLabels": labels}, "template": template}
    return build_object("apps/v1", "Deployment", name, spec=spec)


class Witness:
    """Records what a client sees and when, in one history for each object."""

    def __init__(self, create_cluster, cluster, clock, stack):
        self.create_cluster = create_cluster
        self.cluster = cluster
        self.client = cluster.client
        self.clock = clock
        self.stack = stack
        self.histories = defaultdict(list)

    def record(self, subject, what):
        self.histories[subject].append((round(self.clock.monotonic(), 3), what))

    def record_object(self, how, obj):
        tree = without_versions(msgspec.json.decode(msgspec.json.encode(obj)))
        if isinstance(obj, Pod):
            tree["protobuf"] = encode_message(
                replace(obj, metadata=replace(obj.metadata, resource_version=""))
            )
        self.record((how, type(obj).__name__, obj.metadata.name), tree)

    async def watch(self, kind, stack):
        events = await stack.enter_async_context(self.client.watch(kind, buffer=100_000))

        async def record_events():
            async for event in events:
                self.record_object(f"watch {event.type}", event.object)

        stack.callback(asyncio.ensure_future(record_events()).cancel)

    async def list_leases(self, client=None):
        for lease in await (client or self.client).list("leases", namespace=LEASES):
            self.record_object("list", lease)


async def read_leases(witness):
    witness.record_object("get", await witness.client.get("leases", "node-1", namespace=LEASES))
    await asyncio.sleep(200)
    await witness.list_leases()


async def watch_leases(witness):
    async with AsyncExitStack() as stack:
        await witness.watch("leases", stack)
        await asyncio.sleep(400)


async def delete_lease(witness):
    await witness.client.delete("leases", "node-1", namespace=LEASES)


async def change_and_delete_nodes(witness):
    await witness.client.patch(
        "nodes", "node-0", {"status": {"capacity": {"pods": "5"}}}, subresource="status"
    )
    await asyncio.sleep(130)
    await witness.client.delete("nodes", "node-2")


async def roll_out(witness):
    await witness.client.create(build_deployment("later"))


def fail_node(kind):
    async def act(witness):
        await witness.cluster.fail_node("node-1", kind)
        await asyncio.sleep(420)
        await witness.list_leases()
        await witness.cluster.repair_node("node-1")

    return act


async def stop_kubelet(witness):
    system = witness.cluster.system
    await system.stop_actor(system.lookup("/kubelet-node-1"))


def crash(name):
    async def act(witness):
        witness.cluster.system.components.cells[name].fail(RuntimeError("a test has crashed the actor"))
        await asyncio.sleep(1)
        await witness.list_leases()

    return act


async def lose_quorum(witness):
    store = witness.cluster.store
    await store.stop_member(1)
    await store.stop_member(2)
    await asyncio.sleep(120)
    await store.start_member(1)
    await store.start_member(2)


async def raise_alarm(witness):
    alarm = Alarm(1, AlarmType.NOSPACE)
    await witness.cluster.store.raise_alarm(alarm)
    await asyncio.sleep(120)
    await witness.list_leases()
    await witness.cluster.store.disarm(alarm)


async def use_store(witness):
    store = witness.cluster.store
    witness.record("key", (await store.range(LEASE_KEY)).kvs[0].value)
    await asyncio.sleep(130)
    witness.record(
        "range", [each.value for each in (await store.range(LEASE_KEY[:-1], LEASE_KEY + b"9")).kvs]
    )
    await asyncio.sleep(130)
    await store.watch(LEASE_KEY, sink=lambda batch: witness.record("store watch", len(batch.events)))


async def add_fault_rule(witness):
    with witness.cluster.faults.fail(user="system:node:*", verb="update", resource="leases") as rule:
        await asyncio.sleep(120)
        await witness.list_leases()
    assert rule.hits
    witness.record("hits", rule.hits)


async def add_policy(witness):
    group = "admissionregistration.k8s.io/v1"
    spec = {"matchConstraints": {"resourceRules": [LEASE_RULE]}, "validations": [{"expression": "false"}]}
    await witness.client.create(build_object(group, "ValidatingAdmissionPolicy", "deny", spec=spec))
    spec = {"policyName": "deny", "validationActions": ["Deny"]}
    await witness.client.create(build_object(group, "ValidatingAdmissionPolicyBinding", "deny", spec=spec))


async def add_webhook(witness):
    webhook = {
        "name": "missing.example.com",
        "clientConfig": {"service": {"namespace": "default", "name": "missing"}},
        "rules": [LEASE_RULE],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    kind = "ValidatingWebhookConfiguration"
    await witness.client.create(
        build_object("admissionregistration.k8s.io/v1", kind, "a", webhooks=[webhook])
    )


async def add_quota(witness):
    spec = {"hard": {"count/leases.coordination.k8s.io": "1"}}
    await witness.client.create(build_object("v1", "ResourceQuota", "one", spec=spec), namespace=LEASES)


async def copy_snapshot(witness):
    snapshot = await witness.cluster.snapshot()
    async with witness.create_cluster(snapshot=snapshot, clock=witness.clock, seed=1) as copy:
        await witness.list_leases(copy.client)


async def run_second_cluster(witness):
    """Its nodes have the same names."""
    async with witness.create_cluster(nodes=3, clock=witness.clock, seed=1) as other:
        await asyncio.sleep(200)
        await other.kill_node("node-1")
        await asyncio.sleep(100)
        await witness.list_leases(other.client)
        for node in await other.client.list("nodes"):
            witness.record_object("other", node)


async def restart_controllers(witness):
    await witness.cluster.stop_component("controller-manager")
    await asyncio.sleep(130)
    await witness.cluster.start_component("controller-manager")
    await asyncio.sleep(130)
    await witness.cluster.kill_node("node-1")


async def check_health(witness):
    health = await witness.cluster.health()
    witness.record("health", [str(each) for each in health.checks if each.area == "nodes"])


def step_clock(seconds):
    async def act(witness):
        witness.clock.set_now(witness.clock.now() + seconds)
        await asyncio.sleep(15)
        await witness.list_leases()

    return act


ACTIONS = {
    **{
        each.__name__: each
        for each in (
            *(read_leases, watch_leases, delete_lease, change_and_delete_nodes, roll_out, stop_kubelet),
            *(lose_quorum, raise_alarm, use_store, add_fault_rule, add_policy, add_webhook, add_quota),
            *(copy_snapshot, run_second_cluster, restart_controllers, check_health),
        )
    },
    **{kind: fail_node(kind) for kind in ("power", "partition", "heartbeats", "slow")},
    **{f"crash_{name}": crash(name) for name in ("api-server", "store-1", "kubelet-node-1")},
    "clock_forward": step_clock(1000),
    "clock_backward": step_clock(-1000),
}


async def observe(create_cluster, action, seed):
    """Returns the histories, and the number of requests before the action."""
    clock = LoopClock(1.7e9)
    async with (
        create_cluster(nodes=3, replicas=3, seed=seed, clock=clock) as cluster,
        AsyncExitStack() as stack,
    ):
        witness = Witness(create_cluster, cluster, clock, stack)
        for kind in ("nodes", "pods", "events"):
            await witness.watch(kind, stack)
        await cluster.client.create(build_deployment("web"))
        await asyncio.sleep(random.Random(seed).uniform(400, 700))
        requests = cluster.loopback.instance.backend.requests
        await action(witness)
        await asyncio.sleep(450)
        await witness.list_leases()
        return dict(witness.histories), requests


# The controller checks nodes every five seconds, so one seed can hide a heartbeat that is counted too late.
@pytest.mark.parametrize(("seed", "name"), [*enumerate(ACTIONS), (0, "partition"), (1, "partition")])
def test_a_client_sees_the_same_with_and_without_the_shortcuts(seed, name):
    with patch.dict(generator._REMEMBERED_RESULTS, clear=True), patch.dict(generator.ENCODERS, clear=True):
        expected, all_requests = run(observe(partial(Cluster, extensions=ORDINARY), ACTIONS[name], seed))
    seen, requests = run(observe(Cluster, ACTIONS[name], seed))
    assert requests < all_requests - 60
    assert seen.keys() == expected.keys()
    for subject, history in expected.items():
        assert seen[subject] == history, subject


async def count_renewals(cluster, wait):
    renewals = []
    cluster.loopback.interceptor.listeners.append(lambda request: renewals.append(request.resource))
    await wait
    return renewals.count("leases")


def test_an_audited_cluster_skips_no_renewal(tmp_path):
    policy = tmp_path / "policy.yaml"
    policy.write_text("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}")

    async def main():
        audit = {"policy": str(policy), "log": str(tmp_path / "audit.log")}
        async with Cluster(nodes=2, seed=1, clock=LoopClock(1.7e9), audit=audit) as cluster:
            return await count_renewals(cluster, asyncio.sleep(600))

    assert run(main()) >= 118


async def test_advance_skips_renewals_and_real_time_does_not():
    async with Cluster(nodes=2) as cluster:
        assert await count_renewals(cluster, cluster.advance("1h")) < 100
        async with cluster.client.watch("leases", namespace=LEASES):
            assert await count_renewals(cluster, cluster.advance("10m")) >= 118
        now = (await cluster.advance("1h")).timestamp()
        assert not cluster._lifecycle.renewals.may_skip()
        for lease in await cluster.client.list("leases", namespace=LEASES):
            assert now - to_seconds(lease.spec.renew_time) < 11
        assert not await cluster.client.list("events", field_selector="reason=NodeNotReady")


async def watch_briefly(cluster):
    async with cluster.client.watch("leases", namespace=LEASES):
        await asyncio.sleep(1)


async def read_key(cluster):
    await cluster.store.range(LEASE_KEY)


@pytest.mark.parametrize("look", [watch_briefly, read_key])
def test_renewals_are_skipped_again_after_an_observer_has_left(look):
    async def main():
        async with Cluster(nodes=2, seed=1, clock=LoopClock(1.7e9)) as cluster:
            await look(cluster)
            return await count_renewals(cluster, asyncio.sleep(600))

    assert run(main()) < 60


def test_the_last_skipped_renewal_is_never_in_the_future():
    async def main():
        clock = LoopClock(1.7e9)
        async with Cluster(nodes=1, seed=1, clock=clock) as cluster:
            for _ in range(120):
                await asyncio.sleep(1)
                last = cluster._lifecycle.renewals.get_last_skipped_time("node-0")
                assert last <= clock.monotonic()
            assert last > clock.monotonic() - 11

    run(main())


def test_reading_the_store_attribute_changes_nothing():
    async def count_revisions(*, reads_attribute):
        async with Cluster(nodes=2, seed=1, clock=LoopClock(1.7e9)) as cluster:
            if reads_attribute:
                assert cluster.store.leader
            await asyncio.sleep(3600)
            return await cluster.store.current_revision()

    assert run(count_revisions(reads_attribute=True)) == run(count_revisions(reads_attribute=False))
