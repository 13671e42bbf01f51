"""The scheduler actor with the real API server in the same process, on a store with one member."""

import asyncio
from collections import Counter

import pytest
from msgspec.structs import replace

from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.supervision import Supervision
from kube.actors.runtime.system import ActorSystem
from kube.actors.scheduler.actor import Explain, SchedulerActor, WaitSchedulerSynced
from kube.actors.store_member import start_store_member_actors
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.helpers.pods import DISRUPTION_TARGET
from kube.api.resources import build_builtin_resource_table
from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetSpec
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import (
    Binding,
    Container,
    Event,
    Node,
    NodeSpec,
    NodeStatus,
    ObjectReference,
    PersistentVolumeClaimVolumeSource,
    Pod,
    PodSchedulingGate,
    PodSpec,
    PodTemplateSpec,
    ResourceRequirements,
    Volume,
)
from kube.apimachinery.errors import internal_error, timeout_error
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apimachinery.quantity import Quantity
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.local import LocalTransport
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.table import install_resource
from kube.apiserver.storage.factory import StorageFactory
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.scheduler.framework.profile import DEFAULT_PLUGINS, Profile
from kube.scheduler.framework.status import Code, Status
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.sdk.client import Client
from kube.store.local import LocalStore, StoreConfig
from tests.apiserver.strategies import strategy_of
from tests.scheduler.comparer import actor_differences

TIMEOUT = 10.0


class Refusing:
    """A transport that refuses the first bindings of a pod."""

    def __init__(self, inner, refusals):
        self._inner = inner
        self.refusals = refusals
        self.refused = []

    async def call(self, request):
        if request.subresource == "binding" and self.refusals.get(request.name):
            self.refused.append(request.name)
            raise self.refusals[request.name].pop()
        return await self._inner.call(request)

    async def watch(self, request, sink):
        return await self._inner.watch(request, sink)

    async def aclose(self):
        await self._inner.aclose()


class World:
    def __init__(self, system, verbs, table):
        self.system = system
        self.verbs = verbs
        self.table = table
        self.client = Client(self.transport(), resources=table)

    def transport(self):
        return LocalTransport(self.verbs, UserInfo(username="admin", groups=("system:masters",)))

    def start(self, **options):
        transport = options.pop("transport", None) or self.transport()
        self.actors = []

        def factory():
            actor = SchedulerActor(transport, **options)
            self.actors.append(actor)
            return actor

        return self.system.spawn(factory, name="scheduler")

    async def create_node(self, name, *, cpu="4", memory="8Gi", pods="110", labels=None, **spec):
        allocatable = {"cpu": Quantity(cpu), "memory": Quantity(memory), "pods": Quantity(pods)}
        await self.client.create(
            Node(
                metadata=ObjectMeta(name=name, labels=labels or {}),
                spec=NodeSpec(**spec),
                status=NodeStatus(allocatable=allocatable, capacity=allocatable),
            )
        )

    async def until(self, condition):
        async with asyncio.timeout(TIMEOUT):
            while True:
                found = await condition()
                if found:
                    return found
                await asyncio.sleep(0.005)

    async def bound(self, count):
        async def all_bound():
            pods = (await self.client.list(Pod)).items
            return pods if sum(bool(pod.spec.node_name) for pod in pods) >= count else None

        return await self.until(all_bound)

    async def event(self, reason):
        async def seen():
            events = (await self.client.list(Event)).items
            return [event for event in events if event.reason == reason]

        return await self.until(seen)

    async def at_rest(self, ref):
        """Wait until the scheduler knows all objects."""

        async def nothing_differs():
            await ref.ask(WaitSchedulerSynced(), timeout=TIMEOUT)  # it is answered after the earlier messages
            return not actor_differences(self.actors[-1])

        await self.until(nothing_differs)

    async def condition(self, name, status):
        async def has():
            pod = await self.client.get(Pod, name)
            found = [c for c in pod.status.conditions if c.type == "PodScheduled" and c.status == status]
            return found[0] if found else None

        return await self.until(has)


