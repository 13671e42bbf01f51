"""Runs all health checks of a cluster. They write nothing, and need no quorum."""

from collections.abc import Iterator
from contextlib import contextmanager

from kube.base.concurrency.tasks import TaskOwner
from kube.base.terminal import to_printable
from kube.base.unpatched import asyncio
from kube.cluster.health import components, host
from kube.cluster.health.interface import CheckedCluster
from kube.cluster.health.objects import ObjectChecker
from kube.cluster.health.store import check_store
from kube.health.blocked_loop import BlockedLoopReporter
from kube.health.evidence import Evidence
from kube.health.ledger import RECENT_SECONDS, Area, Health, Ledger, WaitTracker
from kube.health.locations import describe_error


class HealthChecker:
    def __init__(
        self,
        cluster: CheckedCluster,
        evidence: Evidence,
        watcher: BlockedLoopReporter | None,
        tasks: TaskOwner,
        *,
        started_at: float,
    ) -> None:
        """On virtual time, pass None as ``watcher``. That skips the host checks, so runs stay reproducible."""
        self._cluster = cluster
        self._evidence = evidence
        self._host = None if watcher is None else host.HostChecker(cluster.config, watcher, tasks)
        self._objects = ObjectChecker(cluster, evidence, started_at)
        self._waits = WaitTracker()
        self.store_delay = 0.0

    async def check(self) -> Health:
        cluster, ledger = self._cluster, Ledger()
        if (failure := cluster.system.failure) is not None:  # it comes first, because it explains the others
            ledger.record_outage("components", "cluster", f"it has stopped: {describe_error(failure)}")
        self._waits.begin_check(asyncio.get_running_loop().time())
        began = cluster.system.stopwatch()
        with _checking(ledger, "store"):
            await check_store(cluster.system, cluster.store, self._waits, ledger)
        self.store_delay = cluster.system.stopwatch() - began
        if self._host is not None:
            with _checking(ledger, "host"):
                await self._host.check(ledger)
        with _checking(ledger, "components"):
            await components.check_components(cluster, self._waits, ledger)
            if (instance := cluster.api.loopback.instance) is not None:
                components.check_watches(instance.backend.open_watches, self._waits, ledger)
        with _checking(ledger, "your code"):
            await components.check_application_actors(cluster.system, self._waits, ledger)
            self._evidence.check_parts(ledger)
            cluster.api.loopback.interceptor.refusals.check_health(ledger)
            self._check_configured_functions(ledger)
        with _checking(ledger, "workloads"):
            await self._objects.check(ledger)
        self._evidence.check_log(ledger)
        return ledger.summarize(lambda text: to_printable(text.encode(errors="backslashreplace")))

    def _check_configured_functions(self, ledger: Ledger) -> None:
        for name in self._cluster.config.scheduler_plugins:
            if not (entry := ledger.open_entry("your code", f"scheduler plugin {name}")).details:
                entry.record("not checked", "it has not been called yet")
        for name, function in self._cluster.api.metric_functions.items():
            entry = ledger.open_entry("your code", f"external metric {name}")
            if function.calls:
                entry.record_last_call(
                    function.last_error, self._cluster.system.clock.now() - function.called_at, RECENT_SECONDS
                )
            else:
                entry.record("not checked", "it has not been called yet")


@contextmanager
def _checking(ledger: Ledger, area: Area) -> Iterator[None]:
    """A check that fails must neither hide the other results, nor let its area pass."""
    try:
        yield
    except Exception as error:  # noqa: BLE001  # it becomes part of the result
        ledger.open_entry(area, area).record("not checked", f"the check failed: {describe_error(error)}")
