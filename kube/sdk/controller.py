"""The public ``Controller``, and the ``Operator`` that runs controllers and webhooks."""

import inspect
import os
import re
import signal
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Final

from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apimachinery.labels import parse_label_selector
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.arguments import (
    check_argument_types,
    explain_unknown_arguments,
    identity_converter,
    require_lists,
)
from kube.base.callbacks import require_non_async_function
from kube.base.concurrency.tasks import finish_despite_cancellation
from kube.base.durations import Span, parse_positive_duration
from kube.base.errors import ListenError
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.client.errors import KubeconfigError
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.client.kinds import Kind, get_api_version_and_kind, get_user_class
from kube.client.typed import Selector, build_request_options
from kube.sdk.client import Client
from kube.sdk.controller_group import ControllerGroup
from kube.sdk.reconciler import ControllerPlan, FunctionReconciler, Reconcile, WatchPredicate
from kube.sdk.triggers import Related
from kube.sdk.webhooks.configuration import WebhookRoute, assign_paths
from kube.sdk.webhooks.embedded import serve_in_process
from kube.sdk.webhooks.reviews import Reviewer
from kube.sdk.webhooks.webhook import Conversion, Webhook, list_functions
lazy from kube.sdk.webhooks.tls_server import serve_over_tls

_DISCOVERY_SECONDS: Final = 2.0
_WEBHOOK_ADDRESS: Final = ("", 9443)
_CERT_DIR: Final = "k8s-webhook-server/serving-certs"
"""controller-runtime's directory below that for temporary files, so that kubebuilder's manifests fit."""