def pod(name, *, cpu="100m", memory="64Mi", **spec):
    requests = {"cpu": Quantity(cpu), "memory": Quantity(memory)}
    container = Container(name="c", image="app:1", resources=ResourceRequirements(requests=requests))
    spec.setdefault("scheduler_name", "default-scheduler")
    return Pod(
        metadata=ObjectMeta(name=name, namespace="default"), spec=PodSpec(containers=(container,), **spec)
    )


@pytest.fixture
async def world():
    clock = SystemClock()
    plan = Supervision(backoff=Backoff(initial=0, cap=0))
    async with ActorSystem(clock=clock, rng=SeededRandom(7), supervision=plan) as system:
        store = LocalStore(StoreConfig(), clock, SeededRandom(8))
        await start_store_member_actors(system, store)
        factory = StorageFactory(store, clock)
        table = build_builtin_resource_table()
        registry = Registry(table)
        for group, plural in (("", "pods"), ("", "nodes"), ("", "events"), ("apps", "replicasets")):
            row = table.get(group, "v1", plural)
            install_resource(registry, row, factory.storage, strategy_of(row))
        verbs = VerbDispatcher(registry, ALLOW_ALL, AdmissionChain(), clock=clock, chance=SeededRandom(3))
        world = World(system, verbs, table)
        yield world
        await world.client.aclose()
        await verbs.aclose()
        await factory.aclose()
        await store.aclose()


async def test_a_thousand_pods_are_scheduled_to_a_hundred_nodes(world):
    for i in range(100):
        await world.create_node(f"node-{i:03}")
    world.start()
    await asyncio.gather(*(world.client.create(pod(f"pod-{i}")) for i in range(1000)))
    pods = await world.bound(1000)
    per_node = Counter(p.spec.node_name for p in pods)
    assert len(pods) == 1000
    assert set(per_node.values()) == {10}, "equal nodes get equal shares"
    assert all(c.status == "True" for p in pods for c in p.status.conditions if c.type == "PodScheduled")


async def test_a_bound_pod_has_its_event(world):
    await world.create_node("only")
    world.start()
    await world.client.create(pod("web"))
    (event,) = await world.event("Scheduled")
    assert event.message == "Successfully assigned default/web to only"
    assert (event.type, event.reporting_component) == ("Normal", "default-scheduler")
    assert (event.action, event.event_time is None, event.last_timestamp, event.count) == (
        "Binding",
        False,
        None,
        0,
    )
    assert event.involved_object.name == "web"


async def test_a_pod_that_fits_nowhere_shows_the_reason_and_is_scheduled_to_a_new_node(world):
    await world.create_node("small", cpu="1")
    await world.create_node("closed", unschedulable=True)
    world.start()
    await world.client.create(pod("big", cpu="2"))
    condition = await world.condition("big", "False")
    message = (
        "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) were unschedulable. no new claims to deallocate, "
        "preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling."
    )
    assert (condition.reason, condition.message) == ("Unschedulable", message)
    (event,) = await world.event("FailedScheduling")
    assert (event.type, event.message) == ("Warning", message)
    await world.create_node("large", cpu="8")
    (bound,) = await world.bound(1)
    assert bound.spec.node_name == "large"
    await world.condition("big", "True")


async def test_without_nodes_pods_wait_for_the_first(world):
    world.start()
    await world.client.create(pod("early"))
    condition = await world.condition("early", "False")
    assert condition.message == "no nodes available to schedule pods"
    await world.create_node("first")
    await world.bound(1)


async def test_a_pod_with_scheduling_gates_waits_until_they_are_removed(world):
    await world.create_node("only")
    world.start()
    gated = await world.client.create(pod("gated", scheduling_gates=(PodSchedulingGate(name="later"),)))
    await world.client.create(pod("open"))
    pods = {p.metadata.name: p for p in await world.bound(1)}
    assert not pods["gated"].spec.node_name
    await world.client.update(replace(gated, spec=replace(gated.spec, scheduling_gates=())))
    await world.bound(2)


