"""Executes the deletion steps that the ``deletion`` module plans, one write at a time."""

from typing import Any

from msgspec.structs import replace

from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta, Preconditions, Status, StatusDetails
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.deletion import NextDeletionAction, plan_deletion_step
from kube.apiserver.registry.errors import storage_error_to_api_error
from kube.apiserver.registry.rest import Deleted, ObjectResult, StatusResult
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.apiserver.storage.errors import PreconditionError, StorageError, StorageKeyNotFoundError
from kube.apiserver.storage.interface import Storage, update_with_retry


class ObjectDeleter:
    """Deletes one object. The caller alternates between ``plan_next_deletion_action`` and ``attempt_delete``,
    running admission in between.

    Each step is valid only for the resourceVersion that it was planned for. If the object changes in the
    meantime, the step is planned again.
    """

    def __init__(
        self,
        strategy: RegistryStrategy,
        storage: Storage,
        key: bytes,
        ctx: RequestContext,
        options: DeleteOptions,
    ) -> None:
        self._strategy = strategy
        self._storage = storage
        self._key = key
        self._ctx = ctx
        self._options = options
        self._step: NextDeletionAction | None = None
        self._marked: Any = None
        self.object: Any = None
        """The stored object, as last read by ``plan_next_deletion_action``."""
        self.outcome: Deleted | None = None

    async def plan_next_deletion_action(self) -> bool:
        """Plans the next step and returns True, or sets ``outcome`` and returns False if no step remains.
        Raises ApiError (404, 409, 422).
        """
        if self.outcome is not None:
            return False
        try:
            self.object = (await self._storage.get(self._key)).object
        except StorageError as error:
            if self._marked is None or not isinstance(error, StorageKeyNotFoundError):
                raise storage_error_to_api_error(error, self._ctx.resource, self._ctx.name) from None
            # This request marked the object for deletion, and another request has since removed it.
            self.outcome = self._build_delete_response(self._marked)
            return False
        self._step = plan_deletion_step(self._strategy, self._ctx, self.object, self._options)
        if self._step.step == "wait":
            self.outcome = ObjectResult(self._step.object, unchanged=self._marked is None), False
        return self.outcome is None

    async def attempt_delete(self) -> None:
        step, dry_run, meta = self._step, self._ctx.dry_run, self.object.metadata
        assert step is not None
        seen = Preconditions(uid=meta.uid, resource_version=meta.resource_version)
        try:
            if step.step == "remove":
                removed = await self._storage.delete(self._key, preconditions=seen, dry_run=dry_run)
                if not dry_run:
                    await self._strategy.after_delete(self._ctx, removed.object)
                self.outcome = self._build_delete_response(removed.object)
                return
            ttl = self._strategy.resource.ttl
            update = self._storage.begin_update(self._key, preconditions=seen, ttl=ttl, dry_run=dry_run)
            marked = await update_with_retry(update, lambda _: step.object)
        except StorageKeyNotFoundError, PreconditionError:
            return
        self._marked = marked.object
        if step.keeps or dry_run:
            self.outcome = ObjectResult(marked.object, marked), not step.keeps
        elif (asked := self._options.preconditions) is not None and asked.resource_version is not None:
            asked = replace(asked, resource_version=marked.object.metadata.resource_version)
            self._options = replace(self._options, preconditions=asked)

    def _build_delete_response(self, obj: Any) -> Deleted:
        if self._strategy.resource.returns_deleted:
            return ObjectResult(obj), True
        meta: ObjectMeta = obj.metadata
        resource = self._ctx.resource
        details = StatusDetails(name=meta.name, group=resource.group, kind=resource.plural, uid=meta.uid)
        return StatusResult(Status(status="Success", details=details)), True