@check_argument_types(client=identity_converter)
class Controller[T: HasMetadata = Any]:
    """Calls ``await reconcile(obj, client)`` for each object of a kind: at startup, whenever the object or an
    object that it owns changes, and with backoff after an exception. The function may return the delay until
    its next call.

    ``references`` maps other kinds to functions that return the names that an object refers to. A change to
    such an object reconciles those that refer to it.

    ``watches`` maps other kinds to predicates. When an object of such a kind changes, the controller
    reconciles each ``obj`` for which ``predicate(obj, changed)`` is true.

    ``finalizers`` are added to each object before it is reconciled. When the object is deleted, each
    finalizer's function is called instead of ``reconcile``, until it returns None.

    ``namespaces`` limits all watches of namespaced kinds, so that a Role in each of them is enough.
    ``label_selector`` limits the objects that are reconciled.

    ``filter(old, new)`` returns whether an update of the object itself needs a call. ``timeout`` cancels a
    call that takes longer.

    ``name`` is used in logs, Events and metrics, and by ``apply``.
    """

    @explain_unknown_arguments
    def __init__(
        self,
        kind: Kind[T],
        reconcile: Reconcile[T],
        *,
        owns: Sequence[Kind[Any]] = (),
        references: Mapping[Kind[Any], Callable[[T], str | Iterable[str | None] | None]] = EMPTY_MAP,
        watches: Mapping[Kind[Any], WatchPredicate[T]] = EMPTY_MAP,
        finalizers: Mapping[str, Reconcile[T]] = EMPTY_MAP,
        filter: Callable[[T, T], bool] | None = None,  # noqa: A002  # controller-runtime's WithEventFilter
        workers: int = 1,
        timeout: Span | None = None,
        name: str = "",
        namespaces: Sequence[str] = (),
        label_selector: Selector = "",
    ) -> None:
        if isinstance(owns, str | type) or not all(
            hasattr(each, "items") for each in (references, watches, finalizers)
        ):
            raise TypeError(
                "owns is a list, and references, watches and finalizers are dicts of functions, as in "
                'owns=["pods"], watches={"secrets": uses_secret}, finalizers={"example.com/backup": back_up}'
            )
        for function in (reconcile, *finalizers.values()):
            _require_async(function)
        for concerns in watches.values():
            _require_plain_function("a function of watches", concerns, "obj", "changed")
        for list_names in references.values():
            _require_plain_function("a function of references", list_names, "obj")
        if filter is not None:
            _require_plain_function("filter", filter, "old", "new")
        if workers < 1:
            raise ValueError(f"workers is 1 or more, not {workers}")
        if isinstance(namespaces, str) or not all(namespaces):
            raise TypeError(f'namespaces is a list of names, as in namespaces=["shop"], not {namespaces!r}')
        require_lists("Controller", owns=owns, namespaces=namespaces)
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
        self._references = references
        self._filter = filter
        self._timeout = None if timeout is None else parse_positive_duration(timeout, "the timeout")
        self._active: dict[FunctionReconciler, None] = {}

    def running(
        self, client: Client, *, lease: str = "", listen: tuple[str, int] | None = None
    ) -> AbstractAsyncContextManager[str]:
        """Runs only this controller. See ``Operator.running``."""
        return Operator([self]).running(client, lease=lease, listen=listen)

    async def run(self, client: Client, *, lease: str = "", listen: tuple[str, int] | None = None) -> None:
        """Runs only this controller. See ``Operator.run``."""
        await Operator([self]).run(client, lease=lease, listen=listen)

    def main(self, *, lease: str = "", listen: tuple[str, int] | None = None) -> None:
        """Runs only this controller. See ``Operator.main``."""
        Operator([self]).main(lease=lease, listen=listen)

    def enqueue(self, obj: HasMetadata | str) -> bool:
        """Reconciles an object because something outside of the cluster has changed. Takes the object,
        ``"NAMESPACE/NAME"`` or a name, and may be called from any thread.

        Returns False if the controller is not running in this process, or waits for its Lease.
        """
        key: object = meta_namespace_key(obj) if hasattr(obj, "metadata") else obj
        if not isinstance(key, str) or not re.fullmatch("([^/]+/)?[^/]+", key):
            raise TypeError(f'pass an object, "NAMESPACE/NAME" or a name, not {obj!r}')
        namespace, _, name = key.rpartition("/")
        active = tuple(self._active)
        for reconciler in active:
            reconciler.enqueue(namespace, name)
        return bool(active)

    def _list_kinds(self) -> list[Kind[Any]]:
        return [self._kind, *self._owns, *self._references, *self._watches]

    async def _resolve(self, client: Client) -> ControllerPlan:
        async def resolve(functions: Mapping[Kind[Any], Callable[..., Any]]) -> list[Related]:
            return [
                Related(await client.discover(kind), get_user_class(kind), function)
                for kind, function in functions.items()
            ]

        resource = await client.discover(self._kind)
        return ControllerPlan(
            name=self._name or f"{resource.plural}-controller",
            resource=resource,
            cls=get_user_class(self._kind),
            reconcile=self._reconcile,
            owns=[await client.discover(kind) for kind in self._owns],
            references=await resolve(self._references),
            watches=await resolve(self._watches),
            finalizers=self._finalizers,
            filter=self._filter,
            workers=self._workers,
            timeout=self._timeout,
            namespaces=self._namespaces,
            label_selector=self._label_selector,
            active=self._active,
        )