async def test_a_refused_binding_is_tried_again_and_nothing_stays_reserved(world):
    await world.create_node("only", cpu="1", pods="1")
    transport = Refusing(world.transport(), {"unlucky": [internal_error("the wind")] * 4})
    world.start(transport=transport)
    await world.client.create(pod("unlucky", cpu="1"))
    await world.bound(1)
    assert transport.refused == ["unlucky"] * 4
    columns = world.actors[-1].core.cache.columns
    assert columns.pod_count[columns.row_of["only"]] == 1


async def test_a_pod_that_another_client_has_bound_uses_resources(world):
    await world.create_node("only", cpu="1")
    await world.client.create(pod("stranger", cpu="1", scheduler_name="other"))
    target = ObjectReference(kind="Node", name="only")
    await world.client.bind(Binding(metadata=ObjectMeta(name="stranger", namespace="default"), target=target))
    world.start()
    await world.client.create(pod("late", cpu="1"))
    condition = await world.condition("late", "False")
    assert condition.message.startswith("0/1 nodes are available: 1 Insufficient cpu.")
    await world.client.delete(Pod, "stranger", grace_period_seconds=0)
    await world.bound(1)


async def test_a_restarted_scheduler_resumes_from_the_stored_state(world):
    await world.create_node("only", cpu="2")
    ref = world.start()
    await world.client.create(pod("before", cpu="1"))
    await world.bound(1)
    ref.tell(object())  # the actor fails because this message does not exist

    async def restarted():
        return len(world.actors) == 2 and world.actors[1]._synced >= {Node, Pod}

    await world.until(restarted)
    await world.client.create(pod("after", cpu="1"))
    await world.client.create(pod("too-much", cpu="1"))
    await world.bound(2)
    await world.condition("too-much", "False")


async def test_the_scheduler_explains_decisions_and_exports_metrics(world):
    await world.create_node("open")
    await world.create_node("closed", unschedulable=True)
    ref = world.start()
    await ref.ask(WaitSchedulerSynced(), timeout=TIMEOUT)
    web = pod("web")
    await world.client.create(
        replace(web, metadata=replace(web.metadata, annotations={"scheduler.kube-actors.dev/explain": ""}))
    )
    await world.bound(1)
    await world.event("Scheduled")
    annotations = (await world.client.get(Pod, "web")).metadata.annotations
    assert annotations["scheduler.kube-actors.dev/decision"].startswith("open has the highest score of 1")
    explanation = await ref.ask(Explain(pod("next")), timeout=TIMEOUT)
    assert explanation.best == ("open",)
    assert explanation.nodes[1].status.reasons == ("node(s) were unschedulable",)
    await world.client.create(pod("big", cpu="64"))
    await world.condition("big", "False")
    text = world.system.metrics.render().decode()
    assert 'scheduler_schedule_attempts_total{profile="default-scheduler",result="scheduled"} 1.0' in text
    assert 'scheduler_schedule_attempts_total{profile="default-scheduler",result="unschedulable"} 1.0' in text
    assert 'scheduler_pending_pods{queue="unschedulable"} 1.0' in text
    assert 'scheduler_unschedulable_pods{plugin="NodeResourcesFit",profile="default-scheduler"} 1.0' in text
    assert 'scheduler_queue_incoming_pods_total{event="UnschedulablePodAdd",queue="active"} 2.0' in text
    assert 'scheduler_pod_scheduling_sli_duration_seconds_count{attempts="1"} 1.0' in text
    assert 'scheduler_cache_size{type="nodes"} 2.0' in text
    assert "scheduler_preemption_attempts_total 1.0" in text


async def test_a_pod_that_does_not_exist_is_explained_with_all_plugins_that_it_needs(world):
    await world.create_node("node")
    ref = world.start()
    claim = PersistentVolumeClaimVolumeSource(claim_name="lost")
    container = Container(name="c", image="i", resources=ResourceRequirements(limits={"cpu": "100"}))
    for spec, reason in (
        (PodSpec(containers=(container,)), "Insufficient cpu"),
        (
            PodSpec(volumes=(Volume(name="v", persistent_volume_claim=claim),)),
            'persistentvolumeclaim "lost" not found',
        ),
    ):
        found = await ref.ask(Explain(Pod(metadata=ObjectMeta(name="new"), spec=spec)), timeout=TIMEOUT)
        assert reason in (found.message or found.nodes[0].status.message)


