"""Runs random supervision trees on virtual time, and checks the runtime's guarantees from outside.

- Every call to the runtime returns or raises, and no actor stays stuck in a start or restart.
- Each message is handled once and in order, or is counted as dropped or coalesced. No mailbox exceeds its limit.
- No code of an instance runs after its ``on_stop`` or ``on_failure``, and no task or timer outlives the system.

``python -m tests.actors.runtime.simulation FIRST COUNT`` runs a range of seeds.
"""

import asyncio
import itertools
import logging
import random
import sys
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from kube.actors import (
    Actor,
    ActorError,
    ActorSystem,
    AskCycleError,
    Backoff,
    MailboxFullError,
    MailboxSpec,
    Overflow,
    Restart,
    Strategy,
    Supervision,
    Terminated,
)
from kube.actors.runtime.ref import get_mailbox
from kube.base.chance import SeededRandom
from kube.simulation.loop import run
from tests.leftovers import leaving_nothing

LONGEST_WAIT = 600


class CrashError(Exception):
    pass


class RefusedError(CrashError):
    pass


class ResumedError(CrashError):
    pass


@dataclass(eq=False)
class Letter:
    number: int
    sender: object
    is_handled: bool = False


@dataclass(eq=False)
class Tick:
    owner: Probe
    is_cancelled: bool = False
    number: int = -1


class Record:
    """What is known about one actor across its restarts. Calling it creates an instance."""

    def __init__(self, world, parent):
        rng = world.rng
        self.world = world
        self.parent = parent
        self.restart = rng.choice([*Restart, Restart.ON_FAILURE])
        overflow = rng.choice(list(Overflow))
        key = (lambda message: message.number % 3) if overflow is Overflow.COALESCE else None
        self.mailbox = MailboxSpec(rng.choice([1, 2, 8]), overflow, key)
        self.kind = rng.choice([Probe, AsyncProbe, BatchProbe])
        self.uses_notifications = rng.random() < 0.5
        self.ref = None
        self.instance = None
        self.sent = 0
        self.handled = 0
        self.last_numbers = {}

    def __call__(self):
        self.world.maybe_raise(0.03)
        return self.kind(self)


class Probe(Actor):
    """Acts at random, and reports whatever happens out of turn."""

    refusals = (RefusedError,)
    resume_on = (ResumedError,)

    def __init__(self, record):
        self.record = record
        self.world = record.world
        self.rng = self.world.rng
        self.supervision = self.world.draw_supervision()
        self.stop_timeout = self.rng.choice([0, 0.05, 1])
        self.active = []
        self.children = []
        self.timers = []
        self.monitored = set()
        self.has_ended = False

    @contextmanager
    def running(self, part):
        check = self.world.check
        check(not self.has_ended, f"a {part} ran after the last hook")
        check(part == "task" or "handler" not in self.active, "two handlers or hooks overlapped")
        self.active.append(part)
        try:
            yield
        finally:
            self.active.remove(part)

    def on_start(self):
        record, check = self.record, self.world.check
        if record.instance is None:
            record.ref = self.context.self_ref
            self.world.records.append(record)
        else:
            check(record.instance.is_over, "two instances overlapped")
            check(record.restart is not Restart.NEVER, "Restart.NEVER was restarted")
        record.instance = self
        if record.parent is not None:
            check(not record.parent.has_ended, "a child started after its parent's last hook")
            record.parent.children.append(self)
        if self.rng.random() < 0.5:
            self.spawn_child()
        return self.react(None)

    def on_stop(self):
        check = self.world.check
        check(not self.has_ended, "the last hook ran twice")
        check(not self.active, f"the last hook ran beside {self.active}")
        check(all(child.is_over for child in self.children), "a child outlived its parent")
        self.has_ended = True
        self.world.maybe_raise(0.1)
        return self.clean_up() if self.rng.random() < 0.5 else None

    async def clean_up(self):
        self.active.append("last hook")
        try:
            await self.world.pause()
        finally:
            self.active.clear()

    @property
    def is_over(self):
        return self.has_ended and not self.active

    def on_overflow(self, lost):
        return self.react(None)

    def receive(self, message):
        self.note(message)
        if self.rng.random() < 0.1:
            return self.context.answer_later(self.work("task", message), name="answer")
        if self.rng.random() < 0.03:
            return self.context.defer()
        return self.react(message)

    def note(self, message):
        record, check = self.record, self.world.check
        match message:
            case Letter(number, sender):
                check(not message.is_handled, "a message was handled twice")
                is_in_order = number > record.last_numbers.get(sender, -1)
                check(is_in_order or record.mailbox.key, "a message was overtaken")
                message.is_handled = True
                record.last_numbers[sender] = number
                record.handled += 1
            case Tick(owner, is_cancelled) if not record.mailbox.key:
                check(owner is self and not is_cancelled, "a timer outlived its instance or cancellation")
            case Terminated(ref):
                check(ref in self.monitored, "a monitor fired twice, or after its end")
                check(self.world.system.lookup(ref.path) is not ref, "a living actor was reported")
                self.monitored.discard(ref)

    def react(self, answer):
        if self.rng.random() < 0.5:
            return self.work("handler", answer)
        with self.running("handler"):
            self.act()
        return answer

    async def work(self, part, answer):
        with self.running(part):
            try:
                await self.world.pause()
                self.act()
                if not self.world.is_calm and self.rng.random() < 0.4:
                    await self.world.call(self)
            except asyncio.CancelledError:
                await asyncio.sleep(self.rng.choice([0, 0.01]))
                raise
        return answer

    def act(self):
        world, context = self.world, self.context
        if world.is_calm:
            return
        match self.rng.randrange(20):
            case 0:
                context.stop(drain=self.rng.random() < 0.5)
            case 1 | 2 if not context.tasks.closed:
                context.tasks.start(self.work("task", None), name="work")
            case 3:
                self.spawn_child()
            case 4 | 5:
                world.tell(self.rng.choice(world.records), (self, "tell"))
            case number if self.record.uses_notifications:
                self.use_notifications(number)
        world.maybe_raise(0.12)

    def use_notifications(self, number):
        other = self.rng.choice(self.world.records).ref
        match number:
            case 6 | 7 | 8:
                tick, start = Tick(self), self.rng.choice([self.context.after, self.context.every])
                self.timers.append((tick, start(self.rng.choice([0.1, 0.5]), tick)))
            case 14 | 15 | 16 | 17:
                for _ in range(2):
                    self.context.after(0.01, Tick(self))
            case 9:
                self.cancel_timers()
            case 10 | 11 | 12:
                self.context.monitor(other)
                self.monitored.add(other)
            case 13:
                self.context.demonitor(other)
                self.monitored.discard(other)

    def cancel_timers(self):
        for tick, timer in self.timers:
            tick.is_cancelled = True
            timer.cancel()

    def spawn_child(self):
        if self.context.path.count("/") < 3 and not self.world.is_calm:
            with suppress(ActorError, CrashError):
                self.world.create(self.context.spawn, self)


