"""Lets admission plugins read objects from the server's watch caches instead of the store."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kube.apimachinery.errors import ApiError, forbidden, not_found
from kube.apimachinery.version import GroupResource
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.storage.errors import StorageKeyNotFoundError
from kube.apiserver.storage.interface import IndexFunction

Name = tuple[str, str]
"""A resource's API group and plural name."""

Stores = Mapping[Name, RegistryStore]

CREATE: Final[frozenset[Operation]] = frozenset(("CREATE",))
WRITE: Final[frozenset[Operation]] = frozenset(("CREATE", "UPDATE"))
EVERY_OPERATION: Final[frozenset[Operation]] = frozenset(("CREATE", "UPDATE", "DELETE", "CONNECT"))
PODS: Final[frozenset[Name]] = frozenset((("", "pods"),))
MAIN_RESOURCE_ONLY: Final = frozenset(("",))
"""The ``subresources`` value for a plugin that only handles the main resource."""


_MAX_MEMOIZED: Final = 16_384
"""The maximum number of memoized results per resource."""


class CachedObjectReader:
    """Reads the objects of one resource from its watch cache. Results are memoized until the watch cache changes."""

    def __init__(self, store: RegistryStore) -> None:
        self._storage = store.storage
        self._key = store.storage_key_without_validation
        self._memo = store.storage.memoized_results
        self._resource = store.resource.group_resource

    def get_if_cached(self, namespace: str, name: str) -> Any:
        """Returns the object if it is in the watch cache. Otherwise returns None, and the caller should call
        ``get`` or ``get_or_raise_not_found``.
        """
        found = self._memo.get((namespace, name))
        if found is None and self._storage.is_cache_populated:
            entry = self._storage.get_cached_entry(self._key(namespace, name))
            if entry is not None:
                found = self._memoize((namespace, name), entry.object)
        return found

    def get_memoized_list(self) -> list[Any] | None:
        """Returns the objects in all namespaces if that list is already memoized. Otherwise returns None, and
        the caller should call ``list``.
        """
        return self._memo.get("")

    async def get(self, namespace: str, name: str) -> Any:
        """Returns the object from the watch cache, starting the cache if necessary, or None."""
        found = self.get_if_cached(namespace, name)
        if found is None and not self._storage.is_cache_populated:
            await self._storage.start()
            found = self.get_if_cached(namespace, name)
        return found

    async def get_live(self, namespace: str, name: str) -> Any:
        """Returns the object from the store, bypassing the cache, or None."""
        try:
            return (await self._storage.get(self._key(namespace, name))).object
        except StorageKeyNotFoundError:
            return None

    async def get_cached_or_live(self, namespace: str, name: str) -> Any:
        """Returns the object from the cache, falling back to the store, or None if it does not exist."""
        return await self.get(namespace, name) or await self.get_live(namespace, name)

    async def get_or_raise_not_found(self, namespace: str, name: str) -> Any:
        """Returns the object from the cache or the store. Raises ApiError (404) if it does not exist."""
        found = await self.get_cached_or_live(namespace, name)
        if found is None:
            raise not_found(self._resource, name)
        return found

    async def list(self, namespace: str = "") -> list[Any]:
        """Returns the objects in one namespace, or in all of them. The list is shared and must not be modified."""
        found: list[Any] | None = self._memo.get(namespace)
        if found is None:
            if not self._storage.is_cache_populated:
                await self._storage.start()
            found = self._memoize(namespace, [entry.object for entry in self._storage.peek_all(namespace)])
            if not found and not self._storage.peek_all():
                self._memo[""] = found
        return found

    async def list_by_index(self, function: IndexFunction, *values: str) -> Sequence[Any]:
        """Returns the objects for which ``function`` returns all of ``values``, sorted by namespace and name."""
        if not self._storage.is_cache_populated:
            await self._storage.start()
        index = self._storage.get_cache_index(function)
        rarest, *others = sorted([index.get(value, {}) for value in values], key=len)
        return [rarest[key].object for key in sorted(rarest) if all(key in each for each in others)]

    def _memoize(self, key: Any, response: Any) -> Any:
        if len(self._memo) >= _MAX_MEMOIZED:
            self._memo.clear()
        self._memo[key] = response
        return response


def forbidden_error(ctx: AdmissionContext, why: object) -> ApiError:
    """Returns a 403 error like upstream's admission.NewForbidden, using generateName if the object has no name."""
    name = ctx.name
    if not name and ctx.object is not None:
        meta = ctx.object.metadata
        name = meta.name or meta.generate_name
    resource = ctx.resource
    return forbidden(GroupResource(resource.group, resource.plural), name or "Unknown", why)