@check_argument_types(client=identity_converter)
class Operator:
    """Runs controllers with one Lease, one port for probes and metrics, and shared informers. Every replica
    serves the webhooks, whether it holds the Lease or not.

    ``name`` names the webhook configurations. The default is the plural of the first webhook's kind.
    """

    @explain_unknown_arguments
    def __init__(
        self,
        controllers: Sequence[Controller[Any]] = (),
        *,
        webhooks: Sequence[Webhook[Any]] = (),
        name: str = "",
    ) -> None:
        is_valid = _is_list_of(controllers, Controller) and _is_list_of(webhooks, Webhook)
        if not is_valid or not (controllers or webhooks):
            raise TypeError(
                "pass one or both lists, as in Operator([Controller(...)], webhooks=[Webhook(...)])"
            )
        if name and not re.fullmatch("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?", name):
            raise ValueError(
                f"the name of an operator has lower-case letters, digits and dashes, unlike {name!r}"
            )
        self._controllers = tuple(controllers)
        self._hooks = list_functions(webhooks)
        self._versions = {
            cls: hook.classes
            for _, hook in self._hooks
            if isinstance(hook, Conversion)
            for cls in hook.classes
        }
        """All versions of the kind of each class that is converted."""
        self._name = name

    def running(
        self,
        client: Client,
        *,
        lease: str = "",
        listen: tuple[str, int] | None = None,
        webhook_listen: tuple[str, int] | None = None,
        cert_dir: str | os.PathLike[str] | None = None,
    ) -> AbstractAsyncContextManager[str]:
        """Runs the operator for the duration of an ``async with`` block. Raises LookupError if the server does
        not serve one of the kinds. If it lacks only a version that a webhook converts, as during an upgrade, an
        operator with TLS serves its webhooks and waits for that version.

        If ``lease`` names a Lease in the client's namespace, the controllers run only while this process holds
        that Lease.

        With ``listen``, a host and a port, the operator serves ``/healthz``, ``/readyz`` and ``/metrics`` over
        HTTP, and the block gets that URL. An empty host means all addresses, and port 0 a free port.

        An embedded cluster calls the webhooks in process. For any other client, or with ``webhook_listen`` or
        ``cert_dir``, they are served over TLS: by default on port 9443, with ``tls.crt`` and ``tls.key`` from
        ``$TMPDIR/k8s-webhook-server/serving-certs``.
        """
        _require_async_client(client)  # now, because a plain `with` would fail before the block is entered

        @asynccontextmanager
        async def run_during_block() -> AsyncIterator[str]:
            async with self._start(client, lease, listen, webhook_listen, cert_dir) as group:
                yield group.url
            if group.system.failure is not None:
                raise group.system.failure

        return run_during_block()

    async def run(
        self,
        client: Client,
        *,
        lease: str = "",
        listen: tuple[str, int] | None = None,
        webhook_listen: tuple[str, int] | None = None,
        cert_dir: str | os.PathLike[str] | None = None,
    ) -> None:
        """Runs the operator until the task is cancelled. See ``running`` for the arguments. Raises
        ConnectionFailedError if it is still running ten seconds after its client has closed.
        """
        _require_async_client(client)
        async with (
            self._start(client, lease, listen, webhook_listen, cert_dir) as group,
            client._while_open(),  # noqa: SLF001  # internal API
        ):
            await group.system.wait()

    def main(
        self,
        *,
        lease: str = "",
        listen: tuple[str, int] | None = None,
        webhook_listen: tuple[str, int] | None = None,
        cert_dir: str | os.PathLike[str] | None = None,
    ) -> None:
        """Runs the operator as the main program until SIGTERM or Ctrl-C, using the kubeconfig or the pod's
        service account.
        """

        async def run_until_stopped() -> None:
            task = asyncio.current_task()
            assert task is not None
            with suppress(NotImplementedError):  # Windows has no add_signal_handler
                asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
            async with Client.from_kubeconfig() as client:
                await self.run(
                    client, lease=lease, listen=listen, webhook_listen=webhook_listen, cert_dir=cert_dir
                )

        try:
            with suppress(asyncio.CancelledError, KeyboardInterrupt):
                asyncio.run(run_until_stopped())
        except (ApiError, ConfigurationError, KubeconfigError, ListenError, LookupError, ValueError) as error:
            sys.exit(f"the controller can't start: {error}")

    @asynccontextmanager
    async def _start(
        self,
        client: Client,
        lease: str,
        listen: tuple[str, int] | None,
        webhook_listen: tuple[str, int] | None,
        cert_dir: str | os.PathLike[str] | None,
    ) -> AsyncIterator[ControllerGroup]:
        if not self._hooks and (webhook_listen or cert_dir):
            raise ValueError("webhook_listen and cert_dir need an Operator with webhooks")
        parts = AsyncExitStack()
        try:
            # The webhooks start first and stop last, because the controllers' requests pass through them.
            if self._hooks:
                await parts.enter_async_context(await self._serve_webhooks(client, webhook_listen, cert_dir))
                await self._wait_for_new_versions(client, listen)
            plans = [await each._resolve(client) for each in self._controllers]  # noqa: SLF001  # this module's class
            group = ControllerGroup(plans, client, has_webhooks=bool(self._hooks))
            async with client._while_open():  # noqa: SLF001  # internal API
                await group.start(parts, lease, listen)
            yield group
        finally:
            await finish_despite_cancellation(parts.aclose(), name="operator")

    async def _serve_webhooks(
        self, client: Client, address: tuple[str, int] | None, cert_dir: str | os.PathLike[str] | None
    ) -> AbstractAsyncContextManager[None]:
        found = [WebhookRoute(kind, await self._find_gvr(client, kind), hook) for kind, hook in self._hooks]
        routes = assign_paths(found)
        embedded = client._webhooks  # noqa: SLF001  # internal API
        if embedded is not None and address is None and cert_dir is None:
            for version in self._versions:
                await client.discover(version)
            return serve_in_process(self._get_name(found), routes, client, embedded)
        return serve_over_tls(Reviewer(routes, client), address or _WEBHOOK_ADDRESS, _find_cert_dir(cert_dir))

    async def _find_gvr(self, client: Client, kind: Kind[Any]) -> tuple[str, str, str]:
        """Also finds a converted version that the CRD does not have yet."""
        if cls := get_user_class(kind):
            group, _, version = get_api_version_and_kind(cls)[0].rpartition("/")
            for other in self._versions.get(cls, ()):
                with suppress(LookupError):
                    return group, version, (await client.discover(other)).plural
        return (await client.discover(kind)).gvr

    async def _wait_for_new_versions(self, client: Client, listen: tuple[str, int] | None) -> None:
        """Answers the probes meanwhile, because a CRD can get a version only when all replicas can convert it."""
        used = [get_user_class(kind) for each in self._controllers for kind in each._list_kinds()]  # noqa: SLF001  # this module's class
        for cls in self._versions:
            if await _is_served(client, cls):
                continue
            api_version, kind = get_api_version_and_kind(cls)
            effect = "the controllers wait" if cls in used else "clients can't use it"
            get_logger(USER).warning(
                f"the CRD of {kind} lacks {api_version}, so {effect}: apply the output of kube crd after the rollout"
            )
            if cls in used:
                async with AsyncExitStack() as parts:
                    await ControllerGroup((), client, has_webhooks=True).start(parts, "", listen)
                    while not await _is_served(client, cls):
                        await client.clock.sleep(_DISCOVERY_SECONDS)

    def _get_name(self, routes: Sequence[WebhookRoute]) -> str:
        return self._name or routes[0].gvr[2]


async def _is_served(client: Client, cls: type[Any]) -> bool:
    try:
        await client.discover(cls)
    except ApiError, LookupError:
        return False
    return True


def _find_cert_dir(given: str | os.PathLike[str] | None) -> Path:
    if given:
        return Path(given).expanduser()
    # tempfile accepts only a writable directory, and a pod with a read-only root has none.
    usual = Path(os.environ.get("TMPDIR") or "/tmp", _CERT_DIR)  # noqa: S108  # Go's os.TempDir
    with suppress(FileNotFoundError):
        return usual if usual.is_dir() else Path(tempfile.gettempdir(), _CERT_DIR)
    return usual


def _is_list_of(given: object, cls: type) -> bool:
    return isinstance(given, Sequence) and all(isinstance(each, cls) for each in given)


def _require_plain_function(what: str, function: Any, *parameters: str) -> None:
    require_non_async_function(what, function)
    try:
        with suppress(ValueError):  # some built-in functions have no signature
            inspect.signature(function).bind(*parameters)
    except TypeError:
        raise TypeError(f"{what} has to take ({', '.join(parameters)}), unlike {function!r}") from None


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