class AsyncProbe(Probe):
    async def receive(self, message):
        self.note(message)
        return await self.work("handler", message)


class BatchProbe(Probe):
    def receive_batch(self, messages):
        for message in messages:
            self.note(message)
        return self.react(None)


class World:
    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.system = ActorSystem(
            rng=SeededRandom(seed),
            supervision=self.draw_supervision(),
            stopwatch=asyncio.get_running_loop().time,
        )
        if self.rng.random() < 0.2:
            self.system.isolate_application()
        self.records = []
        self.calls = []
        self.numbers = itertools.count()
        self.violations = []
        self.is_calm = False
        """Whether the actors have stopped to fail and to cause new work."""

    def check(self, holds, violation):
        """An assertion would only restart the actor that makes it."""
        if not holds:
            self.violations.append(violation)

    def draw_supervision(self):
        delay = self.rng.choice([0, 0.1])
        limit = self.rng.choice([0, 2, 100, 100])
        return Supervision(self.rng.choice(list(Strategy)), limit, backoff=Backoff(delay, delay))

    def maybe_raise(self, probability):
        if not self.is_calm and self.rng.random() < probability:
            raise self.rng.choice([CrashError, RefusedError, ResumedError])

    async def pause(self):
        if self.rng.random() < 0.25:
            await asyncio.sleep(self.rng.choice([0.01, 0.1, 0.1, 1.5]))
        for _ in range(self.rng.randrange(3)):
            await asyncio.sleep(0)

    def create(self, start, parent):
        record = Record(self, parent)
        return start(record, name=self.rng.choice("abcde"), restart=record.restart, mailbox=record.mailbox)

    @contextmanager
    def sending(self, record, sender):
        record.sent += 1
        try:
            yield Letter(next(self.numbers), sender)
        except MailboxFullError, AskCycleError:
            record.sent -= 1
        self.check(record.ref.depth <= record.mailbox.capacity, "a mailbox exceeded its limit")

    def tell(self, record, sender):
        with self.sending(record, sender) as letter:
            record.ref.tell(letter)

    async def call(self, caller):
        """Makes one call that waits, from an actor or from outside."""
        choice = self.rng.randrange(16) if self.records else 0
        with suppress(ActorError, CrashError):
            if choice < 3:
                await self.create(self.system.start if caller is None else caller.context.start, caller)
                return
            record = self.choose_record()
            if choice == 3:
                # Waiting without a limit for an actor that is restarting is a deadlock that is not detected.
                await self.system.stop_actor(record.ref, drain=caller is None and self.rng.random() < 0.6)
                self.check(record.instance.is_over, "stop_actor returned early")
            elif choice < 10:
                with self.sending(record, caller) as letter:
                    answer = await record.ref.ask(letter, timeout=self.rng.choice([0, 0.1, 5]))
                    self.check(answer is letter, "an ask got another's answer")
            else:
                with self.sending(record, caller) as letter, suppress(TimeoutError):
                    async with asyncio.timeout(None if caller is None else 5):
                        await record.ref.tell_wait(letter)

    def choose_record(self):
        living = [each for each in self.records if self.system.lookup(each.ref.path) is each.ref]
        return self.rng.choice(living if living and self.rng.random() < 0.9 else self.records)

    def disturb(self):
        choice = self.rng.randrange(100) if self.records else 0
        if choice < 12:
            with suppress(ActorError, CrashError):
                self.create(self.system.spawn, None)
        elif choice < 45:
            self.tell(self.choose_record(), None)
        elif choice < 55 and self.calls:
            self.rng.choice(self.calls[-3:]).cancel()
        elif choice == 55:
            self.calls.append(asyncio.create_task(self.system.stop_all(AsyncProbe)))
        elif choice == 56 and (stale := [each for each in self.records if each.instance.is_over]):
            instance = self.rng.choice(stale).instance
            instance.context.after(0, Tick(instance, is_cancelled=True))
        else:
            self.calls.append(asyncio.create_task(self.call(None)))

    async def check_recovery(self):
        self.is_calm = True
        for record in self.records:
            record.instance.cancel_timers()
        await asyncio.sleep(LONGEST_WAIT)
        assert all(call.done() for call in self.calls), "a call did not end"
        assert all((each.state, each.depth) == ("running", 0) for each in self.system.describe()), (
            self.system.draw()
        )
        assert not self.system.hooks.names()
        for instance in (each.instance for each in self.records if not each.instance.has_ended):
            assert all(self.system.lookup(ref.path) is ref for ref in instance.monitored), (
                "an end was not reported"
            )

    async def stop(self):
        stop = asyncio.create_task(self.system.stop(self.rng.choice([None, 0, 1])))
        await asyncio.sleep(0)
        await self.pause()
        stop.cancel()
        with suppress(ActorError):
            await self.system.wait()
        await self.system.stop()
        for result in await asyncio.gather(stop, *self.calls, return_exceptions=True):
            assert not isinstance(result, Exception), result

    def check_end(self):
        assert not self.violations, self.violations
        assert (self.system.describe(), len(self.system.timers)) == ((), 0)
        for record in self.records:
            assert record.instance.is_over
            mailbox = get_mailbox(record.ref)
            assert not mailbox.waits_for
            # The counters include ticks, whose number only the runtime knows.
            surplus = record.handled + mailbox.dead_letters + mailbox.coalesced - record.sent
            assert surplus >= 0 if record.uses_notifications else surplus == 0, "the messages don't add up"


