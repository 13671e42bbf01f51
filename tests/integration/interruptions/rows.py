"""One row for each public coroutine, stream and context manager.

A row uses its calls from start to end, and checks their results. It must work again after it was interrupted at any point.
"""

import asyncio
from collections.abc import Callable
from contextlib import aclosing, suppress
from functools import partial
from typing import NamedTuple

from aiohttp import web

import kube
from kube import Cluster, Controller, Dashboard, Informer, Operator
from kube.actors import Actor, ActorSystem, InformerFactory, MailboxSpec
from kube.actors.controller_manager import gather_api_calls
from kube.api.types.authentication_v1 import TokenRequest
from kube.api.types.core_v1 import Binding, ObjectReference, Pod, Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.concurrency.tasks import TaskOwner
from kube.simulation import LoopClock
from kube.store import Put, Txn
from kube.types import TypedClient
from tests.cri.programs.workloads import build_pod, connect, idle
from tests.integration.interruptions.world import (
    SLOW_KIND,
    Awaited,
    build_object,
    close_repeatedly,
    finally_calling,
    new_name,
    read_impatiently,
)
from tests.store.waiting import until

BARE = {"nodes": 0, "controllers": (), "scheduler": False}
LOCAL = ("in process",)
ASYNC_CLIENTS = (*LOCAL, "https")
CLIENTS = (*ASYNC_CLIENTS, "blocking")
CLUSTERS = (*LOCAL, "blocking")
STORES = ("store", "etcd")
ACTORS = ("actors",)


class Row(NamedTuple):
    names: list[str]
    """The covered calls. A class stands for its use in ``with`` and ``for``."""
    ways: tuple[str, ...]
    run: Callable


ROWS = []
WITHOUT_ROW = {
    "users implement it": "Actor.on_failure Actor.on_overflow Actor.on_start Actor.on_stop ManagedController.reconcile",
    "it never waits": "Rule because",
    "it only creates or closes a client": "BlockingClient.as_user BlockingClient.close BlockingClient.from_kubeconfig",
}


def row(names, ways):
    return lambda run: ROWS.append(Row(names.split(), ways, run))


async def run_briefly(endless, has_begun):
    """Cancels a call that never returns, and raises its error if it has one."""
    async with TaskOwner("row", on_error=lambda *_: None) as tasks, finally_calling(tasks.aclose):
        task = tasks.start(endless, name="endless")
        await until(lambda: task.done() or has_begun(), pause=0.001)
        if task.done():
            task.result()


# The client

CALLS = {
    "apply": lambda client: client.apply([build_object(), build_object()]),
    "create": lambda client: client.create(build_object()),
    "create_from_manifest": lambda client: client.create_from_manifest([build_object(), build_object()]),
    "create_subresource": lambda client: client.create_subresource("sa", "default", "token", TokenRequest()),
    "delete_collection": lambda client: client.delete_collection("secrets", namespace="kube-public"),
    "discover": lambda client: client.discover("deploy"),
    "events": lambda client: client.events("pod/web"),
    "exec": lambda client: client.exec("simulated", "true", check=False),
    "get": lambda client: client.get("pod/web"),
    "get_scale": lambda client: client.get_scale("deployment/idle"),
    "get_subresource": lambda client: client.get_subresource("pod", "web", "status"),
    "learn_custom_resources": lambda client: client.learn_custom_resources(),
    "list": lambda client: client.list("pods"),
    "logs": lambda client: client.logs("web", tail_lines=2),
    "patch": lambda client: client.patch("deployment/idle", {"metadata": {"labels": {"a": new_name()}}}),
    "scale": lambda client: client.scale("deployment/idle", 0),
    "version": lambda client: client.version(),
    "why": lambda client: client.why("pod/web"),
}
for _name, _call in CALLS.items():
    row(f"Client.{_name}", CLIENTS)(lambda world, call=_call: call(world.client))

WRITES = {
    "bind": lambda client, pod: client.bind(
        Binding(metadata=pod.metadata, target=ObjectReference(name="absent"))
    ),
    "delete": lambda client, pod: client.delete(pod),
    "evict": lambda client, pod: client.evict(pod),
    "record_event": lambda client, pod: client.record_event(pod, "Seen", "It was seen."),
    "set_condition": lambda client, pod: client.set_condition(pod, "Seen", True, reason="Seen"),
    "update": lambda client, pod: client.update(pod),
    "update_status": lambda client, pod: client.update_status(pod),
    "update_subresource": lambda client, pod: client.update_subresource(
        "pod", pod.metadata.name, "status", pod
    ),
}


