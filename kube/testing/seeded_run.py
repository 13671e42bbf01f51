"""Runs one seed of a test with the marker ``kube_simulation``."""

import signal
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, contextmanager
from contextvars import Context
from functools import partial
from typing import Any

from kube.base.clock import LoopClock
from kube.base.durations import Span, parse_positive_duration
from kube.base.running_test import ERROR_LISTENERS, listening
from kube.base.unpatched import asyncio
from kube.cluster.cluster import Cluster
from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.patches.clocks import START_TIME
from kube.simulation.runner import create_loop, run_strictly
from kube.testing.failed_checks import find_failed_check
from kube.testing.failed_tasks import FailedTasks
from kube.testing.marker_rules import MarkerRules

_Test = Callable[..., Awaitable[object]]


@contextmanager
def _cancel_on_failure(loop: VirtualTimeLoop) -> Iterator[None]:
    """Ends the block once the run has failed. It might otherwise wait an hour for a pod that can't start."""
    task = asyncio.current_task()
    loop.findings.on_failure = partial(loop.call_soon, lambda: task and task.cancel(), context=Context())
    if loop.findings.failure is not None:
        loop.findings.on_failure()
    try:
        yield
    finally:
        task = None


class SeededRun:
    def __init__(
        self,
        seed: int,
        *,
        is_verbose: bool,
        timeout: Span = "1h",
        start_delay: Span = 1.0,
        patch: bool = True,
        fresh_modules: Sequence[str] = (),
        checked_modules: Sequence[str] = (),
        **settings: Any,
    ) -> None:
        self.report = ""
        """The timeline up to the end of the test, without the cluster's shutdown."""
        self.notes: list[str] = []
        """Lines for pytest's summary."""
        self.is_invalid = False
        """Whether the simulation has failed the run, whatever the test itself did."""
        self._create_loop = partial(
            create_loop, seed, patch=patch, fresh_modules=fresh_modules, checked_modules=checked_modules
        )
        self._seed = seed
        self._is_verbose = is_verbose
        self._timeout = parse_positive_duration(timeout, "the timeout of kube_simulation")
        self._start_delay = parse_positive_duration(start_delay, "start_delay", is_jump=True)
        self._settings = settings

    def call(self, test: _Test, arguments: dict[str, Any], rules: Sequence[MarkerRules] = ()) -> None:
        __tracebackhide__ = True
        loop = self._create_loop()

        def on_error(error: BaseException) -> None:
            if (failed := find_failed_check(error)) is not None:
                loop.findings.fail(failed)

        handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)}
        try:
            with listening(ERROR_LISTENERS, on_error):
                run_strictly(self._run_with_cluster(loop, test, arguments, rules), loop)
        except BaseException:
            for doubt in loop.findings.doubts:
                loop.findings.note(doubt)
            raise
        else:
            for doubt in loop.findings.doubts:
                raise RuntimeError(f"the test's result can't be trusted, because {doubt}")
        finally:
            self.notes = list(loop.findings.notes)
            if "programs" not in self._settings:  # the rules of a cluster that the test has started itself
                self.notes += loop.network.rule_usage.describe_unused_rules()
            self.is_invalid = loop.findings.failure is not None
            # Several uvicorn servers restore these in the wrong order, and Ctrl-C would no longer stop pytest.
            for number, handler in handlers.items():
                if signal.getsignal(number) != handler:
                    signal.signal(number, handler)

    async def _run_with_cluster(
        self, loop: VirtualTimeLoop, test: _Test, arguments: dict[str, Any], rules: Sequence[MarkerRules]
    ) -> None:
        __tracebackhide__ = True
        loop.network.max_start_delay = self._start_delay
        timeline = loop.network.timeline
        async with AsyncExitStack() as stack:
            failed_tasks = FailedTasks(loop)
            if self._settings or "kube_cluster" in arguments:
                cluster = Cluster(seed=self._seed, clock=LoopClock(START_TIME), **self._settings)
                await stack.enter_async_context(cluster)
                for each in rules:
                    stack.push_async_callback(each.observe_cluster, cluster)
                if "kube_cluster" in arguments:
                    arguments = arguments | {"kube_cluster": cluster}
            try:
                with _cancel_on_failure(loop):
                    await self._run_with_timeout(test, arguments)
                await asyncio.sleep(0)  # a task that has just failed reports that in the next iteration
            finally:
                timeline.record("the test ended")
                self.report = timeline.format(is_complete=self._is_verbose)
                errors = failed_tasks.collect()
            if errors:
                errors[0].add_note("It was raised in the test's own background work, and nothing handled it.")
                raise errors[0]
            if loop.network.rule_usage.has_pending_imports():
                await asyncio.sleep(self._start_delay)  # only the import shows whether module:name exists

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
