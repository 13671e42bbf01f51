"""Writes a status without triggering a reconcile that would only compute the same status again."""

from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from kube.client.keys import meta_namespace_key
from kube.client.typed import TypedClient
from kube.controllers.framework.interface import own_key


class OwnStatusWriter:
    """Writes the status of objects whose generation changes with their spec."""

    def __init__(self, client: TypedClient) -> None:
        self._client = client
        self._sent: dict[str, Any] = {}
        """The statuses whose watch event has not arrived yet, by key."""

    async def write(self, obj: Any, status: Any) -> None:
        key = meta_namespace_key(obj)
        self._sent[key] = status  # the watch event may arrive before the response
        try:
            await self._client.update_status(replace(obj, status=status))
        except BaseException:
            self._sent.pop(key, None)
            raise

    def queue_key_unless_own_write(self, old: Any, new: Any) -> Iterable[str]:
        """A ``Watch.keys`` function like ``own_key``, which ignores a change if ``write`` made all of it."""
        (key,) = own_key(old, new)
        sent = self._sent.pop(key, None)
        if old is None or new is None or new.status != sent:
            return (key,)
        before = old.metadata
        after = replace(
            new.metadata, resource_version=before.resource_version, managed_fields=before.managed_fields
        )
        return () if after == before else (key,)

    def __iter__(self) -> Iterator[str]:
        """Iterates over the keys whose watch event is awaited."""
        return iter(self._sent)
