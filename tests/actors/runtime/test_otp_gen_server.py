"""The behaviours of OTP's gen_server_SUITE. Plain calls and casts are in test_messages.py."""

import asyncio
from functools import partial

import pytest

from kube.actors import (
    Actor,
    ActorError,
    ActorFailedError,
    ActorStoppedError,
    ActorSystem,
    AskTimeoutError,
    MailboxSpec,
    Restart,
    Terminated,
)
from tests.actors.runtime.harness import Puppet, busy, crash, finish, staged


@staged
async def test_an_actor_that_stops_while_it_starts_frees_its_name(stage):
    """OTP: start."""
    for restart in Restart:
        with pytest.raises(ActorStoppedError):
            await stage.system.start(
                partial(Puppet, stage, "a", {"setup": finish}), name="a", restart=restart
            )
    assert stage.hooks == ["+a", "-a"] * 3


@pytest.mark.parametrize("restart", list(Restart))
@staged
async def test_a_handler_that_stops_its_actor_still_answers_and_nothing_is_logged(stage, restart, caplog):
    """OTP: start, crash."""

    async def stop_and_answer(context):
        context.stop()
        return await asyncio.sleep(0.5, "bye")

    assert await stage.spawn("a", restart=restart).ask(stop_and_answer, timeout=5) == "bye"
    assert not caplog.records


@staged
async def test_an_old_ref_does_not_reach_a_new_actor_with_its_name(stage):
    """OTP: stop1, stop4."""
    old = stage.spawn("a")
    await stage.system.stop_actor(old)
    new = stage.spawn("a")
    await stage.system.stop_actor(old)
    assert not old.tell(1)
    assert await new.ask(2, timeout=1) == 2


@staged
async def test_an_old_context_does_not_reach_the_new_instance(stage):
    ref, old = stage.spawn("a"), stage.contexts["a"]
    await stage.record_hooks(ref, crash)
    old.stop()
    assert not old.every(1, "stale").active
    with pytest.raises(ActorStoppedError):
        old.spawn(Actor, name="orphan")
    assert (await stage.record_hooks(ref, 1), stage.seen) == ("", [1])


@staged
async def test_an_invalid_stop_leaves_the_actor_running(stage):
    """OTP: stop3."""
    ref = stage.spawn("a", refusals=ActorError)
    with pytest.raises(ValueError, match="timeout"):
        await stage.system.stop("soon")
    with pytest.raises(TypeError, match="pass the Ref"):
        await stage.system.stop_actor("/a")
    with pytest.raises(ActorError, match=r"call self\.context\.stop"):
        await ref.ask(lambda _: stage.system.stop_actor(ref), timeout=5)
    async with ActorSystem() as other:
        with pytest.raises(ValueError, match="another actor system"):
            await stage.system.stop_actor(other.spawn(Actor, name="a"))
    assert await ref.ask(1, timeout=1) == 1


@pytest.mark.parametrize("way", ["stop_actor", "stop_all", "stop"])
@staged
async def test_a_stop_goes_on_after_its_caller_has_given_up(stage, way):
    ref = stage.spawn("a")
    ref.tell(busy(0.8))
    await asyncio.sleep(0.1)
    argument = {"stop_actor": ref, "stop_all": Puppet, "stop": None}[way]
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(getattr(stage.system, way)(argument), 0.1)
    await ref.wait_stopped()
    assert stage.hooks == ["+a", "-a"]


@staged
async def test_a_stop_survives_the_cancellation_of_all_tasks(stage):
    ref = stage.spawn("a")
    stage.spawn("b", "a", cleanup=busy(0.8))
    ref.tell(finish)
    await asyncio.sleep(0.1)
    for task in stage.system.hooks.running():
        task.cancel()
    await ref.wait_stopped()
    assert stage.hooks == ["+a", "+b", "-b", "-a"]


@staged
async def test_a_crash_by_asking_a_stopped_actor_is_logged(stage, caplog):
    """OTP: crash."""
    gone = stage.spawn("gone")
    await stage.system.stop_actor(gone)
    await stage.record_hooks(stage.spawn("a"), lambda _: gone.ask(1, timeout=1))
    assert [(each.levelname, each.fields["actor"]) for each in caplog.records] == [("ERROR", "/a")]


@staged
async def test_a_late_answer_reaches_no_later_ask(stage):
    """OTP: call."""
    ref = stage.spawn("a")
    with pytest.raises(AskTimeoutError):
        await ref.ask(busy(2, lambda _: "late"), timeout=1)
    assert await ref.ask("second", timeout=5) == "second"


@staged
async def test_a_drain_handles_all_that_was_sent_before_it_even_across_a_restart(stage):
    """gen_server:stop waits behind the queued messages, like Pekko's PoisonPill."""
    ref = stage.spawn("a", mailbox=MailboxSpec(3))
    senders = asyncio.gather(*map(ref.tell_wait, [busy(30), 1, crash, 2, 3, 4]))
    await asyncio.sleep(1)
    stop = asyncio.create_task(stage.system.stop_actor(ref, drain=True))
    await asyncio.sleep(1)
    assert not ref.tell("late")
    await stop
    assert all(await senders)
    assert (stage.seen, stage.hooks) == ([1, 2, 3, 4], ["+a", "-a"] * 2)


@staged
async def test_a_drain_waits_for_deferred_answers(stage):
    ref = stage.spawn("a")
    ref.tell(lambda context: context.stop(drain=True))
    assert (
        await ref.ask(lambda context: context.answer_later(asyncio.sleep(0.5, 7), name="x"), timeout=5) == 7
    )
    await ref.wait_stopped()


@staged
async def test_a_plain_stop_ends_a_drain(stage):
    ref = stage.spawn("a")
    ref.tell(busy(500))
    ref.tell(1)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(stage.system.stop_actor(ref, drain=True), 5)
    await stage.system.stop_actor(ref)
    assert stage.seen == []


@staged
async def test_concurrent_asks_end_independently(stage):
    """OTP: the cases of send_request with a collection."""
    messages = {"a": busy(2, lambda _: "slow"), "b": busy(1, crash), "c": busy(4), "d": "quick"}
    asks = [stage.spawn(name).ask(message, timeout=3) for name, message in messages.items()]
    slow, failed, late, quick = await asyncio.gather(*asks, return_exceptions=True)
    assert (slow, type(failed), type(late), quick) == ("slow", ActorFailedError, AskTimeoutError, "quick")


@staged
async def test_an_actor_without_a_handler_fails_on_each_message(stage, caplog):
    """OTP: undef_handle_call, undef_handle_cast."""
    ref = stage.system.spawn(Actor, name="a")
    ref.tell(1)
    with pytest.raises(ActorFailedError, match="no receive for str"):
        await ref.ask("two", timeout=5)
    assert [each.fields["message"] for each in caplog.records] == ["int", "str"]


@staged
async def test_unlike_in_otp_a_failed_last_hook_reaches_only_the_log(stage, caplog):
    """OTP: undef_in_terminate, terminate_crash_format."""
    ref = stage.spawn("a", cleanup=crash)
    stage.spawn("w", setup=lambda context: context.monitor(ref))
    await stage.system.stop_actor(ref)
    await asyncio.sleep(1)
    assert stage.seen == [Terminated(ref, None)]
    assert "broken" in caplog.text