def build_unscheduled_pod():
    return build_pod(new_name(), image="other", spec={"schedulerName": "none"})


async def write_new_pod(write, world):
    await write(world.client, await world.client.create(build_unscheduled_pod()))


for _name, _call in WRITES.items():
    row(f"Client.{_name}", CLIENTS)(partial(write_new_pod, _call))


@row("Client.update_scale", CLIENTS)
async def _(world):
    with suppress(kube.ConflictError):
        await world.client.update_scale("deployment", "idle", await world.client.get_scale("deployment/idle"))


@row("Client.get", (*CLIENTS, "stalling https"))
async def _(world):
    assert await world.client.get("secret/absent", missing_ok=True) is None
    with suppress(kube.InvalidError):
        await world.client.create(Secret(metadata=ObjectMeta(name="In_valid")))
    with (
        world.cluster.faults.drop(resource="secrets", name="dropped", optional=True),
        suppress(kube.ApiError),
    ):
        await world.client.delete("secret/dropped")


@row("Client.wait_for Client.wait_for_deletion", CLIENTS)
async def _(world):
    secret = await world.client.create(build_object())
    await world.client.wait_for(secret, lambda _: True)
    with suppress(TimeoutError):
        await world.client.wait_for(secret, lambda _: False, timeout=0.01)
    with suppress(TimeoutError):
        await world.client.wait_for_deletion(secret, timeout=0.01)
    await world.client.delete(secret)
    await world.client.wait_for_deletion(secret)


@row("Client.watch ClientWatch ClientWatch.aclose BlockingStream BlockingStream.close", CLIENTS)
async def _(world):
    created = await world.client.create(build_object("LimitRange"))
    async with world.client.watch(
        SLOW_KIND, field_selector=f"metadata.name={created.metadata.name}"
    ) as events:
        assert (await read_impatiently(events.__anext__)).type == "ADDED"
        if not isinstance(world.cluster, Awaited):  # there, an interruption could leave the rule in force
            world.cluster.faults.break_watches(resource=SLOW_KIND, optional=True).remove()
        await world.client.delete(created)
        assert (await read_impatiently(events.__anext__)).type == "DELETED"
        await close_repeatedly(events.aclose)


@row("ClientWatch.start", ASYNC_CLIENTS)
async def _(world):
    await world.client.create(build_object("LimitRange"))
    for options in ({}, {"timeout_seconds": 600}):
        async with aclosing(world.client.watch(SLOW_KIND, **options)) as events:
            await read_impatiently(events.start)
            await anext(events)


@row("Client.follow_logs", (*CLIENTS, "stalling https"))
async def _(world):
    lines = world.client.follow_logs("web", tail_lines=1)
    async with finally_calling(lines.aclose):
        try:
            numbers = [int(await read_impatiently(lines.__anext__)) for _ in range(3)]
        except StopAsyncIteration:
            assert not world.is_program_running, "the log has ended before its container"
            raise
        assert numbers == list(range(numbers[0], numbers[0] + 3))
        await close_repeatedly(lines.aclose)


@row("Client.port_forward BlockingContext", CLIENTS)
async def _(world):
    async with world.client.port_forward("web", 8080) as port, connect(("127.0.0.1", port)) as (reader, _):
        assert await reader.readexactly(4) == b"web\n"


@row("Client Client.aclose", LOCAL)
async def _(world):
    async with kube.Client.from_kubeconfig(world.cluster.kubeconfig()) as client:
        await client.get("pod/web")
        await close_repeatedly(client.aclose)


@row(
    "TypedClient.create TypedClient.delete TypedClient.discover TypedClient.get TypedClient.patch TypedClient.update_status",
    ASYNC_CLIENTS,
)
async def _(world):
    client = TypedClient(world.client.transport)
    await client.discover(Pod)
    name = (await client.create(kube.from_dict(build_unscheduled_pod()))).metadata.name
    await client.update_status(await client.get(Pod, name))
    await client.patch(Pod, name, {"metadata": {"labels": None}})
    await client.delete(Pod, name)


row("Gather.__call__", LOCAL)(lambda world: gather_api_calls([partial(world.client.list, "services")] * 2))
row("ask_why", ASYNC_CLIENTS)(lambda world: kube.ask_why(world.client, "web"))


@row("Informer Informer.aclose Informer.wait_reached Informer.wait_synced", ASYNC_CLIENTS)
async def _(world):
    async with Informer(world.client, "serviceaccounts") as informer:
        await read_impatiently(informer.wait_synced)
        created = await world.client.create(build_object("ServiceAccount"))
        await read_impatiently(partial(informer.wait_reached, created.metadata.resource_version))
        await close_repeatedly(informer.aclose)


