"""The informers of actors, with a small API server in memory."""

import asyncio
import re
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from kube.actors.informer import ActorInformer, InformerFactory, InformerFeed, ListWatchScope
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec, Overflow
from kube.actors.runtime.ref import Ref
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Node, Pod, PodSpec
from kube.apimachinery import errors
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.watch import WatchEvent
from kube.base.cause import CURRENT, Cause
from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.client.cache.mutation_detector import CacheMutatedError, MutationDetector
from kube.client.cache.reflector import Reflector
from kube.client.cache.store import Indexer
from kube.client.keys import meta_namespace_key
from tests.clock import FakeClock
from tests.cluster.harness import EPOCH, on_virtual_time
from tests.models import for_each_seed, now

sys.path.append(str(Path(__file__).parent.parent / "client"))

from memory_api import MemoryApi


def pod(name: str, *, node: str = "", namespace: str = "default", **labelled: str) -> Pod:
    return Pod(
        metadata=ObjectMeta(name=name, namespace=namespace, labels=labelled), spec=PodSpec(node_name=node)
    )


def enqueue(ref: Ref[Any]) -> Any:
    """A handler that sends ``ref`` the key of each changed object."""
    return lambda old, new: ((ref, meta_namespace_key(new or old)),)


class Recorder(Actor[Any]):
    """Records its messages and their causes."""

    def __init__(self, heard: list[Any], causes: list[Cause | None]) -> None:
        self.heard = heard
        self.causes = causes

    def receive(self, message: Any) -> None:
        self.heard.append(message)
        self.causes.append(CURRENT.get())


class Busy(Recorder):
    """Handles no message until the gate opens."""

    def __init__(self, heard: list[Any], causes: list[Cause | None], gate: asyncio.Event) -> None:
        super().__init__(heard, causes)
        self.gate = gate

    async def receive(self, message: Any) -> None:
        await self.gate.wait()
        super().receive(message)


class Owner(Actor[Any]):
    """The actor that owns the informers."""


class World:
    def __init__(self, system: ActorSystem, clock: FakeClock) -> None:
        self.system = system
        self.clock = clock
        self.api = MemoryApi()
        self.heard: list[Any] = []
        self.causes: list[Cause | None] = []
        self.detector = MutationDetector()
        owner = Owner()
        self.owner = system.spawn(lambda: owner, name="informers")
        self.factory = InformerFactory(
            owner.context, self.api.transport(), self.api.resources, detector=self.detector
        )

    def recorder(self, spec: MailboxSpec | None = None) -> Ref[Any]:
        return self.system.spawn(lambda: Recorder(self.heard, self.causes), name="recorder", mailbox=spec)

    def busy(self, gate: asyncio.Event, *, capacity: int) -> Ref[Any]:
        spec = MailboxSpec(capacity=capacity)
        return self.system.spawn(lambda: Busy(self.heard, self.causes, gate), name="busy", mailbox=spec)

    def verbs(self) -> list[str]:
        return [request.verb for request in self.api.requests]


async def settle(turns: int = 50) -> None:
    for _ in range(turns):
        await asyncio.sleep(0)


@pytest.fixture
async def world() -> AsyncIterator[World]:
    clock = FakeClock()
    async with ActorSystem(clock=clock, rng=SeededRandom(7)) as system:
        made = World(system, clock)
        yield made
        made.detector.verify()


def names(informer: ActorInformer[Any]) -> list[str]:
    return [obj.metadata.name for obj in informer.lister.list()]


async def test_an_informer_lists_and_then_watches(world: World):
    world.api.put(pod("a"))
    informer = world.factory.informer(Pod)
    assert not informer.has_synced
    await informer.wait_synced()
    assert names(informer) == ["a"]
    await settle()
    world.api.put(pod("b"))
    world.api.remove(pod("a"))
    await settle()
    assert names(informer) == ["b"]
    assert world.verbs() == ["list", "watch"]
    assert (
        world.api.requests[0].options.resource_version is None
    )  # the latest version, because other clients may have just written
    assert world.api.requests[1].options.allow_watch_bookmarks


async def test_one_informer_serves_all_handlers_of_a_resource(world: World):
    assert world.factory.informer(Pod) is world.factory.informer(("", "v1", "pods"))
    assert world.factory.informer(Pod) is not world.factory.informer(Node)
    await world.factory.wait_synced()
    assert world.factory.has_synced
    assert world.verbs().count("list") == 2


async def test_a_handler_gets_existing_objects_then_the_end_of_the_list_then_changes(world: World):
    for name in "ab":
        world.api.put(pod(name))
    informer = world.factory.informer(Pod)
    ref = world.recorder()
    informer.add_handler("test", enqueue(ref), on_synced=[(ref, "synced")])
    await settle()
    world.api.put(pod("a"))
    await settle()
    assert world.heard == ["default/a", "default/b", "synced", "default/a"]


