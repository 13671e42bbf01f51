"""Adapts a user's reconcile function to a controller that a ``ControllerManager`` can run."""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kube.api.resources import Resource
from kube.apimachinery.durations import Span, parse_positive_duration
from kube.apimachinery.labels import parse_label_selector
from kube.base.logging import USER, get_logger
from kube.client.classes import codec
from kube.client.classes.transport import report_mismatch
from kube.client.errors import ClassMismatchError
from kube.client.keys import meta_namespace_key
from kube.client.kinds import T
from kube.controllers.framework.interface import Environment, Keys, Result, Watch
from kube.sdk.client import Client
from kube.sdk.reconcile_metrics import ReconcileMetrics

Reconcile = Callable[[T, Client], Awaitable[Span | None]]
"""A reconcile function. It takes an object and a client, and may return a delay after which the object is requeued."""
WatchPredicate = Callable[[T, Any], object]
"""Takes an object that the controller manages and a watched object that has changed. Returns whether the
managed object should be reconciled.
"""

_LOG: Final = get_logger(USER)


class FunctionReconciler:
    """Runs the user's reconcile functions. Each call gets an object read directly from the server rather than
    from the informer cache. The object is therefore never stale, and the function may modify it.
    """

    def __init__(
        self,
        environment: Environment,
        client: Client,
        resource: Resource,
        reconcile: Reconcile[Any],
        *,
        cls: type[Any] | None,
        owns: Sequence[Resource],
        watches: Sequence[tuple[Resource, type[Any] | None, WatchPredicate[Any]]],
        finalizers: Mapping[str, Reconcile[Any]],
        name: str,
        workers: int,
        namespaces: Sequence[str],
        label_selector: str,
    ) -> None:
        self.name = self.queue_name = name
        self.workers = workers
        self._namespaces = namespaces
        self._label_selector = label_selector
        self._selector = parse_label_selector(label_selector)
        self._metrics = ReconcileMetrics(environment.metrics, workers, environment.monotonic)
        self._objects: dict[str, Any] = {}
        """The selected objects of all namespaces, as their informers have them."""
        self._client = client
        self._resource = resource
        self._cls = cls
        """The user's class for the kind, or None."""
        self._converted: dict[str, tuple[Any, Any]] = {}
        """Each cached object with its instance of the class, so that a change converts only what is new."""
        self._reconcile = reconcile
        self._owns = owns
        self._watches = watches
        self._finalizers = finalizers
        self._has_started = False

    def watches(self) -> Sequence[Watch[Any]]:
        def watch(resource: Resource, keys: Keys[Any], label_selector: str = "") -> Iterator[Watch[Any]]:
            for namespace in self._namespaces if resource.namespaced and self._namespaces else ("",):
                yield Watch(resource.gvr, keys, namespace=namespace, label_selector=label_selector)

        found = list(watch(self._resource, self._record_change, self._label_selector))
        for each in self._owns:
            found += watch(each, self._owner_keys)
        for each, cls, concerns in self._watches:
            found += watch(each, partial(self._find_affected_keys, cls, concerns))
        return found

    def _record_change(self, old: Any, new: Any) -> tuple[str]:
        key = meta_namespace_key(old if new is None else new)
        if new is None:
            self._objects.pop(key, None)
        else:
            self._objects[key] = new
        return (key,)

    def _owner_keys(self, old: Any, new: Any) -> Iterator[str]:
        resource = self._resource
        for meta in (each.metadata for each in (old, new) if each is not None):
            for owner in meta.owner_references:
                if (owner.api_version.rpartition("/")[0], owner.kind) != (resource.group, resource.kind):
                    continue
                if not resource.namespaced:
                    yield owner.name
                elif meta.namespace:
                    yield f"{meta.namespace}/{owner.name}"

    def _find_affected_keys(
        self, cls: type | None, concerns: WatchPredicate[Any], old: Any, new: Any
    ) -> list[str]:
        # Ignore events from the initial lists, because every object is queued at startup anyway.
        if not self._has_started:
            return []
        states = [each for each in (old, new) if each is not None]
        try:
            states = states if cls is None else [codec.decode(cls, each) for each in states]
            found = [obj for obj in self._list_cached() if any(concerns(obj, each) for each in states)]
        except ClassMismatchError as error:
            report_mismatch(error)
            found = list(self._objects.values())
        except Exception:  # noqa: BLE001  # a failure on one object must not make other objects miss the change
            _LOG.exception("a watch predicate failed, so all objects are reconciled", controller=self.name)
            found = list(self._objects.values())
        return [meta_namespace_key(obj) for obj in found]

    def _list_cached(self) -> Iterable[Any]:
        """Returns the cached objects in the user's class, without those that don't fit it."""
        if self._cls is None:
            return self._objects.values()
        earlier, self._converted = self._converted, {}
        for key, obj in self._objects.items():
            known = earlier.get(key)
            with suppress(ClassMismatchError):  # the object's own reconcile reports it
                self._converted[key] = (
                    known if known and known[0] is obj else (obj, codec.decode(self._cls, obj))
                )
        return [converted for _, converted in self._converted.values()]

    async def reconcile(self, key: str) -> Result:
        self._has_started = True
        return await self._metrics.measure(self._reconcile_object(key))

    async def _reconcile_object(self, key: str) -> Result:
        namespace, _, name = key.rpartition("/")
        try:
            kind = self._cls or self._resource
            obj: Any = await self._client.get(kind, name, namespace=namespace, missing_ok=True)
        except ClassMismatchError as error:  # no retry, because only a change of the object can help
            report_mismatch(error)
            return Result()
        # An owned object can name an owner that the selector excludes.
        if obj is None or not self._selector.matches(obj.metadata.labels):
            return Result()
        if obj.metadata.deletion_timestamp is not None:
            return await self._run_finalizer(obj)
        if missing := [each for each in self._finalizers if each not in obj.metadata.finalizers]:
            obj = await self._set_finalizers(obj, [*obj.metadata.finalizers, *missing])
        return await self._call_user_function(self._reconcile, obj)

    async def _run_finalizer(self, obj: Any) -> Result:
        """Runs one finalizer function and removes that finalizer from the object. The update requeues the
        object, so the next reconcile runs the next finalizer.
        """
        for name, clean_up in self._finalizers.items():
            if name in obj.metadata.finalizers:
                result = await self._call_user_function(clean_up, obj)
                if result.requeue_after is None:
                    await self._set_finalizers(
                        obj, [each for each in obj.metadata.finalizers if each != name]
                    )
                return result
        return Result()

    async def _call_user_function(self, function: Reconcile[Any], obj: Any) -> Result:
        delay = await function(obj, self._client)
        if delay is None:
            return Result()
        return Result(
            parse_positive_duration(
                delay, f"the result of {getattr(function, '__name__', function)}, if not None,"
            )
        )

    async def _set_finalizers(self, obj: Any, finalizers: list[str]) -> Any:
        """Replaces the object's finalizers. The patch includes resourceVersion, so that it fails instead of
        dropping a finalizer that another controller has just added.
        """
        metadata = {"finalizers": finalizers, "resourceVersion": obj.metadata.resource_version}
        return await self._client.patch(obj, {"metadata": metadata}, type="merge")
