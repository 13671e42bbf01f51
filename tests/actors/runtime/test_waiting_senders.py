"""The limit of a mailbox and the detection of deadlocks, for each way to send."""

import asyncio
from functools import partial

import pytest

from kube.actors import (
    AskCycleError,
    AskTimeoutError,
    MailboxSpec,
    Overflow,
    Terminated,
)
from tests.actors.runtime.harness import Puppet, busy, finish, staged

MAILBOXES = [MailboxSpec(2), MailboxSpec(2, Overflow.CLOSE), MailboxSpec(2, Overflow.COALESCE, id)]


async def ask(ref):
    await ref.ask("hello", timeout=100)


async def ask_in_tasks(ref):
    await asyncio.gather(ask(ref), ask(ref))


async def flood(ref):
    for number in range(5):
        await ref.tell_wait(number)


@pytest.mark.parametrize("mailbox", MAILBOXES)
@staged
async def test_asks_wait_for_room_and_free_it_when_they_time_out(stage, mailbox):
    ref = stage.spawn("a", mailbox=mailbox, setup=busy(5))
    asks = asyncio.gather(*[ref.ask(each, timeout=2) for each in range(9)], return_exceptions=True)
    await asyncio.sleep(1)
    assert ref.depth == 2
    assert {type(each) for each in await asks} == {AskTimeoutError}
    assert (ref.depth, stage.system.describe()[0].dead_letters) == (0, 9)


@pytest.mark.parametrize("mailbox", MAILBOXES)
@staged
async def test_timers_and_monitors_wait_for_room(stage, mailbox):
    stage.spawn("a", mailbox=mailbox, setup=busy(5))
    other = stage.spawn("b")
    stage.contexts["a"].monitor(other)
    for number in range(4):
        stage.contexts["a"].after(1, number)
    await stage.record_hooks(other, busy(2, finish))
    assert (stage.seen, stage.system.describe()[0].high_water) == ([0, 1, 2, 3, Terminated(other, None)], 2)


@pytest.mark.parametrize("first", [ask, ask_in_tasks, flood])
@pytest.mark.parametrize("second", [ask, ask_in_tasks, flood])
@staged
async def test_the_wait_that_closes_a_cycle_raises(stage, first, second):
    a, b = (stage.spawn(name, mailbox=MailboxSpec(2), refusals=AskCycleError) for name in "ab")
    a.tell(busy(1, lambda _: first(b)))
    with pytest.raises(AskCycleError, match="/a -> /b -> /a"):
        await b.ask(busy(2, lambda _: second(a)), timeout=5)
    assert await a.ask(1, timeout=5) == 1


@staged
async def test_a_child_cannot_ask_the_parent_that_waits_for_its_start(stage):
    parent = stage.spawn("p", refusals=AskCycleError)
    child = partial(Puppet, stage, "c", {"setup": lambda _: ask(parent)})
    with pytest.raises(AskCycleError):
        await parent.ask(lambda context: context.start(child, name="c"), timeout=5)


@staged
async def test_an_actor_cannot_wait_for_the_drain_of_one_that_waits_for_it(stage):
    a, b = (stage.spawn(name, refusals=AskCycleError) for name in "ab")
    a.tell(busy(1, lambda _: ask(b)))
    with pytest.raises(AskCycleError):
        await b.ask(busy(2, lambda _: stage.system.stop_actor(a, drain=True)), timeout=5)


@pytest.mark.parametrize(("send", "count"), [(ask, 1), (ask_in_tasks, 2), (flood, 5)])
@staged
async def test_a_background_task_may_wait_for_its_own_busy_actor(stage, send, count):
    async def start_task(context):
        context.tasks.start(send(context.self_ref), name="sender")
        await asyncio.sleep(1)

    assert await stage.record_hooks(stage.spawn("a", mailbox=MailboxSpec(2)), start_task) == ""
    assert len(stage.seen) == count