async def test_without_a_handler_only_the_initial_sync_is_reported(world: World):
    world.api.put(pod("a"))
    informer = world.factory.informer(Pod)
    ref = world.recorder()
    informer.add_handler("test", None, on_synced=[(ref, "synced")])
    await settle()
    world.api.put(pod("b"))
    await settle()
    assert (world.heard, names(informer)) == (["synced"], ["a", "b"])


async def test_a_late_handler_gets_the_content_of_the_cache(world: World):
    world.api.put(pod("a"))
    informer = world.factory.informer(Pod)
    await informer.wait_synced()
    ref = world.recorder()
    informer.add_handler("test", lambda old, new: [(ref, (old, new))], on_synced=[(ref, "synced")])
    await settle()
    a = informer.lister.get("default", "a")
    assert world.heard == [(None, a), "synced"]


async def test_a_handler_of_the_same_name_replaces_and_starts_over(world: World):
    world.api.put(pod("a"))
    informer = world.factory.informer(Pod)
    ref = world.recorder()
    informer.add_handler("test", lambda _, new: [(ref, ("first", new.metadata.name))])
    await settle()
    informer.add_handler("test", lambda _, new: [(ref, ("second", new.metadata.name))])
    await settle()
    world.api.put(pod("b"))
    await settle()
    informer.remove_handler("test")
    world.api.put(pod("c"))
    await settle()
    assert world.heard == [("first", "a"), ("second", "a"), ("second", "b")]


async def test_after_a_timeout_the_watch_resumes_from_the_last_resource_version(world: World):
    informer = world.factory.informer(Pod)
    await settle()
    world.api.put(pod("a"))
    world.api.bookmark()
    await settle()
    world.api.close_watches()
    world.api.put(pod("b"))
    await settle()
    assert names(informer) == ["a", "b"]
    assert world.verbs() == ["list", "watch", "watch"]


async def test_410_causes_a_new_list_that_reports_missed_deletions(world: World):
    for name in ("stays", "goes"):
        world.api.put(pod(name))
    informer = world.factory.informer(Pod)
    ref = world.recorder()
    informer.add_handler(
        "test", lambda old, new: [(ref, (old and old.metadata.name, new and new.metadata.name))]
    )
    await settle()
    world.heard.clear()
    gate = world.api.hold()
    world.api.close_watches(errors.expired("too old resource version"))
    world.api.remove(pod("goes"))
    world.api.put(pod("comes"))
    world.api.compact()
    gate.set()
    await settle()
    assert world.heard == [("goes", None), (None, "comes")]
    assert world.verbs() == ["list", "watch", "list", "watch"]


async def test_a_list_that_fails_is_tried_again_with_back_off(world: World):
    world.api.fail("list", errors.service_unavailable("no leader"), times=2)
    informer = world.factory.informer(Pod)
    await settle()
    assert world.verbs() == ["list"]
    world.clock.advance(1.6)
    await settle()
    assert world.verbs() == ["list", "list"]
    world.clock.advance(1.6)
    await settle()
    assert world.verbs() == ["list", "list"]
    world.clock.advance(1.6)
    await settle()
    assert informer.has_synced


async def test_metrics_show_the_progress_of_a_cache(world: World):
    world.api.put(pod("a"))
    informer = world.factory.informer(Pod)
    await informer.wait_synced()
    labels = 'group="",name="kube-[a-z-]*",resource="pods",version="v1"'
    text = world.system.metrics.render().decode()
    assert re.search(rf"^informer_queued_items\{{{labels}\}} 0.0$", text, re.MULTILINE)
    version = float(informer.lister.resource_version)
    assert re.search(rf"^informer_store_resource_version\{{{labels}\}} {version}$", text, re.MULTILINE)
    await world.system.stop_actor(world.owner)
    assert "informer_store_resource_version" not in world.system.metrics.render().decode()


async def test_a_resource_that_is_not_served_is_synced_and_empty(world: World):
    world.api.fail("list", errors.generic_server_response(404, "GET"))
    informer = world.factory.informer(Pod)
    await informer.wait_synced()
    assert len(informer.lister) == 0


async def test_a_full_mailbox_closes_the_watch_and_the_stream_goes_on_without_a_gap(world: World):
    informer = world.factory.informer(Pod)
    ref = world.recorder(MailboxSpec(capacity=10_000))
    informer.add_handler("test", enqueue(ref))
    await settle()
    for number in range(1000):
        world.api.put(pod(f"p{number}"))
    assert world.api.watchers == []
    await settle()
    assert len(informer.lister) == 1000
    assert world.heard == [f"default/p{number}" for number in range(1000)]
    assert world.verbs() == ["list", "watch", "watch"]
    [broken] = [
        line
        for line in world.system.metrics.render().decode().splitlines()
        if line.startswith("informer_streams_broken_total ")
    ]
    assert broken.endswith(" 1.0")


