"""Retries a watch event if the controller raised an exception while mapping it to work queue keys."""

from collections.abc import Callable
from itertools import count
from typing import Any, Final

from kube.api.resources import Resource
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.controllers.framework.interface import Listers, ManagedController, Result, Watch

FAILED_CHANGE_PREFIX: Final = "missed:"
"""If a watch's ``keys`` function raises, the call is retried through a work queue key with this prefix:
``missed:WATCH_ID:OBJECT_KEY``.
"""


class WatchHandlerRetrier:
    """Wraps a controller, and retries with backoff when one of its ``Watch.keys`` handlers raises."""

    def __init__(
        self, controller: ManagedController, listers: Listers, enqueue: Callable[[str, float], None]
    ) -> None:
        self._controller = controller
        self._listers = listers
        self._enqueue = enqueue
        self._numbers = count()
        self.watches = {next(self._numbers): watch for watch in controller.watches()}
        """The controller's watches by ID. IDs are never reused, because queued retries may refer to a removed watch."""
        self._numbers_by_kind: dict[object, list[int]] = {}
        for number, watch in self.watches.items():
            self._numbers_by_kind.setdefault(watch.kind, []).append(number)
        self._last: dict[str, HasMetadata] = {}

    @property
    def watches_all_kinds(self) -> bool:
        return hasattr(self._controller, "watch_of")

    def add_watch_for_new_kind(self, resource: Resource) -> int | None:
        """Adds the controller's watch for a newly defined kind. Returns the watch's ID, or None if the
        controller does not watch that kind.
        """
        watch: Watch[Any] | None = getattr(self._controller, "watch_of")(resource)  # noqa: B009  # optional method
        if watch is None:
            return None
        number = next(self._numbers)
        self.watches[number] = watch
        self._numbers_by_kind.setdefault(watch.kind, []).append(number)
        return number

    def remove_watch(self, resource: Resource) -> None:
        """Drops the watch for a kind that is no longer served, so that the kind's schema can be freed."""
        for number in self._numbers_by_kind.pop(resource.gvr, ()):
            del self.watches[number]
        if (forget_kind := getattr(self._controller, "forget_kind", None)) is not None:
            forget_kind(resource)

    def record_failed_change(self, number: int, old: HasMetadata | None, new: HasMetadata | None) -> str:
        """Records an object change for which the ``keys`` function of the watch with ID ``number`` raised an
        exception. Returns the work queue key for the retry.
        """
        obj = new or old
        assert obj is not None
        key = f"{FAILED_CHANGE_PREFIX}{number}:{meta_namespace_key(obj)}"
        self._last[key] = obj
        return key

    async def reconcile(self, key: str) -> Result:
        if key.startswith(FAILED_CHANGE_PREFIX):
            self._retry_change(key)
            return Result()
        return await self._controller.reconcile(key)

    def _retry_change(self, key: str) -> None:
        number, _, name = key.removeprefix(FAILED_CHANGE_PREFIX).partition(":")
        watch: Any = self.watches.get(int(number))
        if watch is None:
            del self._last[key]
            return
        held = self._listers.lister(watch.kind).get_by_key(name)
        last = self._last[key]
        is_there = held is not None and held.metadata.uid == last.metadata.uid
        # Replay the change as an add, or as a delete if the object is gone.
        queue_keys = watch.keys(None, held) if is_there else watch.keys(last, None)
        for each in queue_keys:
            self._enqueue(each, 0)
        del self._last[key]
