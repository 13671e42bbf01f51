import asyncio

import pytest

from kube import Cluster
from kube.actors import (
    Actor,
    ActorStoppedError,
    Added,
    Deleted,
    InformerFactory,
    MailboxSpec,
    Modified,
    Overflow,
    Restart,
    Synced,
    subscribe,
)
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from tests.cluster.harness import EPOCH, on_virtual_time


def build_cluster():
    return Cluster(nodes=0, clock=LoopClock(EPOCH), seed=1)


async def create_all(client, names):
    return [
        await client.create(ConfigMap(metadata=ObjectMeta(name=name, labels={"mine": "yes"})))
        for name in names
    ]


class Reader(Actor):
    """Takes a second for each message. Each instance appends a list of its messages to ``lives``."""

    def __init__(self, client, lives, kind=ConfigMap):
        self.client = client
        self.kind = kind
        self.seen = []
        lives.append(self.seen)

    def on_start(self):
        subscribe(self.context, self.client, self.kind, label_selector={"mine": "yes"})

    async def receive(self, message):
        await asyncio.sleep(1)
        self.seen.append(message)


@pytest.mark.parametrize(
    "mailbox",
    [
        MailboxSpec(2),
        MailboxSpec(2, Overflow.CLOSE),
        MailboxSpec(2, Overflow.COALESCE, lambda each: (type(each), each.object.metadata.name)),
    ],
    ids=lambda each: each.overflow.value,
)
@on_virtual_time
async def test_a_slow_actor_gets_the_existing_objects_and_then_every_change(mailbox):
    async with build_cluster() as cluster:
        client, lives = cluster.client, []
        existing = await create_all(client, "abcde")
        await cluster.system.start(lambda: Reader(client, lives), name="reader", mailbox=mailbox)
        await asyncio.sleep(0.5)
        changed = await client.patch("configmap/a", {"data": {"k": "v"}})
        await client.delete("configmap/b")
        await asyncio.sleep(20)
        [[*seen, last]] = lives
        assert seen == [*map(Added, existing), Synced(ConfigMap), Modified(changed, existing[0])]
        assert (type(last), last.object.metadata.name) == (Deleted, "b")
        assert cluster.system.describe()[-1].high_water == 2


@on_virtual_time
async def test_a_new_instance_begins_with_the_current_objects_and_gets_no_old_message():
    class Fragile(Reader):
        async def receive(self, message):
            await super().receive(message)
            if len(lives) == 1:
                await self.client.delete("configmap/b")
                raise OSError("broken")

    async with build_cluster() as cluster:
        lives = []
        a, _, c, d = await create_all(cluster.client, "abcd")
        await cluster.system.start(
            lambda: Fragile(cluster.client, lives), name="reader", mailbox=MailboxSpec(2)
        )
        await asyncio.sleep(20)
        assert lives == [[Added(a)], [Added(a), Added(c), Added(d), Synced(ConfigMap)]]


@on_virtual_time
async def test_an_unknown_kind_fails_the_actor():
    async with build_cluster() as cluster:
        ref = cluster.system.spawn(
            lambda: Reader(cluster.client, [], "podz"), name="reader", restart=Restart.NEVER
        )
        await asyncio.wait_for(ref.wait_stopped(), 60)
        with pytest.raises(ActorStoppedError, match="podz"):
            await ref.ask(1, timeout=1)


@pytest.mark.parametrize("delay", [0, 1])
@on_virtual_time
async def test_an_actor_can_wait_for_an_informer_that_overfills_its_mailbox(delay):
    class Waiting(Reader):
        async def on_start(self):
            factory = InformerFactory(self.context, self.client.transport, self.client.resources)
            informer = factory.informer(ConfigMap, label_selector="mine")
            informer.add_handler("reader", lambda _, new: [(self.context.self_ref, new.metadata.name)])
            await asyncio.sleep(delay)
            await asyncio.wait_for(factory.wait_synced(), 60)
            *_, last = await create_all(self.client, "fg")
            await asyncio.wait_for(informer.wait_reached(last.metadata.resource_version), 60)

    async with build_cluster() as cluster:
        lives = []
        await create_all(cluster.client, "abcde")
        await cluster.system.start(
            lambda: Waiting(cluster.client, lives), name="reader", mailbox=MailboxSpec(2)
        )
        await asyncio.sleep(20)
        assert (lives, cluster.system.describe()[-1].high_water) == ([list("abcdefg")], 2)


@on_virtual_time
async def test_an_invalid_selector_fails_the_actor():
    class Mistaken(Actor):
        def on_start(self):
            subscribe(self.context, cluster.client, ConfigMap, field_selector="colour=red")

    async with build_cluster() as cluster:
        ref = cluster.system.spawn(Mistaken, name="reader", restart=Restart.NEVER)
        await asyncio.wait_for(ref.wait_stopped(), 60)
        with pytest.raises(ActorStoppedError, match="colour"):
            await ref.ask(1, timeout=1)


def test_passing_the_actor_in_place_of_its_context_is_explained():
    with pytest.raises(TypeError, match=r"pass the actor's self\.context, not Reader"):
        subscribe(Reader(None, []), None, ConfigMap)
