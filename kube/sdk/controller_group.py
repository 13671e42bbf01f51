"""Runs the controllers of one operator, with their leader election, Events, probes and metrics."""

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from typing import Any, Final, cast

from kube.actors.controller import ControllerActor
from kube.actors.controller_manager import ControllerManager
from kube.actors.elected import (
    FLUSH_TIMEOUT_SECONDS,
    LeaderElectedRunner,
    LeaderElectionSettings,
    new_leader_election_identity,
)
from kube.actors.runtime.cell import ActorCell
from kube.actors.runtime.supervision import ActorState
from kube.actors.runtime.system import ActorSystem
from kube.base.chance import SeededRandom
from kube.base.concurrency.checkpoints import get_checkpoint_scheduler
from kube.base.concurrency.host_tasks import HostTaskOwner, stop_host_tasks
from kube.base.logging import USER, get_logger
from kube.base.process.metrics import add_process_metrics
from kube.base.unpatched import asyncio
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.interface import Transport
from kube.client.leaderelection.elector import LeaderGatedTransport
from kube.client.typed import TypedClient
from kube.controllers.framework.interface import Environment
from kube.health.evidence import record_end, register_part, unregister_part
from kube.health.ledger import Ledger
from kube.health.locations import describe_error
from kube.sdk.client import Client
from kube.sdk.probes import serve_probes
from kube.sdk.reconciler import ControllerPlan, FunctionReconciler
from kube.sdk.reported import ErrorLoggingTransport

_CANDIDATES: Final[dict[str, Sequence[ControllerPlan]]] = {}
"""The controllers of each running candidate for a Lease in this process, by its identity."""
_LOST_LEASE_STOP_SECONDS: Final = 0.5
"""How long the functions may clean up when another process is about to take over."""
_WORK_QUEUE_SERIES: Final = re.compile(rb'^(workqueue_\w+\{name=("(?:[^"\\]|\\.)*"))', re.MULTILINE)