@contextmanager
def reporting_unexpected_errors(world):
    """The runtime would log its own bugs, or take them for an actor's failure."""

    def check_record(record):
        error = record.exc_info[1] if record.exc_info else None
        world.check(isinstance(error, CrashError | ActorError | None), repr(error))
        return False

    def check_loop_error(_, context):
        world.violations.append(context)

    asyncio.get_running_loop().set_exception_handler(check_loop_error)
    logger = logging.getLogger("kube.user")
    logger.addFilter(check_record)
    try:
        yield
    finally:
        logger.removeFilter(check_record)


async def simulate(seed):
    """Returns how many messages each actor has handled."""
    async with leaving_nothing(), asyncio.timeout(3 * LONGEST_WAIT):
        world = World(seed)
        with reporting_unexpected_errors(world):
            for _ in range(80):
                world.disturb()
                if world.rng.random() < 0.5:
                    await world.pause()
            if world.rng.random() < 0.5:
                await world.check_recovery()
            await world.stop()
    world.check_end()
    return [(record.ref.path, record.handled) for record in world.records]


def run_seed(seed):
    try:
        return run(simulate(seed))
    except Exception as error:
        error.add_note(f"Replay it with: python -m tests.actors.runtime.simulation {seed} 1")
        raise


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    actors = [handled for seed in range(first, first + count) for _, handled in run_seed(seed)]
    sys.stdout.write(f"{count} seeds passed: {len(actors)} actors handled {sum(actors)} messages\n")
