"""Adapts a user's reconcile function to a controller that a ``ControllerManager`` can run."""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Final

from kube.api.resources import Resource
from kube.apimachinery.durations import Span, parse_positive_duration
from kube.base.logging import USER, get_logger
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.sdk.client import Client

Reconcile = Callable[[Any, Client], Awaitable[Span | None]]
"""A reconcile function. It takes an object and a client, and may return a delay after which the object is requeued."""
WatchPredicate = Callable[[Any, Any], object]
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
        reconcile: Reconcile,
        *,
        owns: Sequence[Resource],
        watches: Sequence[tuple[Resource, WatchPredicate]],
        finalizers: Mapping[str, Reconcile],
        name: str,
        workers: int,
    ) -> None:
        self.name = name
        self.workers = workers
        self._cache = environment.listers.lister(resource.gvr)
        self._client = client
        self._resource = resource
        self._reconcile = reconcile
        self._owns = owns
        self._watches = watches
        self._finalizers = finalizers
        self._has_started = False

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(self._resource.gvr, own_key),
            *(Watch(each.gvr, self._owner_keys) for each in self._owns),
            *(
                Watch(each.gvr, partial(self._find_affected_keys, concerns))
                for each, concerns in self._watches
            ),
        )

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

    def _find_affected_keys(self, concerns: WatchPredicate, old: Any, new: Any) -> list[str]:
        # Ignore events from the initial lists, because every object is queued at startup anyway.
        if not self._has_started:
            return []
        states = [each for each in (old, new) if each is not None]
        try:
            found = [obj for obj in self._cache if any(concerns(obj, each) for each in states)]
        except Exception:  # noqa: BLE001  # a failure on one object must not make other objects miss the change
            _LOG.exception("a watch predicate failed, so all objects are reconciled", controller=self.name)
            found = list(self._cache)
        return [meta_namespace_key(obj) for obj in found]

    async def reconcile(self, key: str) -> Result:
        self._has_started = True
        namespace, _, name = key.rpartition("/")
        obj: Any = await self._client.get(self._resource, name, namespace=namespace, missing_ok=True)
        if obj is None:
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

    async def _call_user_function(self, function: Reconcile, obj: Any) -> Result:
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
