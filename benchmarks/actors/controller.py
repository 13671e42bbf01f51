"""Reconcile throughput of the controller actor, with a no-op reconciler."""

import asyncio
import gc
import time
from argparse import Namespace

from benchmarks.harness import Parser, Report
from benchmarks.loops import PLAIN_LOOPS
from kube.actors.controller import ControllerActor
from kube.actors.runtime.system import ActorSystem
from kube.client.workqueue import Result

DESCRIPTION = "Each key is queued once, in bursts of 1,000. Checked: every key was reconciled."
DONE = Result()
BURST = 1000


class NoOp:
    def __init__(self, keys: int, done: asyncio.Future[None]) -> None:
        self.left = keys
        self.done = done

    async def reconcile(self, key: str) -> Result:  # noqa: ARG002  # this reconciler does nothing
        self.left -= 1
        if not self.left:
            self.done.set_result(None)
        return DONE


async def measure(keys: int, workers: int) -> float:
    """Returns reconciles per second."""
    names = [f"default/web-{number}" for number in range(keys)]
    async with ActorSystem() as system:
        reconciler = NoOp(keys, asyncio.get_running_loop().create_future())
        ref = await system.start(
            lambda: ControllerActor("noop", reconciler, workers=workers), name="controller"
        )
        gc.collect()
        begin = time.perf_counter()
        for start in range(0, keys, BURST):
            for name in names[start : start + BURST]:
                ref.tell(name)
            await asyncio.sleep(0)
        await reconciler.done
        return keys / (time.perf_counter() - begin)


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--keys", [1000, 10_000, 100_000], "number of keys")
    parser.option("--loop", "asyncio", "the event loop", choices=PLAIN_LOOPS)


def run(report: Report, options: Namespace) -> None:
    for keys in options.keys:
        for workers in (1, 5):
            row = report.row(f"{keys} keys, {workers} workers", "1/s", better="more")
            for _ in report.runs(options.runs, row.name):
                row.samples.append(PLAIN_LOOPS[options.loop](measure(keys, workers)))