# Controllers


def create_controller(seen):
    async def reconcile(service, _):
        seen.append(service)

    return Controller("services", reconcile)


for _name, _wrap in {"Controller": lambda each: each, "Operator": lambda each: Operator([each])}.items():

    @row(f"{_name}.run", ASYNC_CLIENTS)
    async def _(world, wrap=_wrap):
        seen = []
        await run_briefly(wrap(create_controller(seen)).run(world.client, lease=new_name()), lambda: seen)

    @row(f"{_name}.running", ASYNC_CLIENTS)
    async def _(world, wrap=_wrap):
        async with wrap(create_controller([])).running(world.client, listen=("127.0.0.1", 0)):
            await world.client.get("pod/web")


@row("KubeServer.running KubeServer.report BlockingRule", ("blocking",))
async def _(world):
    async with world.cluster.running(create_controller([])):
        await world.cluster.report()
    with world.cluster.faults.fail(resource="podtemplates", optional=True) as rule:
        rule.remove()


# The cluster


@row("Cluster Cluster.start Cluster.stop Cluster.wait", ACTORS)
async def _(_):
    cluster = Cluster(**BARE)
    async with cluster:
        with suppress(TimeoutError):
            async with asyncio.timeout(0):
                await cluster.wait()
        await cluster.client.get("namespace/default")
        await close_repeatedly(cluster.stop)


row("Cluster.address", CLUSTERS)(lambda world: world.cluster.address("web", 80))
row("Cluster.advance", CLUSTERS)(lambda world: world.cluster.advance(0.01))
row("Cluster.settled", CLUSTERS)(lambda world: world.cluster.settled(0.01))
row("Cluster.health", CLUSTERS)(lambda world: world.cluster.health())
row("Cluster.snapshot", CLUSTERS)(lambda world: world.cluster.snapshot())
row("PodProgram.address", LOCAL)(lambda world: world.pod.address("web", 80))


async def ensure_node(world, name):
    if await world.client.get("node", name, missing_ok=True) is None:
        await world.cluster.add_node(name)


@row("Cluster.add_node Cluster.kill_node", CLUSTERS)
async def _(world):
    with suppress(KeyError):
        await world.cluster.kill_node("added")
    await world.cluster.add_node("added")


@row("Cluster.set_program Cluster.remove_program", CLUSTERS)
async def _(world):
    await world.cluster.set_program("released", idle)
    await world.cluster.remove_program("released")
    assert "released" not in [each.image for each in world.cluster.config.image_rules]


@row("Cluster.repair_node", CLUSTERS)
async def _(world):
    await ensure_node(world, "killed")
    await world.cluster.repair_node("killed")
    assert "out-of-service" not in str((await world.client.get("node/killed")).spec.taints)
    await world.cluster.kill_node("killed", evict=True)
    await world.cluster.repair_node("killed")


@row("Cluster.fail_node Cluster.drain", CLUSTERS)
async def _(world):
    await ensure_node(world, "failed")
    for kind in ("power", "partition"):
        await world.cluster.fail_node("failed", kind)
        await world.cluster.repair_node("failed")
    await world.cluster.drain("failed")


@row("Cluster.start_component Cluster.stop_component", CLUSTERS)
async def _(world):
    with suppress(KeyError):
        await world.cluster.stop_component("scheduler")
    await world.cluster.start_component("scheduler")


@row("Dashboard.start Dashboard.stop", LOCAL)
async def _(world):
    dashboard = Dashboard(world.cluster)
    async with finally_calling(dashboard.stop):
        await dashboard.start()
        await close_repeatedly(dashboard.stop)


@row("PodProgram.serve", LOCAL)
async def _(world):
    iterations = iter(range(10))
    await run_briefly(world.pod.serve(web.Application(), 9090), lambda: next(iterations, None) is None)


# Actors


class Echo(Actor):
    async def receive(self, message):
        await asyncio.sleep(0)
        return await message(self.context) if callable(message) else message

    async def on_stop(self):
        await asyncio.sleep(0)


def define_actor():
    """Rows run side by side, so each needs its own class for ``stop_all``."""
    return type("Own", (Echo,), {})