async def test_a_receiver_without_room_slows_the_informer_and_loses_nothing(world: World):
    for number in range(300):
        world.api.put(pod(f"p{number}"))
    informer = world.factory.informer(Pod)
    ref = world.recorder(MailboxSpec(capacity=4))
    informer.add_handler("test", enqueue(ref), on_synced=[(ref, "synced")])
    await settle(2000)
    assert world.heard == [f"default/p{number}" for number in range(300)] + ["synced"]


async def test_a_long_list_is_delivered_over_several_loop_iterations(world: World):
    for number in range(1000):
        world.api.put(pod(f"p{number}"))
    informer = world.factory.informer(Pod)
    ref = world.recorder(MailboxSpec(capacity=10_000))
    longest = 0
    depth = 0

    def handler(_: Pod | None, new: Pod | None) -> list[tuple[Ref[Any], Any]]:
        nonlocal longest, depth
        depth += 1
        longest = max(longest, depth)
        if depth == 1:
            asyncio.get_running_loop().call_soon(turned)
        return [(ref, new)]

    def turned() -> None:
        nonlocal depth
        depth = 0

    informer.add_handler("test", handler)
    await settle(200)
    assert len(world.heard) == 1000
    assert longest <= 512


async def test_an_exception_in_a_handler_does_not_affect_others(world: World, caplog: Any):
    informer = world.factory.informer(Pod)
    ref = world.recorder()

    def broken(_: Pod | None, new: Pod | None) -> list[tuple[Ref[Any], Any]]:
        if new is not None and new.metadata.name == "b":
            raise RuntimeError("a bug")
        return [(ref, "broken")]

    informer.add_handler("broken", broken)
    informer.add_handler("sound", enqueue(ref))
    await settle()
    for name in "abc":
        world.api.put(pod(name))
    await settle()
    assert [key for key in world.heard if key != "broken"] == [f"default/{name}" for name in "abc"]
    assert world.heard.count("broken") == 2
    [line] = caplog.records
    assert (line.fields["handler"], line.fields["key"], line.exc_info[0]) == (
        "broken",
        "default/b",
        RuntimeError,
    )
    assert world.verbs() == ["list", "watch"]


async def test_waiting_messages_keep_their_cause(world: World):
    gate = asyncio.Event()
    ref = world.busy(gate, capacity=1)
    world.factory.informer(Pod).add_handler("test", enqueue(ref))
    await settle()
    causes = [Cause(f"c{number}", "kubectl apply") for number in range(3)]
    [watcher] = world.api.watchers
    stamped = (world.api.stamp(pod(name), uid=name) for name in "abc")
    watcher.sink.deliver(
        [WatchEvent("ADDED", obj, cause) for obj, cause in zip(stamped, causes, strict=True)]
    )
    await settle()
    gate.set()
    await settle()
    assert world.heard == ["default/a", "default/b", "default/c"]
    assert world.causes == causes


async def test_the_informers_end_with_the_actor_that_asked_for_them(world: World):
    world.factory.informer(Pod)
    await settle()
    assert len(world.api.watchers) == 1
    await world.system.stop_actor(world.owner)
    assert world.api.watchers == []


async def test_messages_carry_the_cause_of_their_event(world: World):
    informer = world.factory.informer(Pod)
    ref = world.recorder()
    informer.add_handler("test", enqueue(ref))
    await settle()
    cause = Cause("c1", "kubectl apply")
    [watcher] = world.api.watchers
    a, b = (world.api.stamp(pod(name), uid=name) for name in "ab")
    watcher.sink.deliver((WatchEvent("ADDED", a, cause), WatchEvent("ADDED", b)))
    await settle()
    assert world.causes == [cause, None]


async def test_an_index_can_be_added_at_any_time(world: World):
    world.api.put(pod("a", node="n1"))
    informer = world.factory.informer(Pod)
    await informer.wait_synced()
    informer.add_index("node", lambda obj: (obj.spec.node_name,))
    await settle()
    world.api.put(pod("b", node="n1"))
    await settle()
    assert [obj.metadata.name for obj in informer.lister.by_index("node", "n1")] == ["a", "b"]


async def test_keys_may_coalesce(world: World):
    informer = world.factory.informer(Pod)
    gate = asyncio.Event()
    heard: list[str] = []

    class Slow(Actor[str]):
        mailbox = MailboxSpec(capacity=4, overflow=Overflow.COALESCE, key=str)

        async def receive(self, message: str) -> None:
            heard.append(message)
            await gate.wait()

    ref = world.system.spawn(Slow, name="slow")
    informer.add_handler("test", enqueue(ref))
    await settle()
    for _ in range(5):
        world.api.put(pod("a"))
        await settle()
    gate.set()
    await settle()
    assert heard == ["default/a", "default/a"]


