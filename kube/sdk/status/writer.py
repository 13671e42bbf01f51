"""The read-modify-write path for status and finalizers.

Each write requires the resourceVersion that it was computed from. After a conflict it is computed again from
the current object, unless another writer has changed a part that it would overwrite.
"""

from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Any, Final

from kube.api.resources import Resource
from kube.apimachinery.errors import ConflictError, ForbiddenError, conflict
from kube.client.classes import codec
from kube.client.classes.transport import ClassTransport
from kube.client.kinds import get_user_class
from kube.client.mistakes import annotate_patch_errors
from kube.client.typed import TypedClient
from kube.sdk.status import changes
from kube.sdk.status.changes import Part, Tree
from kube.sdk.status.history import CallHistory

_MAX_CONFLICTS: Final = 10


class StatusWriter:
    """Makes one change to ``obj``, which is the version that the caller has seen. Methods return the object as
    stored, in the type of ``obj``.
    """

    def __init__(
        self, client: TypedClient, history: CallHistory | None, resource: Resource, obj: Any
    ) -> None:
        self._client = client
        self._history = history or CallHistory(client.transport)
        self._resource = resource
        self._obj = obj
        self._cls = get_user_class(obj)

    async def set_condition(self, condition: Tree, fields: changes.Fields, now: float) -> Any:
        generation = self._obj.metadata.generation
        if generation and (self._resource.is_custom or changes.has_observed_generation(self._resource.type)):
            condition = {**condition, "observedGeneration": generation}
        seen = await self._read_seen_status()

        async def write(current: Any) -> Any:
            old = seen if current is self._obj else self._get_status(current)
            new, named = changes.with_fields(changes.with_condition(old, condition, now), fields)
            if current is not self._obj:
                self._refuse_to_overwrite(seen, old, [*named, ("conditions", condition["type"])])
            if new == old:
                return self._convert(current)
            version = current.metadata.resource_version
            return await self._patch(changes.build_status_patch(self._resource, version, old, new), "status")

        return await self._read_modify_write(write)

    async def update_status(self, update: Callable[[Any], Awaitable[Any]]) -> Any:
        """``update`` sends an object to the status subresource."""
        obj, history = self._obj, self._history
        seen = history.get_status(obj) if history.list_writes_after(obj) else None
        # The status subresource of a built-in kind also writes labels and annotations.
        if seen is None or not (self._resource.is_custom or history.has_original_metadata(obj)):
            return await update(obj)

        async def write(current: Any) -> Any:
            if current is obj:
                return await update(obj)
            self._refuse_to_overwrite(seen, self._get_status(current), None)
            tree = codec.to_tree(current) | {"status": self._with_own_conditions(seen)}
            return await update(tree if self._cls is None else codec.decode_tree(self._cls, tree))

        return await self._read_modify_write(write)

    async def change_finalizers(self, *, add: Sequence[str] = (), remove: str = "") -> Any:
        """Adds nothing to an object that is being deleted, which the server would refuse."""

        async def write(current: Any) -> Any:
            meta = current.metadata
            wanted = [each for each in meta.finalizers if each != remove]
            if meta.deletion_timestamp is None:
                wanted += [each for each in add if each not in wanted]
            if wanted == list(meta.finalizers):
                return self._convert(current)
            metadata = {"finalizers": wanted, "resourceVersion": meta.resource_version}
            return await self._patch({"metadata": metadata})

        return await self._read_modify_write(write)

    async def _read_modify_write(self, write: Callable[[Any], Awaitable[Any]]) -> Any:
        current = self._obj
        meta = current.metadata
        for each in self._history.list_writes_after(current):
            if each.result.api_version == current.api_version:  # not a Scale, for example
                current = each.result
        for _ in range(_MAX_CONFLICTS):
            try:
                return await write(current)
            except ConflictError as error:
                tried = current.metadata.resource_version
                try:
                    current = await self._client.get(self._resource, meta.name, namespace=meta.namespace)
                except ForbiddenError:
                    raise error from None
                if current.metadata.uid != meta.uid or current.metadata.resource_version == tried:
                    raise
        return await write(current)

    def _refuse_to_overwrite(self, seen: Tree, current: Tree, named: Collection[Part] | None) -> None:
        """Raises ConflictError if another writer has changed one of the named parts. None names all of them."""
        expected = changes.split_into_parts(seen)
        for each in self._history.list_writes_after(self._obj):
            expected |= self._history.find_written_parts(each)
        for part in changes.find_changed_parts(expected, changes.split_into_parts(current)):
            if named is None or part in named:
                why = f"status.{'.'.join(part)} has changed since the object was read; get it and try again"
                raise conflict(self._resource.group_resource, self._obj.metadata.name, why)

    def _with_own_conditions(self, seen: Tree) -> Tree:
        """Returns the status of ``obj`` with the conditions that this call has set since it was read. Without
        them, each reconcile would set and remove a condition, and so trigger the next.
        """
        status: Tree = codec.to_tree(self._obj).get("status") or {}
        parts = changes.split_into_parts(status)
        edited = changes.find_changed_parts(changes.split_into_parts(seen), parts)
        for each in self._history.list_writes_after(self._obj):
            if each.request.verb == "patch":
                written = self._history.find_written_parts(each)
                parts |= {part: value for part, value in written.items() if part not in edited}
        conditions = [value for part, value in parts.items() if len(part) == 2 and value is not None]
        return {**status, "conditions": conditions} if conditions else status

    async def _read_seen_status(self) -> Tree:
        """Returns the status of ``obj``, including what its class lacks."""
        obj = self._obj
        if (known := self._history.get_status(obj)) is not None:
            return known
        transport = self._client._get_transport_for(type(obj))  # noqa: SLF001  # internal API
        if isinstance(transport, ClassTransport):
            obj = await transport.read_stored(obj, self._resource, obj.metadata.namespace) or obj
        return self._get_status(obj)

    def _get_status(self, obj: Any) -> Tree:
        known = self._history.get_status(obj)
        return codec.to_tree(getattr(obj, "status", None) or {}) if known is None else known

    def _convert(self, current: Any) -> Any:
        return current if self._cls is None or current is self._obj else codec.decode(self._cls, current)

    async def _patch(self, patch: Tree | list[Tree], subresource: str = "") -> Any:
        meta = self._obj.metadata
        # The public method would check and resolve its arguments again.
        with annotate_patch_errors(patch, self._resource, subresource):
            return await TypedClient.patch(
                self._client,
                self._cls or self._resource,
                meta.name,
                patch,
                type="json" if isinstance(patch, list) else "merge",
                namespace=meta.namespace,
                subresource=subresource,
            )