@row(
    "ActorSystem.start ActorSystem.stop_actor ActorSystem.stop_all Context.start Ref.ask Ref.tell_wait Ref.wait_stopped",
    ACTORS,
)
async def _(world):
    own = define_actor()
    async with finally_calling(partial(world.system.stop_all, own)):
        ref = await world.system.start(own, name=new_name(), mailbox=MailboxSpec(1))
        for number in range(3):
            await ref.tell_wait(number)
        child = await ref.ask(lambda context: context.start(own, name="child"), timeout=600)
        assert await child.ask("a", timeout=600) == "a"
        await close_repeatedly(partial(world.system.stop_actor, child, drain=True))
        await world.system.stop_all(own)
        await ref.wait_stopped()


@row("ActorSystem ActorSystem.stop ActorSystem.wait", ACTORS)
async def _(_):
    system = ActorSystem()
    async with finally_calling(system.stop), system:
        await system.start(Echo, name="echo")
        await asyncio.gather(system.wait(), close_repeatedly(system.stop))


@row("InformerFactory.wait_synced ActorInformer.wait_reached ActorInformer.wait_synced", ASYNC_CLIENTS)
async def _(world):
    async def create_factory(context):
        factory = InformerFactory(context, world.client.transport, world.client.resources)
        return factory, factory.informer("services")

    own = define_actor()
    async with finally_calling(partial(world.system.stop_all, own)):
        ref = await world.system.start(own, name=new_name())
        factory, informer = await ref.ask(create_factory, timeout=600)
        await read_impatiently(factory.wait_synced)
        await informer.wait_synced()
        changed = await world.client.patch("service/web", {"metadata": {"annotations": {"a": new_name()}}})
        await informer.wait_reached(changed.metadata.resource_version)


@row("LoopClock.sleep TaskOwner", ACTORS)
async def _(_):
    async with TaskOwner("row") as tasks:
        tasks.start(LoopClock(0).sleep(600), name="sleep")
        await LoopClock(0).sleep(0.001)
        await close_repeatedly(tasks.aclose)


# The store

STORE_CALLS = {
    "Store.current_revision": lambda store: store.current_revision(),
    "Store.delete_range": lambda store: store.delete_range(b"a"),
    "Store.leases": lambda store: store.leases(),
    "Store.optimistic_delete": lambda store: store.optimistic_delete(b"a", 2),
    "Store.optimistic_put": lambda store: store.optimistic_put(b"a", b"", 0),
    "Store.put": lambda store: store.put(b"a", b""),
    "Store.range StoreClient.range": lambda store: store.range(b"a"),
    "Store.status": lambda store: store.status(),
    "Store.txn": lambda store: store.txn(Txn(success=(Put(b"a", b""), Put(b"b", b"")))),
    "StoreClient.delete": lambda store: store.delete(b"a"),
    "StoreClient.get": lambda store: store.get(b"a"),
}
for _name, _call in STORE_CALLS.items():
    row(_name, STORES)(lambda world, call=_call: call(world.store))


@row("Store.compact", STORES)
async def _(world):
    await world.store.compact((await world.store.put(b"a", b"")).revision)


@row("Store.grant Store.keep_alive Store.revoke Store.time_to_live", STORES)
async def _(world):
    lease = (await world.store.grant(600)).id
    await world.store.keep_alive(lease)
    await world.store.time_to_live(lease)
    await world.store.revoke(lease)


@row("Store.watch StoreClient.watch PendingWatch WatchStream.next", STORES)
async def _(world):
    key = new_name().encode()
    async with world.store.watch(key) as watch:
        for value in (b"1", b"2"):
            with suppress(TimeoutError):
                async with asyncio.timeout(0):
                    await watch.next()
            await world.store.put(key, value)
            assert [each.kv.value for each in (await read_impatiently(watch.next)).events] == [value]
        watch.cancel()


@row("StoreClient.lease StoreClient.lock", STORES)
async def _(world):
    async with world.store.lock("lock", ttl=600), world.store.lease(600) as lease:
        await world.store.put(b"leased", b"", lease.id)


@row("StoreClient.election StoreClient.get_elected HeldLock.proclaim", STORES)
async def _(world):
    async with world.store.election("election", b"1", ttl=600) as held:
        await held.proclaim(b"2")
        assert await world.store.get_elected("election") == b"2"


@row("EmbeddedStore.move_leader EmbeddedStore.start_member EmbeddedStore.stop_member", ("store",))
async def _(world):
    await world.store.move_leader(2 if world.store.leader == 1 else 1)
    with suppress(ValueError):
        await world.store.stop_member(3)
    await world.store.start_member(3)


@row("open_store", ACTORS)
async def _(_):
    async with kube.open_store(keep_revisions=2) as store:
        await store.put(b"a", b"")