async def test_the_detector_finds_changes_of_cached_objects(world: World):
    world.api.put(pod("a", app="web"))
    informer = world.factory.informer(Pod)
    await informer.wait_synced()
    await settle()
    shared: Any = informer.lister.get("default", "a")
    labelled = shared.metadata.labels
    labelled["app"] = "db"
    with pytest.raises(CacheMutatedError, match="Pod default/a"):
        world.detector.verify()
    labelled["app"] = "web"


class Kubelet(Actor[Any]):
    """An actor with its own watch."""

    mailbox = MailboxSpec(capacity=4, overflow=Overflow.CLOSE)

    def __init__(self, world: World) -> None:
        self.world = world

    def on_start(self) -> None:
        selection = ListWatchScope(self.world.api.row(Pod()), field_selector="spec.nodeName=n1")
        reflector: Reflector[Pod] = Reflector(Indexer(), SeededRandom(1))
        self.stream = InformerFeed(self.context, self.world.api.transport(), selection, reflector)
        self.stream.start()

    def on_stop(self) -> None:
        self.stream.stop()

    def on_overflow(self, lost: int) -> None:  # the lost events come again
        self.stream.start()

    def receive(self, message: Any) -> None:
        if isinstance(message, str):
            self.world.heard.append(message)
            return
        self.world.heard += [
            (old and old.metadata.name, new and new.metadata.name)
            for old, new in self.stream.receive(message)
        ]


async def test_any_actor_can_have_a_stream_of_its_own(world: World):
    world.api.put(pod("a", node="n1"))
    ref = world.system.spawn(lambda: Kubelet(world), name="kubelet")
    await settle()
    ref.tell("between")
    world.api.put(pod("a", node="n1"))
    world.api.put(pod("b", node="n2"))
    world.api.remove(pod("a"))
    await settle()
    assert world.heard == [(None, "a"), "between", ("a", "a"), ("a", None)]


async def test_a_stream_whose_actors_mailbox_is_full_goes_on_without_a_gap(world: World):
    world.system.spawn(lambda: Kubelet(world), name="kubelet")
    await settle()
    for number in range(50):
        world.api.put(pod(str(number), node="n1"))
    assert world.api.watchers == []
    for _ in range(20):
        world.clock.advance(0.1)
        await settle(10)
    assert world.heard == [(None, str(number)) for number in range(50)]


async def test_only_a_change_that_enqueues_a_key_is_a_cause_of_the_backlog(world: World):
    causes: set[str] = set()
    informer = world.factory.informer(Pod)
    informer.add_key_subscriber(
        "labels",
        lambda _, new: iter(new.metadata.labels),
        world.recorder(),
        missed=str,
        on_synced="synced",
        causes=causes,
    )
    for labels, expected in (({}, set()), ({"app": "web"}, {"pods"})):
        world.api.put(pod("a", **labels))
        await settle()
        assert causes == expected


@on_virtual_time
async def test_a_burst_of_changes_takes_few_iterations():
    clock = FakeClock()
    async with ActorSystem(clock=clock) as system:
        world = World(system, clock)
        informer = world.factory.informer(Pod)
        informer.add_handler("count", lambda _, new: world.heard.append(new))
        await settle()
        for number in range(400):
            world.api.put(pod(f"p{number}"))
        await settle(8)
        assert len(world.heard) == 400


@for_each_seed
async def test_a_slow_listener_gets_each_change_in_order_although_the_inbox_overflows(rng, monkeypatch):
    async def listen(_, new):
        world.heard.append((new, now()))
        await asyncio.sleep(int(new.metadata.labels["seconds"]))
        assert informer.queued_messages <= 3

    monkeypatch.setattr("kube.client.cache.shared_informer.INBOX_SIZE", 3)
    async with ActorSystem(clock=LoopClock(EPOCH)) as system:
        world, expected, free_at = World(system, system.clock), [], 0
        informer = world.factory.informer(Pod)
        await asyncio.sleep(1)
        informer.listen(listen, replay=False)
        for number in range(30):
            seconds, start = rng.randint(1, 3), max(now(), free_at)
            written = world.api.put(pod(rng.choice("abc"), seconds=str(seconds), number=str(number)))
            expected.append((written, pytest.approx(start, abs=0.1)))
            free_at = start + seconds
            await asyncio.sleep(rng.choice([0, 0, 0, 1, 5]))
        await asyncio.sleep(100)
        assert world.heard == expected
        assert world.verbs().count("watch") > world.verbs().count("list") == 1