class ControllerGroup:
    def __init__(self, plans: Sequence[ControllerPlan], client: Client, *, has_webhooks: bool) -> None:
        names = [each.name for each in plans]
        for name in names:
            if names.count(name) > 1:
                raise ValueError(f"two controllers are named {name}: give each Controller a name")
        self._plans = plans
        self._has_webhooks = has_webhooks
        self._client = client
        self._log = get_logger(USER).bind(controller=",".join(names))
        self._reported = ErrorLoggingTransport(client.transport, self._log)
        # The seed makes simulated runs repeatable. A new system replaces the event loop's stopwatch, so pass
        # the current one.
        self.system = ActorSystem(
            clock=client.clock, rng=SeededRandom(0), stopwatch=get_checkpoint_scheduler().stopwatch
        )
        self.url = ""
        """The URL of the probes."""
        self._events = EventBroadcaster(
            TypedClient(self._reported), client.clock, self.system.rng.fork("events")
        )
        self._calls = HostTaskOwner("reconcile", on_error=lambda *_: None)
        self._reconcilers: list[FunctionReconciler] = []
        self._manager: ControllerManager | None = None
        """None while another process leads."""
        self._lease_error = ""
        self._has_started = False

    async def start(self, parts: AsyncExitStack, lease: str, listen: tuple[str, int] | None) -> None:
        """Closing ``parts`` stops the functions first, and then releases the Lease."""
        parts.push_async_callback(self._flush_events)
        parts.push_async_callback(self.system.stop)
        parts.push_async_callback(self._calls.aclose)
        parts.callback(self._mark_calls_cancelled)
        if listen is not None:
            add_process_metrics(self.system.metrics)
            checks = {"/healthz": self._check_liveness, "/readyz": self._check_readiness}
            self.url = await parts.enter_async_context(serve_probes(listen, checks, self._render_metrics))
        if lease:
            await self._join_election(parts, lease)
        else:
            await self.system.start(lambda: self._create_manager(self._reported), name="manager")
        self._has_started = True
        register_part(self, self._client.clock)
        parts.callback(self._record_end)

    def _record_end(self) -> None:
        unregister_part(self)
        for plan in self._plans:
            record_end(f"controller {plan.name}", self.system.failure, self._client.clock)

    def list_controller_cells(self) -> dict[str, ActorCell]:
        """Returns the running controllers' actors by name."""
        cells = (each for each in self.system.walk_cells() if each.state is ActorState.RUNNING)
        return {each.actor.name: each for each in cells if isinstance(each.actor, ControllerActor)}

    def check_health(self, ledger: Ledger) -> None:
        cells = self.list_controller_cells()
        reconcilers = {each.name: each for each in self._reconcilers}
        for plan in self._plans:
            entry = ledger.open_entry("your code", f"controller {plan.name}")
            if self.system.failure is not None:
                entry.record("unhealthy", f"it has stopped: {describe_error(self.system.failure)}")
            elif self._manager is None:
                entry.record("not checked", "it waits for its Lease")
            elif plan.name in cells and plan.name in reconcilers:
                if (error := self._manager.informers.error) is not None:
                    entry.record("unhealthy", f"it can't list or watch: {error}")
                cast("ControllerActor", cells[plan.name].actor).judge_queue(entry)
                reconcilers[plan.name].judge_calls(entry)
            else:
                entry.record("not checked", "it is starting")

    async def _join_election(self, parts: AsyncExitStack, lease: str) -> None:
        identity = new_leader_election_identity(SeededRandom.system())
        _CANDIDATES[identity] = self._plans
        parts.callback(_CANDIDATES.pop, identity)
        candidacy = LeaderElectionSettings(identity=identity, lease=lease, namespace=self._client.namespace)
        check = partial(self._check_leader, lease)
        await self.system.start(
            lambda: LeaderElectedRunner("manager", self._create_manager, self._reported, candidacy, check),
            name="election",
        )
        if self._lease_error:
            raise ValueError(self._lease_error)

    def _check_leader(self, lease: str, identity: str) -> None:
        """Objects to standing by for other controllers of this process. A test may well run two replicas."""
        theirs = _CANDIDATES.get(identity)
        if theirs is None:
            return
        has_same_kinds = [each.resource.gvr for each in theirs] == [each.resource.gvr for each in self._plans]
        if has_same_kinds and [each.reconcile for each in theirs] == [each.reconcile for each in self._plans]:
            return
        problem = (
            f"{', '.join(each.name for each in theirs)} of this process holds the Lease {lease}, so this controller "
            "does not run: run them in one Operator([first, second]), or give each its own Lease"
        )
        if has_same_kinds or self._has_started:
            self._log.warning(problem)
        else:
            self._lease_error = problem

    def _create_manager(self, transport: Transport) -> ControllerManager:
        # The functions get a client that does not log request errors, because they handle them themselves.
        inner = self._client.transport
        if isinstance(transport, LeaderGatedTransport):
            inner = transport.wrap_transport(inner)
        initializers = {
            f"function-{number}": partial(self._create_reconciler, plan, inner)
            for number, plan in enumerate(self._plans)
        }
        self._manager = _Manager(
            self._stop_reconcilers,
            transport,
            initializers,
            resources=self._client.resources,
            watch_crds=False,
        )
        return self._manager

    def _create_reconciler(
        self, plan: ControllerPlan, transport: Transport, environment: Environment
    ) -> FunctionReconciler:
        client = self._client._copy_for_controller(plan.name, transport, self._events.recorder(plan.name))  # noqa: SLF001  # internal API
        reconciler = FunctionReconciler(plan, client, self._calls, environment)
        self._reconcilers.append(reconciler)
        plan.active[reconciler] = None
        return reconciler

    def _mark_calls_cancelled(self) -> None:
        for each in self._reconcilers:
            each.mark_calls_cancelled()

    async def _stop_reconcilers(self) -> None:
        self._mark_calls_cancelled()
        self._manager = None
        for each in self._reconcilers:
            del each.plan.active[each]
        self._reconcilers.clear()
        if not self._calls.closed:
            await stop_host_tasks(self._calls.running(), _LOST_LEASE_STOP_SECONDS)

    async def _flush_events(self) -> None:
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(FLUSH_TIMEOUT_SECONDS):
                    await self._events.flush()
        finally:
            await self._events.aclose()

    def _check_liveness(self) -> str:
        return "" if self.system.failure is None else "the controller has stopped after repeated failures"

    def _check_readiness(self) -> str:
        if not self._has_started:
            return "the controller is starting, or can't read its Lease"
        # A Service leads only to ready pods, and the caches may need this operator's own conversion.
        if self._manager is not None and not self._has_webhooks:
            if not self._manager.has_synced:
                return "the controller has not listed all of its kinds yet"
            if (error := self._manager.informers.error) is not None:
                return f"the controller can't list or watch: {error}"
        return self._check_liveness()

    def _render_metrics(self) -> bytes:
        # controller-runtime's dashboards select a work queue by the label controller.
        return _WORK_QUEUE_SERIES.sub(rb"\1,controller=\2", self.system.metrics.render())


class _Manager(ControllerManager):
    def __init__(self, on_stop: Callable[[], Awaitable[None]], *arguments: Any, **keywords: Any) -> None:
        super().__init__(*arguments, **keywords)
        self._on_stop = on_stop

    async def on_stop(self) -> None:
        try:
            await self._on_stop()
        finally:
            await super().on_stop()
