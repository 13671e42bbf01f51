"""Turns an async reconcile function into a controller that runs in its own ``ControllerManager``."""

import asyncio
import inspect
import signal
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any

from kube.actors.controller_manager import ControllerManager
from kube.actors.elected import LeaderElectedRunner, LeaderElectionSettings, new_leader_election_identity
from kube.actors.runtime.system import ActorSystem
from kube.apimachinery.arguments import check_argument_types
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.callbacks import require_non_async_function
from kube.base.chance import SeededRandom
from kube.base.checkpoints import get_checkpoint_scheduler
from kube.base.logging import USER, get_logger
from kube.client.errors import KubeconfigError
from kube.client.interface import Transport
from kube.client.kinds import Kind
from kube.client.leaderelection.elector import LeaderGatedTransport
from kube.sdk.client import Client
from kube.sdk.reconciler import FunctionReconciler, Reconcile, WatchPredicate
from kube.sdk.reported import ErrorLoggingTransport


@check_argument_types()
class Controller:
    """Calls ``await reconcile(obj, client)`` for each object of a kind: at startup, whenever the object or an
    object that it owns changes, and with backoff after an exception. The function may return the delay until
    its next call.

    ``watches`` maps other kinds to predicates. When an object of such a kind changes, the controller
    reconciles each ``obj`` for which ``predicate(obj, changed)`` is true.

    ``finalizers`` are added to each object before it is reconciled. When the object is deleted, each
    finalizer's function is called instead of ``reconcile``, until it returns None.

    ``name`` is used in logs and by ``apply``.
    """

    def __init__(
        self,
        kind: Kind[Any],
        reconcile: Reconcile,
        *,
        owns: Sequence[Kind[Any]] = (),
        watches: Mapping[Kind[Any], WatchPredicate] = EMPTY_MAP,
        finalizers: Mapping[str, Reconcile] = EMPTY_MAP,
        workers: int = 1,
        name: str = "",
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
        self._kind = kind
        self._reconcile = reconcile
        self._owns = owns
        self._watches = watches
        self._finalizers = finalizers
        self._workers = workers
        self._name = name

    @asynccontextmanager
    async def running(self, client: Client, *, lease: str = "") -> AsyncIterator[None]:
        """Run the controller for the duration of an ``async with`` block. Raises LookupError if the server
        does not serve one of the kinds.

        If ``lease`` names a Lease in the client's namespace, the controller runs only while this process
        holds that Lease.
        """
        async with _create_actor_system(client) as system:
            await self._start(system, client, lease)
            yield

    async def run(self, client: Client, *, lease: str = "") -> None:
        """Run the controller until the task is cancelled. See ``running`` for the arguments."""
        async with _create_actor_system(client) as system:
            await self._start(system, client, lease)
            await system.wait()

    def main(self, *, lease: str = "") -> None:
        """Run the controller as the main program until SIGTERM or Ctrl-C, using the kubeconfig or the pod's
        service account.
        """

        async def run_until_stopped() -> None:
            task = asyncio.current_task()
            assert task is not None
            with suppress(NotImplementedError):  # Windows has no add_signal_handler
                asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
            async with Client.from_kubeconfig() as client:
                await self.run(client, lease=lease)

        try:
            with suppress(asyncio.CancelledError, KeyboardInterrupt):
                asyncio.run(run_until_stopped())
        except (ApiError, KubeconfigError, LookupError) as error:
            sys.exit(f"the controller can't start: {error}")

    async def _start(self, system: ActorSystem, client: Client, lease: str) -> None:
        resource = await client.discover(self._kind)
        name = self._name or f"{resource.plural}-controller"
        new_reconciler = partial(
            FunctionReconciler,
            resource=resource,
            reconcile=self._reconcile,
            owns=[await client.discover(kind) for kind in self._owns],
            watches=[(await client.discover(kind), concerns) for kind, concerns in self._watches.items()],
            finalizers=self._finalizers,
            name=name,
            workers=self._workers,
        )
        reported = ErrorLoggingTransport(client.transport, get_logger(USER).bind(controller=name))

        def create_manager(transport: Transport) -> ControllerManager:
            # Give the reconcile function a client that does not log request errors, because the function
            # handles them itself.
            inner = (
                transport.wrap_transport(client.transport)
                if isinstance(transport, LeaderGatedTransport)
                else client.transport
            )
            own = client._copy_with_field_manager(name, inner)  # noqa: SLF001  # internal API
            initializers = {"function": partial(new_reconciler, client=own)}
            return ControllerManager(transport, initializers, resources=client.resources, watch_crds=False)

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


def _create_actor_system(client: Client) -> ActorSystem:
    """Creates an actor system for deterministic simulated runs."""
    # A new system replaces the event loop's stopwatch, so pass the current one.
    return ActorSystem(
        clock=client.clock, chance=SeededRandom(0), stopwatch=get_checkpoint_scheduler().stopwatch
    )


def _require_async(function: Any) -> None:
    if not any(map(inspect.iscoroutinefunction, (function, type(function).__call__))):
        raise TypeError(f"pass a function such as `async def reconcile(obj, client)`, not {function!r}")
    try:
        inspect.signature(function).bind("obj", "client")
    except TypeError:
        raise TypeError(f"{function!r} has to take two arguments, the object and a Client") from None
