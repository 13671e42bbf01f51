"""Turns an async reconcile function into a controller that runs in its own ``ControllerManager``."""

import asyncio
import inspect
import signal
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from typing import Any, Generic

from kube.actors.controller_manager import ControllerManager
from kube.actors.elected import (
    FLUSH_TIMEOUT_SECONDS,
    LeaderElectedRunner,
    LeaderElectionSettings,
    new_leader_election_identity,
)
from kube.actors.runtime.system import ActorSystem
from kube.apimachinery.arguments import check_argument_types, explain_unknown_arguments, identity_converter
from kube.apimachinery.errors import ApiError
from kube.apimachinery.labels import parse_label_selector
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apiserver.server import ListenError
from kube.base.callbacks import require_non_async_function
from kube.base.chance import SeededRandom
from kube.base.concurrency.checkpoints import get_checkpoint_scheduler
from kube.base.logging import USER, get_logger
from kube.base.process.metrics import add_process_metrics
from kube.client.errors import KubeconfigError
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.interface import Transport
from kube.client.kinds import Kind, T
from kube.client.leaderelection.elector import LeaderGatedTransport
from kube.client.typed import Selector, TypedClient, build_request_options
from kube.sdk.client import Client
from kube.sdk.probes import serve_probes
from kube.sdk.reconciler import FunctionReconciler, Reconcile, WatchPredicate
from kube.sdk.reported import ErrorLoggingTransport
from kube.sdk.resolution import get_user_class


@check_argument_types(client=identity_converter)
class Controller(Generic[T]):
    """Calls ``await reconcile(obj, client)`` for each object of a kind: at startup, whenever the object or an
    object that it owns changes, and with backoff after an exception. The function may return the delay until
    its next call.

    ``watches`` maps other kinds to predicates. When an object of such a kind changes, the controller
    reconciles each ``obj`` for which ``predicate(obj, changed)`` is true.

    ``finalizers`` are added to each object before it is reconciled. When the object is deleted, each
    finalizer's function is called instead of ``reconcile``, until it returns None.

    ``namespaces`` limits all watches of namespaced kinds, so that a Role in each of them is enough.
    ``label_selector`` limits the objects that are reconciled.

    ``name`` is used in logs, Events and metrics, and by ``apply``.
    """

    @explain_unknown_arguments
    def __init__(
        self,
        kind: Kind[T],
        reconcile: Reconcile[T],
        *,
        owns: Sequence[Kind[Any]] = (),
        watches: Mapping[Kind[Any], WatchPredicate[T]] = EMPTY_MAP,
        finalizers: Mapping[str, Reconcile[T]] = EMPTY_MAP,
        workers: int = 1,
        name: str = "",
        namespaces: Sequence[str] = (),
        label_selector: Selector = "",
    ) -> None:
        if isinstance(owns, str | type) or not (hasattr(watches, "items") and hasattr(finalizers, "items")):
            raise TypeError(
                "owns is a list, and watches and finalizers are dicts of functions, as in "
                'owns=["pods"], watches={"secrets": uses_secret}, finalizers={"example.com/backup": back_up}'
            )
        for function in (reconcile, *finalizers.values()):
            _require_async(function)
        for concerns in watches.values():
            require_non_async_function("a function of watches", concerns)
        if workers < 1:
            raise ValueError(f"workers is 1 or more, not {workers}")
        if isinstance(namespaces, str) or not all(namespaces):
            raise TypeError(f'namespaces is a list of names, as in namespaces=["shop"], not {namespaces!r}')
        self._namespaces = tuple(dict.fromkeys(namespaces))
        self._label_selector = build_request_options(label_selector=label_selector).label_selector
        parse_label_selector(self._label_selector)
        self._kind = kind
        self._reconcile = reconcile
        self._owns = owns
        self._watches = watches
        self._finalizers = finalizers
        self._workers = workers
        self._name = name

    def running(
        self, client: Client, *, lease: str = "", listen: tuple[str, int] | None = None
    ) -> AbstractAsyncContextManager[str]:
        """Runs the controller for the duration of an ``async with`` block. Raises LookupError if the server
        does not serve one of the kinds.

        If ``lease`` names a Lease in the client's namespace, the controller runs only while this process
        holds that Lease.

        With ``listen``, a host and a port, the controller serves ``/healthz``, ``/readyz`` and ``/metrics`` over
        HTTP, and the block gets that URL. An empty host means all IPv4 addresses, and port 0 a free port.
        """
        _require_async_client(client)  # now, because a plain `with` would fail before the block is entered

        @asynccontextmanager
        async def run_during_block() -> AsyncIterator[str]:
            async with AsyncExitStack() as parts:
                yield (await self._start(parts, client, lease, listen))[1]

        return run_during_block()

    async def run(self, client: Client, *, lease: str = "", listen: tuple[str, int] | None = None) -> None:
        """Runs the controller until the task is cancelled. See ``running`` for the arguments."""
        _require_async_client(client)
        async with AsyncExitStack() as parts:
            system, _ = await self._start(parts, client, lease, listen)
            await system.wait()

    def main(self, *, lease: str = "", listen: tuple[str, int] | None = None) -> None:
        """Runs the controller as the main program until SIGTERM or Ctrl-C, using the kubeconfig or the pod's
        service account.
        """

        async def run_until_stopped() -> None:
            task = asyncio.current_task()
            assert task is not None
            with suppress(NotImplementedError):  # Windows has no add_signal_handler
                asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
            async with Client.from_kubeconfig() as client:
                await self.run(client, lease=lease, listen=listen)

        try:
            with suppress(asyncio.CancelledError, KeyboardInterrupt):
                asyncio.run(run_until_stopped())
        except (ApiError, KubeconfigError, ListenError, LookupError) as error:
            sys.exit(f"the controller can't start: {error}")

    async def _start(
        self, parts: AsyncExitStack, client: Client, lease: str, listen: tuple[str, int] | None
    ) -> tuple[ActorSystem, str]:
        """Returns the actor system and the URL of the probes. ``parts`` stops everything."""
        resource = await client.discover(self._kind)
        name = self._name or f"{resource.plural}-controller"
        new_reconciler = partial(
            FunctionReconciler,
            resource=resource,
            cls=get_user_class(self._kind),
            reconcile=self._reconcile,
            owns=[await client.discover(kind) for kind in self._owns],
            watches=[
                (await client.discover(kind), get_user_class(kind), concerns)
                for kind, concerns in self._watches.items()
            ],
            finalizers=self._finalizers,
            name=name,
            workers=self._workers,
            namespaces=self._namespaces,
            label_selector=self._label_selector,
        )
        reported = ErrorLoggingTransport(client.transport, get_logger(USER).bind(controller=name))
        system = _create_actor_system(client)
        events = EventBroadcaster(TypedClient(reported), client.clock, system.rng.fork("events"))
        parts.push_async_callback(_flush_and_close, events)
        await parts.enter_async_context(system)
        health, url = _Health(system), ""
        if listen is not None:
            add_process_metrics(system.metrics)
            checks = {"/healthz": health.check_liveness, "/readyz": health.check_readiness}
            render = partial(system.metrics.render, controller=name)
            url = await parts.enter_async_context(serve_probes(listen, checks, render))

        def create_manager(transport: Transport) -> ControllerManager:
            # Give the reconcile function a client that does not log request errors, because the function
            # handles them itself.
            inner = (
                transport.wrap_transport(client.transport)
                if isinstance(transport, LeaderGatedTransport)
                else client.transport
            )
            own = client._copy_for_controller(name, inner, events.recorder(name))  # noqa: SLF001  # internal API
            initializers = {"function": partial(new_reconciler, client=own)}
            health.manager = ControllerManager(
                transport, initializers, resources=client.resources, watch_crds=False
            )
            return health.manager

        if lease:
            candidacy = LeaderElectionSettings(
                identity=new_leader_election_identity(SeededRandom.system()),
                lease=lease,
                namespace=client.namespace,
            )
            await system.start(
                lambda: LeaderElectedRunner("manager", create_manager, reported, candidacy), name="election"
            )
        else:
            await system.start(lambda: create_manager(reported), name="manager")
        health.has_started = True
        return system, url


