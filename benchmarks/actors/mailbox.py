"""Message throughput of one actor's mailbox."""

import asyncio
import gc
import time
from argparse import Namespace
from collections.abc import Awaitable, Callable

from benchmarks.harness import Parser, Report
from benchmarks.loops import PLAIN_LOOPS
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Request
from kube.actors.runtime.mailbox import MailboxSpec, Overflow
from kube.actors.runtime.system import ActorSystem

DESCRIPTION = "400,000 messages in bursts of 1,000. Checked: each one arrived, once and in order."
MESSAGES = 400_000
BURST = 1_000  # messages queued at the same time, as in a bounded mailbox
ASKS = 50_000
ACTORS = 10_000


class Plain(Actor[int]):
    def __init__(self, done: "asyncio.Future[int]") -> None:
        self.done = done
        self.seen = 0

    def receive(self, message: int) -> None:
        if message != self.seen:
            raise ValueError(f"{message} arrived in the place of {self.seen}")
        self.seen += 1
        if self.seen == MESSAGES:
            self.done.set_result(self.seen)


class Coroutine(Plain):
    async def receive(self, message: int) -> None:  # type: ignore[override]  # a handler may be sync or async
        super().receive(message)


class Batched(Plain):
    def receive_batch(self, messages: list[int]) -> None:
        if messages[0] != self.seen:
            raise ValueError(f"{messages[0]} arrived in the place of {self.seen}")
        self.seen += len(messages)
        if self.seen == MESSAGES:
            self.done.set_result(self.seen)


class Coalescing(Plain):
    mailbox = MailboxSpec(overflow=Overflow.COALESCE, key=lambda message: message)


class Echo(Request[int]):
    __slots__ = ("value",)

    def __init__(self, value: int) -> None:
        self.value = value


class Echoing(Actor[Echo]):
    def receive(self, message: Echo) -> int:
        return message.value


def telling(kind: Callable[["asyncio.Future[int]"], Actor[int]]) -> Callable[[ActorSystem], Awaitable[int]]:
    async def run(system: ActorSystem) -> int:
        done: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        ref = system.spawn(lambda: kind(done), name="actor")
        tell = ref.tell
        for start in range(0, MESSAGES, BURST):
            for message in range(start, start + BURST):
                tell(message)
            while ref.depth:  # noqa: ASYNC110  # loop iterations are what is measured
                await asyncio.sleep(0)
        return await done

    return run


async def asking(system: ActorSystem) -> int:
    ref = system.spawn(Echoing, name="actor")
    for value in range(ASKS):
        if await ref.ask(Echo(value), timeout=5) != value:
            raise ValueError("wrong answer")
    return ASKS


async def spawning(system: ActorSystem) -> int:
    for number in range(ACTORS):
        system.spawn(Echoing, name=str(number))
    return len(system.describe())


CASES: dict[str, Callable[[ActorSystem], Awaitable[int]]] = {
    "tell, plain receive": telling(Plain),
    "tell, receive_batch": telling(Batched),
    "tell, coalescing, distinct keys": telling(Coalescing),
    "tell, async receive": telling(Coroutine),
    "ask, one after the other": asking,
    "spawn": spawning,
}


async def measure(case: Callable[[ActorSystem], Awaitable[int]]) -> float:
    """Returns operations per second."""
    async with ActorSystem() as system:
        gc.collect()
        begin = time.perf_counter()
        count = await case(system)
        return count / (time.perf_counter() - begin)


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--loop", "asyncio", "the event loop", choices=PLAIN_LOOPS)


def run(report: Report, options: Namespace) -> None:
    for name, case in CASES.items():
        row = report.row(name, "1/s", better="more")
        for _ in report.runs(options.runs, name):
            row.samples.append(PLAIN_LOOPS[options.loop](measure(case)))
