"""Adapts a user's reconcile function to a controller that a ``ControllerManager`` can run."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from itertools import islice
from math import inf
from typing import Any, Final, cast

from kube.actors.informer import InformerFactory
from kube.api.resources import Resource
from kube.apimachinery.errors import NotFoundError
from kube.apimachinery.labels import parse_label_selector
from kube.base.concurrency.host_tasks import HostTaskOwner, stop_host_tasks
from kube.base.concurrency.tasks import wait_for_task
from kube.base.durations import Span, parse_positive_duration
from kube.base.logging import USER, Checked, get_logger
from kube.base.running_test import report_error
from kube.base.unpatched import asyncio
from kube.client.classes import codec
from kube.client.classes.transport import report_mismatch
from kube.client.classes.unchecked import UncheckedDecoder
from kube.client.errors import ClassMismatchError
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.controllers.framework.interface import Environment, Keys, Result, Watch
from kube.health.ledger import GRACE_SECONDS, HUNG_SECONDS, RECOVERY_SECONDS, HealthEntry
from kube.health.locations import describe_wait
from kube.sdk.cached_reads import CacheTransport, ReadCache
from kube.sdk.call import Call
from kube.sdk.client import Client
from kube.sdk.hot_loops import HotLoopDetector
from kube.sdk.reconcile_metrics import ReconcileMetrics
from kube.sdk.status.history import CallHistory
from kube.sdk.status.writer import StatusWriter
from kube.sdk.triggers import Related, Triggers

type Reconcile[T: HasMetadata = Any] = Callable[[T, Client], Awaitable[Span | None]]
"""A reconcile function. It takes an object and a client, and may return a delay after which the object is requeued."""
type WatchPredicate[T: HasMetadata = Any] = Callable[[T, Any], object]
"""Takes an object that the controller manages and a watched object that has changed. Returns whether the
managed object should be reconciled.
"""

_LOG: Final = get_logger(USER)
_STUCK_SECONDS: Final = 300.0
"""A call without a timeout gives up its worker after this time."""
_OVERDUE_DELAY_SECONDS: Final = 0.1
"""The delay for a deadline that has passed. A function that always returns one must not occupy the event loop."""


@dataclass(frozen=True, kw_only=True)
class ControllerPlan:
    """The arguments of a ``Controller``, with its kinds resolved."""

    name: str
    resource: Resource
    cls: type[Any] | None
    reconcile: Reconcile[Any]
    owns: Sequence[Resource]
    references: Sequence[Related]
    watches: Sequence[Related]
    finalizers: Mapping[str, Reconcile[Any]]
    filter: Callable[[Any, Any], bool] | None
    workers: int
    timeout: float | None
    namespaces: Sequence[str]
    label_selector: str
    active: dict[FunctionReconciler, None]
    """The controller's running reconcilers, for ``Controller.enqueue``."""