class _Health:
    """The state that the probes report. Each check returns a problem, or ""."""

    def __init__(self, system: ActorSystem) -> None:
        self._system = system
        self.has_started = False
        self.manager: ControllerManager | None = None
        """None while another process leads."""

    def check_liveness(self) -> str:
        return "" if self._system.failure is None else "the controller has stopped after repeated failures"

    def check_readiness(self) -> str:
        if not self.has_started:
            return "the controller is starting, or can't read its Lease"
        if self.manager is not None and not self.manager.has_synced:
            return "the controller has not listed all of its kinds yet"
        return self.check_liveness()


async def _flush_and_close(events: EventBroadcaster) -> None:
    try:
        with suppress(TimeoutError):
            async with asyncio.timeout(FLUSH_TIMEOUT_SECONDS):
                await events.flush()
    finally:
        await events.aclose()


def _create_actor_system(client: Client) -> ActorSystem:
    """Creates an actor system for deterministic simulated runs."""
    # A new system replaces the event loop's stopwatch, so pass the current one.
    return ActorSystem(
        clock=client.clock, rng=SeededRandom(0), stopwatch=get_checkpoint_scheduler().stopwatch
    )


def _require_async(function: Any) -> None:
    if not any(map(inspect.iscoroutinefunction, (function, type(function).__call__))):
        raise TypeError(f"pass a function such as `async def reconcile(obj, client)`, not {function!r}")
    try:
        inspect.signature(function).bind("obj", "client")
    except TypeError:
        raise TypeError(f"{function!r} has to take two arguments, the object and a Client") from None


def _require_async_client(client: object) -> None:
    if not isinstance(client, Client):
        raise TypeError(
            f"a controller needs a Client, not {type(client).__name__}. "
            "In a synchronous test, write: with kube_server.running(controller):"
        )
