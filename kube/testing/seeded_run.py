"""Runs one seed of a test with the marker ``kube_simulation``."""

import asyncio
import signal
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from typing import Any, Final

from kube.base.clock import LoopClock
from kube.base.durations import Span, parse_positive_duration
from kube.cluster.cluster import Cluster
from kube.simulation.loop import VirtualTimeLoop, run_on_loop
from kube.testing.failed_tasks import FailedTasks

_START_TIME: Final = 1_800_000_000
"""The cluster's time at the start of every run, in seconds since 1970."""

_Test = Callable[..., Awaitable[object]]


class SeededRun:
    def __init__(
        self, seed: int, *, is_verbose: bool, timeout: Span = "1h", start_delay: Span = 1.0, **settings: Any
    ) -> None:
        self.report = ""
        """The timeline up to the end of the test, without the cluster's shutdown."""
        self._seed = seed
        self._is_verbose = is_verbose
        self._timeout = parse_positive_duration(timeout, "the timeout of kube_simulation")
        self._start_delay = parse_positive_duration(start_delay, "start_delay", is_jump=True)
        self._settings = settings

    def call(self, test: _Test, arguments: dict[str, Any]) -> None:
        __tracebackhide__ = True
        loop = VirtualTimeLoop()
        handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
        try:
            run_on_loop(self._run_with_cluster(loop, test, arguments), loop)
        finally:
            # Several uvicorn servers restore these in the wrong order, and Ctrl-C would no longer stop pytest.
            for number, handler in handlers.items():
                if signal.getsignal(number) != handler:
                    signal.signal(number, handler)
        if loop.thread_error is not None:
            raise loop.thread_error

    async def _run_with_cluster(self, loop: VirtualTimeLoop, test: _Test, arguments: dict[str, Any]) -> None:
        __tracebackhide__ = True
        loop.network.max_start_delay = self._start_delay
        timeline = loop.network.timeline
        failed_tasks = FailedTasks(loop)
        async with AsyncExitStack() as stack:
            if self._settings or "kube_cluster" in arguments:
                cluster = Cluster(seed=self._seed, clock=LoopClock(_START_TIME), **self._settings)
                await stack.enter_async_context(cluster)
                if "kube_cluster" in arguments:
                    arguments = arguments | {"kube_cluster": cluster}
            try:
                await self._run_with_timeout(test, arguments)
            finally:
                timeline.record("the test ended")
                self.report = timeline.format(is_complete=self._is_verbose)
                errors = failed_tasks.collect()
            if errors:
                errors[0].add_note("It was raised in a task that the test started, and never awaited.")
                raise errors[0]

    async def _run_with_timeout(self, test: _Test, arguments: dict[str, Any]) -> None:
        """A cluster always has timers, so without a limit a test that hangs would run forever."""
        __tracebackhide__ = True
        try:
            async with asyncio.timeout(self._timeout) as limit:
                await test(**arguments)
        except TimeoutError as error:
            if not limit.expired():
                raise
            trace = (error.__cause__ or error.__context__ or error).__traceback__
        else:
            trace = None
        if limit.expired():
            raise TimeoutError(
                f"the test was still waiting after {self._timeout:g} s of virtual time. "
                "If it needs longer, pass timeout= to kube_simulation"
            ).with_traceback(trace)