async def test_pods_of_a_replica_set_are_spread_over_hosts(world):
    """The plugin reads replica sets, which the actor watches for it."""
    await world.create_node("small", cpu="2", labels={HOSTNAME_LABEL: "small"})
    await world.create_node("large", cpu="64", labels={HOSTNAME_LABEL: "large"})
    ref = world.start()
    labels = {"app": "web"}
    first = pod("first", cpu="1")
    template = PodTemplateSpec(metadata=ObjectMeta(labels=labels), spec=first.spec)
    spec = ReplicaSetSpec(selector=LabelSelector(match_labels=labels), template=template)
    owner = await world.client.create(ReplicaSet(metadata=ObjectMeta(name="web"), spec=spec))
    meta = ObjectMeta(
        name="first", namespace="default", labels=labels, owner_references=(owner_reference(owner),)
    )
    await world.client.create(replace(first, metadata=meta))
    await world.bound(1)

    async def scores():
        explanation = await ref.ask(Explain(replace(first, metadata=meta)), timeout=TIMEOUT)
        return {node.name: node.scores["PodTopologySpread"] for node in explanation.nodes if node.scores}

    async def spread():
        return await scores() == {"large": 66, "small": 100}

    await world.until(spread)


class Patient:
    """A plugin that permits a pod only when the test allows it."""

    name = "Patient"

    def permit(self, state, pod, node_name):
        return Status(Code.WAIT), 30.0


async def test_a_pod_waits_for_its_permit(world):
    await world.create_node("only")
    profile = Profile(plugins={**DEFAULT_PLUGINS, "Patient": 0})
    world.start(profiles=(profile,), registry={**IN_TREE_PLUGINS, "Patient": lambda _, __: Patient()})
    await world.client.create(pod("web"))

    async def waiting():
        return world.actors and world.actors[0].core.cycles["default-scheduler"].framework.waiting_pods

    (held,) = (await world.until(waiting)).values()
    assert held.pending_plugins == ("Patient",)

    async def is_nominated():
        held_pod = await world.client.get(Pod, "web")
        assert not held_pod.spec.node_name
        return held_pod.status.nominated_node_name == "only"

    await world.until(is_nominated)
    held.reject("Patient", "not yet")
    condition = await world.condition("web", "False")
    assert (condition.reason, condition.message) == ("Unschedulable", "0/1 nodes are available: 1 not yet.")

    async def is_free():
        return world.actors[0].core.cache.columns.pod_count[0] == 0

    await world.until(is_free)
    await world.create_node("second")
    (held,) = (await world.until(waiting)).values()
    held.allow("Patient")
    await world.bound(1)


async def test_a_higher_priority_pod_preempts_others(world):
    await world.create_node("only", cpu="2")
    world.start()
    for name in ("a", "b"):
        await world.client.create(pod(name, cpu="1", termination_grace_period_seconds=0))
    await world.bound(2)
    incoming = await world.client.create(pod("new", cpu="2", priority=10))

    async def is_bound():
        return (await world.client.get(Pod, "new")).spec.node_name == "only"

    await world.until(is_bound)

    async def events():
        found = [each for each in await world.event("Preempted") if each.involved_object.name in "ab"]
        return found if len(found) == 2 else None

    for event in await world.until(events):
        assert event.message == f"Preempted by pod {incoming.metadata.uid} on node only"


async def test_preemption_marks_the_victim_and_nominates_a_node_during_the_grace_period(world):
    await world.create_node("only", cpu="1")
    world.start()
    await world.client.create(pod("old", cpu="1"))
    await world.bound(1)
    await world.client.create(pod("new", cpu="1", priority=10))

    async def leaves():
        victim = await world.client.get(Pod, "old")
        return victim if victim.metadata.deletion_timestamp is not None else None

    (condition,) = (
        each for each in (await world.until(leaves)).status.conditions if each.type == DISRUPTION_TARGET
    )
    assert (condition.status, condition.reason, condition.message) == (
        "True",
        "PreemptionByScheduler",
        "default-scheduler: preempting to accommodate a higher priority pod",
    )

    async def is_nominated():
        return (await world.client.get(Pod, "new")).status.nominated_node_name == "only"

    await world.until(is_nominated)


