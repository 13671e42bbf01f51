"""The timers of an actor."""

import asyncio
import gc

import pytest

from kube.actors.runtime.actor import Actor
from kube.actors.runtime.system import ActorSystem
from kube.base.concurrency.timers import Timer
from tests.clock import FakeClock


async def settle(turns=20):
    for _ in range(turns):
        await asyncio.sleep(0)


async def test_a_timer_sends_a_message_to_its_actor_and_ends_with_it():
    seen = []

    class Timed(Actor):
        def receive(self, message):
            seen.append(message)
            if message == "arm":
                self.context.after(10, "ring")
                self.context.after(20, "never").cancel()
                self.context.after(30, "too late")
            elif message == "fail":
                raise ValueError("gone")

    clock = FakeClock()
    async with ActorSystem(clock=clock) as system:
        ref = system.spawn(Timed, name="timed")
        ref.tell("arm")
        await settle()
        clock.advance(10)
        await settle()
        assert seen == ["arm", "ring"]
        ref.tell("fail")
        await settle()
        clock.advance(100)
        await settle()
        assert seen == ["arm", "ring", "fail"]


async def test_an_actor_does_not_keep_its_cancelled_timers():
    cancelled = []

    class Impatient(Actor):
        def receive(self, message):
            timer = self.context.after(10, "never")
            timer.cancel()
            cancelled.append(id(timer))

    async with ActorSystem(clock=FakeClock()) as system:
        ref = system.spawn(Impatient, name="impatient")
        for _ in range(500):
            await ref.ask("arm", timeout=60)
        kept = {id(each) for each in gc.get_objects() if issubclass(type(each), Timer)}
        assert len(kept.intersection(cancelled)) < 100


async def test_a_delay_that_is_not_a_number_is_refused(system):
    class Delaying(Actor):
        refusals = (ValueError,)

        def receive(self, message):
            self.context.after(message, 1)

    with pytest.raises(ValueError, match="not nan"):
        await system.spawn(Delaying, name="actor").ask(float("nan"), timeout=60)