class FunctionReconciler:
    """Runs the user's reconcile functions. Each call gets an object read directly from the server rather than
    from the informer cache. The object is therefore never stale, and the function may modify it.

    Each call is a task of ``tasks``, whose owner stops them.
    """

    def __init__(
        self, plan: ControllerPlan, client: Client, tasks: HostTaskOwner, environment: Environment
    ) -> None:
        self.name = self.queue_name = plan.name
        self.workers = plan.workers
        self.plan = plan
        self._client = client
        self._tasks = tasks
        self._enqueue_after = environment.enqueue_after
        self._loop = asyncio.get_running_loop()
        self._selector = parse_label_selector(plan.label_selector)
        self._metrics = ReconcileMetrics(environment.metrics, plan.name, plan.workers, environment.monotonic)
        self._triggers = Triggers(plan.name, plan.resource, plan.cls, plan.references, plan.filter)
        self._calls: dict[str, Call] = {}
        self._ignored_versions: dict[str, set[str]] = {}
        self._loops = HotLoopDetector(plan.name)
        self._hot_loop = "", -inf
        """The last loop that was detected, and when."""
        self._has_started = False
        caches = self._create_caches(cast("InformerFactory", environment.listers))
        self._transport = CacheTransport(client.transport, caches, reads_caches=False)
        self._cached_transport = CacheTransport(client.transport, caches, reads_caches=True)

    def _create_caches(self, informers: InformerFactory) -> dict[Any, dict[str, ReadCache]]:
        caches: dict[Any, dict[str, ReadCache]] = {}
        for watch in self.watches():
            by_namespace = caches.setdefault(watch.kind, {})
            if not watch.label_selector:  # such an informer can't tell that an object does not exist
                by_namespace[watch.namespace] = ReadCache(
                    informers.informer(watch.kind, watch.namespace).lister
                )
        return caches

    def watches(self) -> Sequence[Watch[Any]]:
        plan = self.plan

        def watch(resource: Resource, keys: Keys[Any], label_selector: str = "") -> Iterator[Watch[Any]]:
            watched = plan.namespaces if resource.namespaced and plan.namespaces else ("",)
            for namespace in watched:
                yield Watch(resource.gvr, keys, namespace=namespace, label_selector=label_selector)

        def watch_related(resource: Resource, keys: Keys[Any]) -> Iterator[Watch[Any]]:
            return watch(resource, lambda old, new: self._loops.record_change(keys(old, new), old, new))

        found = list(watch(plan.resource, self._record_change, plan.label_selector))
        for resource in plan.owns:
            found += watch_related(resource, self._triggers.find_owners)
        for number, each in enumerate(plan.references):
            found += watch_related(each.resource, partial(self._triggers.find_referrers, number))
        for each in plan.watches:
            found += watch_related(each.resource, partial(self._find_concerned, each))
        return found

    def _record_change(self, old: Any, new: Any) -> Sequence[str]:
        key = meta_namespace_key(old if new is None else new)
        version = "" if new is None else new.metadata.resource_version
        if not self._triggers.record_change(key, old, new) or version in self._ignored_versions.get(key, ()):
            return ()
        self._loops.record_change((key,), old, new)
        if key in self._calls:
            self._calls[key].changes.add(version)
            return ()
        return (key,)

    def _find_concerned(self, watch: Related, old: Any, new: Any) -> Sequence[str]:
        # Ignore events from the initial lists, because every object is queued at startup anyway.
        return self._triggers.find_concerned(watch, old, new) if self._has_started else ()

    def enqueue(self, namespace: str, name: str) -> None:
        """Queues an object from any thread. Raises ValueError."""
        plan = self.plan
        if plan.resource.namespaced:
            namespace = namespace or self._client.namespace
            if plan.namespaces and namespace not in plan.namespaces:
                raise ValueError(f"{plan.name} watches only {', '.join(plan.namespaces)}, not {namespace}")
        elif namespace:
            raise ValueError(f"a {plan.resource.kind} has no namespace: pass only its name")
        self._loop.call_soon_threadsafe(self._enqueue_after, f"{namespace}/{name}".lstrip("/"), 0)

    def judge_calls(self, entry: HealthEntry) -> None:
        now = self._loop.time()
        loop, seen_at = self._hot_loop
        if now - seen_at < RECOVERY_SECONDS:
            entry.record("unhealthy", f"it keeps triggering itself: {loop}")
        for key, call in islice(self._calls.items(), 1):
            if (seconds := now - call.started_at) >= GRACE_SECONDS and not call.task.done():
                # If other objects already wait too long, this call is the likely cause.
                limit = 0.0 if entry.status == "unhealthy" else self.plan.timeout or HUNG_SECONDS
                entry.record_trouble(describe_wait(f"the call for {key}", call.task, seconds), seconds, limit)

    def mark_calls_cancelled(self) -> None:
        """The owner of the tasks calls this before it cancels them."""
        for call in self._calls.values():
            call.handle("cancel")

    async def reconcile(self, key: str) -> Result:
        self._has_started = True
        if self._tasks.closed:
            return Result()
        call = self._calls.get(key)
        if call is None:
            call = self._start_call(key)
            await self._wait_for_call(key, call)
        elif not call.task.done():
            call.changes.add("")
        if not call.task.done() or self._tasks.closed:
            return Result(deferred=True)
        return self._finish_call(key, call)

    def _start_call(self, key: str) -> Call:
        self._ignored_versions.pop(key, None)
        self._loops.start_call(key)
        if self._loops.last_loop:
            self._hot_loop = self._loops.last_loop, self._loop.time()
            self._loops.last_loop = ""
        call = self._calls[key] = Call(CallHistory(self._transport), started_at=self._loop.time())
        measured = self._metrics.measure(partial(self._reconcile_object, key, call))
        call.task = self._tasks.start(measured, name=f"{self.name} {key}")
        return call

    async def _wait_for_call(self, key: str, call: Call) -> None:
        timeout = self.plan.timeout
        if await wait_for_task(call.task, timeout or _STUCK_SECONDS):
            return
        if timeout:
            call.handle("cancel")
            await stop_host_tasks([call.task])
            if call.task.done():
                self._end_call(key, call, is_retried=True)
                raise TimeoutError(f"the function did not return within its timeout of {timeout:g}s")
        _LOG.warning(
            Checked(
                "a call has not returned, so other objects are reconciled beside it; timeout= cancels such calls"
            ),
            controller=self.name,
            key=key,
            seconds=timeout or _STUCK_SECONDS,
        )
        call.handle("detach")
        call.task.add_done_callback(lambda _: self._enqueue_after(key, 0))

    def _finish_call(self, key: str, call: Call) -> Result:
        is_retried = True
        try:
            if call.task.cancelled():
                raise RuntimeError("the function has cancelled its own task")
            result = call.task.result()
            is_retried = result.requeue_after is not None and bool(call.obj.metadata.deletion_timestamp)
            return result
        finally:
            self._end_call(key, call, is_retried=is_retried)

    def _end_call(self, key: str, call: Call, *, is_retried: bool) -> None:
        """If the call failed or is an unfinished finalizer, its own status writes don't shorten its delay."""
        call.handle("end")
        del self._calls[key]
        if call.obj is None:
            self._loops.forget(key)
        else:
            self._loops.end_call(key, (*call.history.creations, *call.history.writes))
            if is_retried:
                self._ignored_versions[key] = call.find_own_status_versions()
                call.changes -= self._ignored_versions[key]
        if call.changes:
            self._enqueue_after(key, 0)

    async def _reconcile_object(self, key: str, call: Call) -> Result:
        plan = self.plan
        client = self._client._copy_for_call(call.history, self._cached_transport)  # noqa: SLF001  # internal API
        namespace, _, name = key.rpartition("/")
        try:
            obj: Any = await client.get(plan.cls or plan.resource, name, namespace=namespace, missing_ok=True)
        except ClassMismatchError as error:
            obj = await self._read_unfit_object(client, namespace, name)
            if obj is None:  # no retry, because only a change of the object can help
                report_mismatch(error)
        # An owned object can name an owner that the selector excludes.
        if obj is None or not self._selector.matches(obj.metadata.labels):
            return Result()
        if plan.finalizers.keys() - obj.metadata.finalizers:
            writer = StatusWriter(client, call.history, plan.resource, obj)
            obj = await writer.change_finalizers(add=list(plan.finalizers))
        call.obj = obj
        if obj.metadata.deletion_timestamp is None:
            return await _call_function(plan.reconcile, obj, client)
        # Removing a finalizer requeues the object, so the next call runs the next one.
        for finalizer, clean_up in plan.finalizers.items():
            if finalizer in obj.metadata.finalizers:
                result = await _call_function(clean_up, obj, client)
                if result.requeue_after is None and call.state != "cancelled":
                    writer = StatusWriter(client, call.history, plan.resource, obj)
                    with suppress(NotFoundError):
                        await writer.change_finalizers(remove=finalizer)
                return result
        return Result()

    async def _read_unfit_object(self, client: Client, namespace: str, name: str) -> Any:
        """Returns an object that does not fit the class if it is being deleted, so that it can't block its
        namespace. The rest of this call can then read and write it.
        """
        plan = self.plan
        assert plan.cls is not None
        if not plan.finalizers:
            return None
        stored: Any = await client.get(plan.resource, name, namespace=namespace, missing_ok=True)
        if stored is None or stored.metadata.deletion_timestamp is None:
            return None
        codec.FALLBACK_DECODERS.set({stored.metadata.uid: UncheckedDecoder().decode})
        return codec.decode(plan.cls, stored)


async def _call_function(function: Reconcile[Any], obj: Any, client: Client) -> Result:
    try:
        delay = await function(obj, client)
    except BaseException as error:
        report_error(error)
        raise
    if delay is None:
        return Result()
    if isinstance(delay, timedelta):
        return Result(delay.total_seconds() if delay > timedelta() else _OVERDUE_DELAY_SECONDS)
    if not isinstance(delay, bool) and isinstance(delay, int | float) and -inf < delay <= 0:
        return Result(_OVERDUE_DELAY_SECONDS)
    name = getattr(function, "__name__", function)
    return Result(parse_positive_duration(delay, f"the result of {name}, if not None,"))
