"""How long it takes to stop many actors, and what ends the wait."""

import asyncio
import gc
import weakref
from types import SimpleNamespace

import pytest

from kube import Cluster
from kube.actors import Actor, ActorSystem, MailboxSpec, Overflow, Strategy
from kube.actors.controller import ControllerActor
from kube.actors.runtime.ref import get_mailbox
from kube.base.clock import LoopClock
from kube.simulation.loop import run
from tests.actors.runtime.harness import Stage, busy, crash, finish, staged


@pytest.mark.parametrize("has_parents", [False, True])
@staged
async def test_busy_actors_use_up_their_timeouts_at_the_same_time(stage, has_parents):
    for number in range(30):
        parent = stage.spawn(f"p{number}").path[1:] if has_parents else None
        stage.spawn(f"a{number}", parent).tell(busy(600))
    await asyncio.sleep(5)
    began = asyncio.get_running_loop().time()
    await stage.system.stop()
    assert 1 <= asyncio.get_running_loop().time() - began < 2


@staged
async def test_each_busy_actor_gets_its_own_timeout(stage):
    for name, seconds in (("a", 20), ("b", 10), ("c", 600)):
        ref = stage.spawn(
            name, stop_timeout=min(seconds, 20) + 1, cleanup=busy(5, lambda _: stage.seen.append("hook"))
        )
        ref.tell(busy(seconds, lambda context: stage.seen.append(context.path)))
    await asyncio.sleep(0.1)
    await stage.system.stop()
    assert stage.seen == ["/b", "/a", "hook", "hook", "hook"]


@pytest.mark.parametrize("is_cluster", [False, True])
def test_a_cancellation_ends_the_wait_for_hung_actors(is_cluster):
    async def leave_block(stages):
        async with Cluster(nodes=0, clock=LoopClock(1e9)) if is_cluster else ActorSystem() as owner:
            stages.append(stage := Stage(owner.system if is_cluster else owner))
            stage.spawn("a", stop_timeout=600, cleanup=busy(6000))
            stage.spawn("b", stop_timeout=600).tell(busy(6000))
            await asyncio.sleep(1)

    async def main():
        task = asyncio.create_task(leave_block(stages := []))
        await asyncio.sleep(60)
        task.cancel()
        await asyncio.wait([task], timeout=10)
        assert task.cancelled()
        assert stages[0].hooks == ["+a", "+b", "-b", "-a"]

    run(main())


@pytest.mark.long
@pytest.mark.parametrize("place", ["handler", "task", "on_start", "pod"])
async def test_code_in_a_cluster_can_stop_it(place, caplog):
    async def stop(_):
        await cluster.stop()

    def stop_in_task(context):
        context.tasks.start(stop(context), name="stop")

    async with Cluster(programs={"stopper": stop}) as cluster, asyncio.timeout(60):
        stage = Stage(cluster.system)
        ref = stage.spawn("a", stop_timeout=100, **({"setup": stop} if place == "on_start" else {}))
        if place == "pod":
            await cluster.client.apply(
                "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: stopper}]}}"
            )
        else:
            ref.tell(stop if place == "handler" else stop_in_task)
        await cluster.wait()
    assert stage.hooks == ["+a", "-a"]
    assert "in time" not in caplog.text


@staged
async def test_monitors_and_waiters_leave_one_by_one(stage):
    """A future searches all its callbacks to remove one, so the shared future must have none."""
    hub = stage.spawn("hub")
    for name in "ab":
        stage.spawn(name, setup=lambda context: context.monitor(hub))
        stage.contexts[name].tasks.start(hub.wait_stopped(), name="wait")
    await asyncio.sleep(1)
    assert not hub._stopped._callbacks
    for name in "ab":
        await stage.system.stop_actor(stage.contexts[name].self_ref)
    assert not get_mailbox(hub).stop_waiters


@pytest.mark.parametrize(
    ("cancelled", "handled"),
    [("", ["c"]), ("c", ["b"]), ("a", ["c"]), ("bc", ["a"]), ("cb", ["a"]), ("abc", []), ("cba", [])],
)
@staged
async def test_cancelling_a_timer_leaves_the_messages_that_it_has_replaced(stage, cancelled, handled):
    ref = stage.spawn("a", mailbox=MailboxSpec(overflow=Overflow.COALESCE, key=callable))
    ref.tell(busy(10))
    timers = {name: stage.contexts["a"].after(seconds, name) for seconds, name in enumerate("abc", 1)}
    await asyncio.sleep(5)
    for name in cancelled:
        timers[name].cancel()
    await asyncio.sleep(10)
    for timer in timers.values():
        timer.cancel()
    assert stage.seen == handled


async def test_an_actor_may_use_the_name_of_a_setting_that_it_does_not_need(system):
    class Reader(Actor):
        mailbox = "INBOX"
        supervision = "none"

        def receive(self, message):
            return self.mailbox

    assert await system.spawn(Reader, name="a", mailbox=MailboxSpec()).ask(None, timeout=60) == "INBOX"
    with pytest.raises(TypeError, match="Reader: mailbox must be a MailboxSpec"):
        system.spawn(Reader, name="b")


@pytest.mark.parametrize("drain", [False, True])
@staged
async def test_an_idle_actor_stops_without_a_task(stage, drain):
    ref = stage.spawn("a", cleanup=lambda _: stage.seen.append(asyncio.all_tasks()))
    before = asyncio.all_tasks()
    await stage.system.stop_actor(ref, drain=drain)
    assert stage.seen == [before]