async def test_a_request_for_the_caches_does_not_block_their_informers(world):
    """There are more pods than its mailbox has room for. The informer waits for the scheduler, which must
    therefore not wait for the informer.
    """
    for number in range(100):
        await world.client.create(pod(f"p{number}"))
    small = MailboxSpec(capacity=8)
    ref = world.system.spawn(lambda: SchedulerActor(world.transport()), name="small", mailbox=small)
    await ref.ask(WaitSchedulerSynced(), timeout=TIMEOUT)
    await world.create_node("n")
    await world.bound(40)


class Fragile:
    """Raises at one point of the binding cycle, the first time."""

    name = "Fragile"

    def __init__(self, point):
        self.broken = True

        async def call(state, pod, node_name):
            if self.broken:
                self.broken = False
                raise RuntimeError("it broke")
            return Status(Code.SKIP if point == "bind" else Code.SUCCESS)

        setattr(self, point, call if point != "post_bind" else lambda *_: 1 // 0)


@pytest.mark.parametrize("point", ["pre_bind", "bind", "post_bind"])
async def test_a_plugin_that_raises_while_binding_fails_one_pod(world, point):
    await world.create_node("only")
    plugins = {"Fragile": 0, **DEFAULT_PLUGINS}
    registry = {**IN_TREE_PLUGINS, "Fragile": lambda _, __: Fragile(point)}
    ref = world.start(profiles=(Profile(plugins=plugins),), registry=registry)
    for name in ("a", "b", "c"):
        await world.client.create(pod(name))
    await world.bound(3)
    if point != "post_bind":
        (event,) = await world.event("FailedScheduling")
        assert event.message == 'plugin "Fragile" failed with: RuntimeError: it broke'
    await world.at_rest(ref)
    assert len(world.actors) == 1


async def test_a_pod_that_changes_before_its_first_condition_is_written_gets_both(world):
    class Racing(Refusing):
        async def call(self, request):
            if request.subresource == "status":
                labels = {"metadata": {"labels": {"changed": "yes"}}}
                await world.client.patch(Pod, "web", labels, namespace="default")
            return await self._inner.call(request)

    world.start(transport=Racing(world.transport(), {}))
    await world.client.create(pod("web"))
    assert (await world.condition("web", "False")).reason == "Unschedulable"
    assert (await world.client.get(Pod, "web", namespace="default")).metadata.labels["changed"] == "yes"


async def test_a_binding_whose_response_is_lost_is_looked_up(world):
    await world.create_node("only", cpu="1")

    class Losing(Refusing):
        async def call(self, request):
            answer = await self._inner.call(request)
            if request.subresource == "binding" and request.name not in self.refused:
                self.refused.append(request.name)
                raise timeout_error("no answer in time")
            return answer

    ref = world.start(transport=Losing(world.transport(), {}))
    await world.client.create(pod("web", cpu="1"))
    await world.bound(1)
    await world.event("Scheduled")
    await world.at_rest(ref)


async def test_pods_that_change_while_they_are_bound(world):
    await world.create_node("only")
    ref = world.start()

    async def create(name):
        made = await world.client.create(pod(name, cpu="1m"))
        for value in "xyz":
            patch = {"metadata": {"labels": {"changed": value}}}
            await world.client.patch(Pod, name, patch, namespace=made.metadata.namespace)

    await asyncio.gather(*(create(f"p{i}") for i in range(100)))
    await world.bound(100)
    await world.at_rest(ref)
    assert len(world.actors) == 1


async def test_many_requests_do_not_stop_the_scheduler(world):
    ref = world.start()
    with pytest.raises(KeyError):
        await ref.ask(Explain(pod("web", scheduler_name="other")), timeout=TIMEOUT)
    await world.at_rest(ref)
    assert len(world.actors) == 1
