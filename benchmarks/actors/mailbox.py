"""Message throughput of one actor's mailbox, beside asyncio.Queue, Pykka and Erlang/OTP."""

import asyncio
import gc
import importlib.util
import shutil
import subprocess
import time
from argparse import Namespace
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from benchmarks.harness import Parser, Report
from benchmarks.loops import PLAIN_LOOPS
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.mailbox import MailboxSpec, Overflow
from kube.actors.runtime.system import ActorSystem

DESCRIPTION = (
    "Messages per second of processor time. Tells are sent in bursts of 1,000, and asks one after the other. "
    "Pykka and Erlang/OTP take part if they are installed. Checked: each message arrived, once and in order."
)
MESSAGES = 200_000
BURST = 1_000  # messages queued at the same time, as in a bounded mailbox
ASKS = 10_000
ACTORS = 10_000


class Plain(Actor[int]):
    seen = 0

    def receive(self, message: int) -> Any:
        assert message == self.seen
        self.seen += 1
        return message


class Async(Plain):
    async def receive(self, message: int) -> int:
        assert message == self.seen
        self.seen += 1
        return message


class Batched(Plain):
    def receive_batch(self, messages: list[int]) -> None:
        assert messages[0] == self.seen
        self.seen += len(messages)


class Coalescing(Plain):
    mailbox = MailboxSpec(overflow=Overflow.COALESCE, key=lambda message: message)


class BareQueue:
    """What a program would write without actors: a queue, a task and a timeout."""

    def __init__(self) -> None:
        self.queue: asyncio.Queue[Any] = asyncio.Queue(1024)
        self.tell = self.queue.put_nowait

    async def serve(self) -> None:
        receive = Async().receive
        while True:
            message = await self.queue.get()
            if type(message) is tuple:
                message[1].set_result(await receive(message[0]))
            else:
                await receive(message)

    async def ask(self, message: int, *, timeout: float) -> int:  # noqa: ASYNC109  # like Ref.ask
        future: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self.queue.put_nowait((message, future))
        async with asyncio.timeout(timeout):
            return await future


async def send_tells(ref: Any) -> int:
    """The last message of each burst is an ask, which waits for the others."""
    tell = ref.tell
    for last in range(BURST - 1, MESSAGES, BURST):
        for message in range(last - BURST + 1, last):
            tell(message)
        assert await ref.ask(last, timeout=60) == last
    return MESSAGES


async def send_asks(ref: Any, *, pauses: bool = False) -> int:
    for message in range(ASKS):
        assert await ref.ask(message, timeout=60) == message
        if pauses:  # lets the actor become idle, so that each ask needs a new task
            await asyncio.sleep(0)
    return ASKS


async def measure(work: Awaitable[int]) -> float:
    gc.collect()
    begin = time.process_time()
    return await work / (time.process_time() - begin)


async def measure_actor(kind: type[Plain], send: Callable[[Any], Awaitable[int]]) -> float:
    async with ActorSystem() as system:
        return await measure(send(system.spawn(kind, name="actor")))


async def measure_queue(send: Callable[[Any], Awaitable[int]]) -> float:
    queue = BareQueue()
    task = asyncio.create_task(queue.serve())
    try:
        return await measure(send(queue))
    finally:
        task.cancel()


async def measure_spawns() -> float:
    async def spawn_all() -> int:
        return len([system.spawn(Plain, name=str(number)) for number in range(ACTORS)])

    async with ActorSystem() as system:
        return await measure(spawn_all())


async def measure_pykka(send: Callable[[Any], Awaitable[int]]) -> float:
    class Threaded(importlib.import_module("pykka").ThreadingActor):
        seen = 0
        on_receive = Plain.receive

    async def ask(message: int, **options: float) -> Any:
        return ref.ask(message, **options)

    ref = Threaded.start()
    try:
        return await measure(send(SimpleNamespace(tell=ref.tell, ask=ask)))
    finally:
        ref.stop()


def measure_otp() -> dict[str, float]:
    command = ["escript", str(Path(__file__).with_suffix(".escript")), str(MESSAGES), str(BURST)]
    tell, ask = subprocess.check_output(command, text=True).split()
    return {"tell, OTP": 1e6 / float(tell), "ask, OTP": 1e6 / float(ask)}


SENDERS = {"tell": send_tells, "ask": send_asks, "ask after a pause": partial(send_asks, pauses=True)}


def list_cases(*, with_pykka: bool) -> dict[str, Callable[[], Awaitable[float]]]:
    cases: dict[str, Callable[[], Awaitable[float]]] = {}
    for way, send in SENDERS.items():
        cases[f"{way}, plain receive"] = partial(measure_actor, Plain, send)
        cases[f"{way}, async receive"] = partial(measure_actor, Async, send)
        cases[f"{way}, asyncio.Queue"] = partial(measure_queue, send)
        if with_pykka and way in ("tell", "ask"):
            cases[f"{way}, Pykka"] = partial(measure_pykka, send)
    cases["tell, receive_batch"] = partial(measure_actor, Batched, send_tells)
    cases["tell, coalescing, distinct keys"] = partial(measure_actor, Coalescing, send_tells)
    cases["spawn"] = measure_spawns
    return cases


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--loop", "asyncio", "the event loop", choices=PLAIN_LOOPS)


def run(report: Report, options: Namespace) -> None:
    if not (has_pykka := importlib.util.find_spec("pykka") is not None):
        report.note("Pykka is not installed, and was not measured.")
    if not (has_otp := shutil.which("escript") is not None):
        report.note("Erlang's escript is not on the PATH, so OTP was not measured.")
    cases = list_cases(with_pykka=has_pykka)
    for _ in report.runs(options.runs):
        rates = {name: PLAIN_LOOPS[options.loop](case()) for name, case in cases.items()}
        if has_otp:
            rates |= measure_otp()
        for name, rate in rates.items():
            report.row(name, "1/s", better="more").samples.append(rate)
        for way in SENDERS:
            cost = rates[f"{way}, asyncio.Queue"] / rates[f"{way}, async receive"]
            report.row(f"{way}, cost of async receive beside the queue", "x").samples.append(cost)