@staged
async def test_a_draining_actor_is_stopping_and_its_queued_messages_are_not_replaced(stage):
    ref = stage.spawn("a", mailbox=MailboxSpec(overflow=Overflow.COALESCE, key=type))
    ref.tell(busy(10))
    ref.tell("queued")
    stopping = asyncio.create_task(stage.system.stop_actor(ref, drain=True))
    await asyncio.sleep(1)
    assert stage.system.describe()[0].state == "stopping"
    assert not ref.tell("late")
    await stopping
    assert stage.seen == ["queued"]


@staged
async def test_a_child_whose_backoff_ends_while_its_parent_stops_is_not_restarted(stage):
    parent = stage.spawn_supervisor(Strategy.ONE_FOR_ONE)
    first = stage.spawn("a", "p")
    stage.spawn("b", "p", stop_timeout=10, cleanup=busy(5))
    first.tell(crash)
    await asyncio.sleep(0.1)
    await stage.system.stop_actor(parent)
    assert stage.hooks == ["+p", "+a", "+b", "-a", "-b", "-p"]


@staged
async def test_a_monitor_from_the_last_hook_does_not_reach_the_next_instance(stage):
    other = stage.spawn("other")
    ref = stage.spawn("a", cleanup=lambda context: context.monitor(other))
    assert await stage.record_hooks(ref, crash) == "-a +a"
    assert await stage.record_hooks(other, finish) == "-other"
    assert not stage.seen


@staged
async def test_finished_monitors_do_not_pile_up(stage):
    stage.spawn("a")
    mailboxes = weakref.WeakSet()
    for _ in range(20):
        ref = stage.spawn("b")
        mailboxes.add(get_mailbox(ref))
        stage.contexts["a"].monitor(ref)
        await stage.record_hooks(ref, finish)
    stage.seen.clear()
    gc.collect()
    assert len(mailboxes) < 5


def test_a_cancellation_does_not_shorten_the_stop_of_a_built_in_actor():
    async def finish_slowly():
        await asyncio.sleep(30)
        finished.append(True)

    async def leave_block():
        actor = ControllerActor("built in", SimpleNamespace(reconcile=None))
        actor.stop_timeout = 60
        actor.on_stop = finish_slowly
        async with ActorSystem() as system:
            await system.start(lambda: actor, name="a")

    async def main():
        task = asyncio.create_task(leave_block())
        await asyncio.sleep(1)
        task.cancel()
        await asyncio.wait([task])

    finished = []
    run(main())
    assert finished


@pytest.mark.parametrize("is_awaited", [False, True])
@staged
async def test_a_failure_of_the_system_is_logged_only_if_no_caller_waits_for_it(stage, caplog, is_awaited):
    stage.system.logs_unawaited_failure = True
    asyncio.get_running_loop().call_later(1, stage.system.on_root_failed, OSError("broken"))
    if not is_awaited:
        await asyncio.sleep(2)
    with pytest.raises(OSError, match="broken"):
        await stage.system.wait()
    assert ("the cluster has failed" in caplog.text) is not is_awaited


def record_later(stage, text):
    return busy(5, lambda _: stage.seen.append(text))


@pytest.mark.parametrize("is_own_stop", [False, True])
@staged
async def test_a_drain_includes_all_descendants(stage, is_own_stop):
    pool = stage.spawn("pool")
    workers = [stage.spawn("a", "pool"), stage.spawn("b", "pool"), stage.spawn("below", "a")]
    for number in range(6):
        pool.tell(lambda _, number=number: workers[number % 3].tell(record_later(stage, number)))
    if is_own_stop:
        pool.tell(lambda context: context.stop(drain=True))
        await pool.wait_stopped()
    else:
        await stage.system.stop_actor(pool, drain=True)
    assert sorted(stage.seen) == [0, 1, 2, 3, 4, 5]
    assert stage.hooks[-4:] == ["-b", "-below", "-a", "-pool"]


@staged
async def test_a_child_that_fails_during_the_drain_is_restarted_and_finishes(stage):
    pool = stage.spawn_supervisor(Strategy.ONE_FOR_ONE)
    for name in ("a", "b"):
        worker = stage.spawn(name, "p")
        worker.tell(busy(5, crash))
        worker.tell(name)
    await stage.system.stop_actor(pool, drain=True)
    assert sorted(stage.seen) == ["a", "b"]


@staged
async def test_a_drain_ends_when_the_parent_gives_up_on_a_child(stage):
    pool = stage.spawn_supervisor(Strategy.ONE_FOR_ONE, max_restarts=1)
    failing, restarting = stage.spawn("a", "p"), stage.spawn("b", "p")
    failing.tell(busy(1, crash))
    failing.tell(busy(5, crash))
    restarting.tell(busy(6.5, crash))
    await stage.system.stop_actor(pool, drain=True)
    assert stage.hooks[-1] == "-p"


@staged
async def test_a_stop_without_drain_drops_what_the_children_have_left(stage):
    pool = stage.spawn("pool")
    for name in ("a", "b"):
        worker = stage.spawn(name, "pool")
        worker.tell(busy(600))
        worker.tell("queued")
    draining = asyncio.create_task(stage.system.stop_actor(pool, drain=True))
    await asyncio.sleep(10)
    assert not draining.done()
    async with asyncio.timeout(10):
        await stage.system.stop_actor(pool)
        await draining
    assert stage.seen == []


@staged
async def test_a_child_that_waits_for_the_drain_of_its_parent_is_no_deadlock(stage):
    pool = stage.spawn("pool")
    stage.spawn("a", "pool").tell(lambda _: stage.system.stop_actor(pool, drain=True))
    async with asyncio.timeout(10):
        await pool.wait_stopped()
    assert stage.hooks[-2:] == ["-a", "-pool"]
