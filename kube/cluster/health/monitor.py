"""Owns what a running cluster needs for its health checks, and starts each piece when it is first needed."""

import errno
from collections.abc import Awaitable, Callable
from functools import partial
from importlib import import_module
from typing import Final

from kube.actors.runtime.system import ActorSystem
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.base.clock import StallTolerantClock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.process.descriptors import describe_shortage
from kube.base.unpatched import asyncio
from kube.client.skipped_renewals import SkippedRenewals
from kube.health.blocked_loop import BlockedLoopReporter
from kube.health.evidence import Evidence
from kube.health.ledger import Health, HealthCheck
from kube.store.kv import Store
lazy from kube.cluster.health import checker
lazy from kube.cluster.health.interface import CheckedCluster
lazy from kube.dashboard.control_plane.report import ControlPlaneReporter

_STALLS_BEFORE_WATCHING: Final = 2
"""A single stall is usually an import or a debugger, which is no reason to start a thread."""
_CANCELLED: Final = (
    "the application has cancelled its tasks, as a loop over asyncio.all_tasks() does. "
    "Cancel only your own tasks, and restart the cluster"
)


class HealthMonitor:
    def __init__(self, clock: StallTolerantClock, renewals: SkippedRenewals) -> None:
        self.evidence = Evidence(clock)
        self._cluster: CheckedCluster | None = None
        self._started_at = clock.now()
        self._tasks = TaskOwner("health", on_error=lambda *_: None)
        self._running: asyncio.Task[Health] | None = None
        self._checker: checker.HealthChecker | None = None
        self._watcher: BlockedLoopReporter | None = None
        self._sentinel: asyncio.Task[bool] | None = None
        """Ends only if the application cancels all tasks. Actors then seem to run, but get no more events."""
        self._renewals = renewals
        self._stalls = 0
        self._clock = clock

    def begin(self, cluster: CheckedCluster) -> None:
        """Call this when the cluster has started."""
        self._cluster = cluster
        self.evidence.has_started = True
        self._sentinel = self._tasks.start(asyncio.Event().wait(), name="sentinel")
        cluster.system.logs_unawaited_failure = True
        self._clock.on_stall = partial(self._count_stall, cluster)
        if cluster.config.name is not None:
            self._watch_loop(cluster)

    def _watch_loop(self, cluster: CheckedCluster) -> None:
        if self._watcher is None and self.evidence.is_real_time:
            terminal = cluster.machines.programs.runner.output.terminal if cluster.config.print_logs else None
            self._watcher = BlockedLoopReporter(terminal)

    def _count_stall(self, cluster: CheckedCluster) -> None:
        self._stalls += 1
        if self._stalls >= _STALLS_BEFORE_WATCHING:
            self._watch_loop(cluster)

    def create_reporter(
        self, system: ActorSystem, store: Store, backend: VerbDispatcher
    ) -> Callable[[], Awaitable[bytes]]:
        return ControlPlaneReporter(system, store, backend, self).render

    def get_store_delay(self) -> float:
        """Returns how long the store took to respond to the last check."""
        return 0.0 if self._checker is None else self._checker.store_delay

    def measure_loop_delay(self, seconds: float) -> float:
        """Returns the event loop's longest delay in the last ``seconds``."""
        probes = () if self._watcher is None else self._watcher.list_probes(seconds)
        return max((each.delay for each in probes), default=0.0)

    async def check(self) -> Health:
        """Concurrent callers share one check, and a caller's timeout does not end it."""
        if self._tasks.closed:
            return build_failed_health()
        if self._sentinel is not None and self._sentinel.done():
            return build_failed_health(_CANCELLED)
        if self._running is None or self._running.done():
            self._running = self._tasks.start(self._check(), name="check")
        task = self._running
        await wait_for_task(task)
        return build_failed_health() if task.cancelled() else task.result()

    async def _check(self) -> Health:
        if self._cluster is None:
            return build_failed_health("it is still starting")
        if self._checker is None:
            self._watch_loop(self._cluster)
            try:
                import_module("kube.cluster.health.checker")
            except OSError as error:
                if error.errno == errno.EMFILE:
                    check = HealthCheck("host", "file descriptors", "unhealthy", describe_shortage())
                    return Health("unhealthy", (check,))
                return build_failed_health(f"it can't load its health checks: {error}")
            self._checker = checker.HealthChecker(
                self._cluster, self.evidence, self._watcher, self._tasks, started_at=self._started_at
            )
        await self._renewals.catch_up()
        return await self._checker.check()

    async def aclose(self) -> None:
        self._clock.on_stall = None
        self.evidence.close()
        await self._tasks.aclose()
        self._checker = self._cluster = None
        if self._watcher is not None:
            self._watcher.close()


def build_failed_health(reason: str = "it is not running") -> Health:
    return Health("unhealthy", (HealthCheck("components", "cluster", "unhealthy", reason),), can_serve=False)
