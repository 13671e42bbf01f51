"""Deletes objects that cannot be decoded (KEP-3926; upstream's ``corrupt_obj_deleter.go``).

Such a deletion skips finalizers, grace periods and hooks, so the client must opt in with
``ignoreStoreReadErrorWithClusterBreakingPotential``.
"""

from typing import Final

from kube.apimachinery import errors
from kube.apimachinery.field import Path
from kube.apimachinery.meta.v1 import Status, StatusDetails
from kube.apiserver.registry.deleter import ObjectDeleter
from kube.apiserver.registry.deletion import check_delete_options
from kube.apiserver.registry.rest import StatusResult
from kube.apiserver.storage.errors import CorruptObjectError, PreconditionError, StorageKeyNotFoundError

UNSAFE_DELETE_OPTION_PATH: Final = Path("ignoreStoreReadErrorWithClusterBreakingPotential")
UNSAFE_DELETE: Final = "unsafe-delete-ignore-read-errors"
"""The RBAC verb that a user needs, in addition to `delete`, to delete a corrupt object."""


class CorruptObjectDeleter(ObjectDeleter):
    """Deletes a stored object that cannot be decoded. ``self.object`` is always None."""

    _revision = 0

    async def plan_next_deletion_action(self) -> bool:
        """Confirms that the object is corrupt. Raises ApiError 409 if it can be decoded, 404 if it is
        missing, or 422 for conflicting options.
        """
        if self.outcome is not None:
            return False
        check_delete_options(self._options)
        resource, name = self._ctx.resource.group_resource, self._ctx.name
        try:
            await self._storage.get(self._key)
        except CorruptObjectError as error:
            self._revision = error.revision
            return True
        except StorageKeyNotFoundError:
            raise errors.not_found(resource, name) from None
        why = "unsafe deletion is not allowed because the object is decodable from storage"
        raise errors.conflict(resource, name, PreconditionError(self._key, why))

    async def attempt_delete(self) -> None:
        # Nothing is deleted if the object has changed since it was found corrupt.
        if self._ctx.dry_run or await self._storage.delete_corrupt(self._key, self._revision):
            details = StatusDetails(name=self._ctx.name, kind=self._ctx.resource.kind)
            self.outcome = StatusResult(Status(status="Success", details=details)), True
