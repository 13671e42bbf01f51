"""The ordered steps of create, update, patch, apply and delete.

Each step is a direct call into admission, the registry or storage. Potentially slow checks run through
``offload``. Source of the semantics: k8s.io/apiserver/pkg/endpoints/handlers and
pkg/registry/generic/registry.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.apimachinery import field
from kube.apimachinery.errors import ApiError, forbidden, invalid, is_already_exists, is_not_found
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apiserver.admission.chain import Chain
from kube.apiserver.admission.context import for_admission
from kube.apiserver.authorization.interface import Authorizer, Decision, settled
from kube.apiserver.backend.changes import Change
from kube.apiserver.backend.managed_fields import with_valid_managers
from kube.apiserver.backend.permissions import attributes, authorize
from kube.apiserver.backend.target import Target
from kube.apiserver.registry import corrupt_object_deleter
from kube.apiserver.registry.context import Context, Undo
from kube.apiserver.registry.errors import interpret
from kube.apiserver.registry.metadata import with_entries, without_duplicate_owners
from kube.apiserver.registry.rest import Action, Deleted, ObjectResult, Result
from kube.apiserver.registry.store import Store
from kube.apiserver.registry.subresources import ScaleRest
from kube.apiserver.storage.errors import StorageError
from kube.apiserver.storage.interface import Update
from kube.base.offload import offload
from kube.store.errors import RequestTooLargeError

MAX_NAME_ATTEMPTS: Final = 8
"""The number of generated names to try for one metadata.generateName."""


class Writes:
    """Executes writes that have already been authorized. All methods may raise ApiError or store errors."""

    def __init__(self, authorizer: Authorizer, admission: Chain) -> None:
        self._authorizer = authorizer
        self._admission = admission

    async def create(self, target: Target, ctx: Context, body: Any) -> Result:
        new = await target.completed(ctx, None, body)
        new = await self._admit(ctx, new, None)
        store = target.rest
        if not isinstance(store, Store):
            return await self._act(target.rest, ctx, new)
        await store.strategy.check_rights(ctx, new, None)
        names_left = MAX_NAME_ATTEMPTS if new.metadata.generate_name and not new.metadata.name else 1
        undo: Undo = []
        while True:
            try:
                prepared = await _prepared_new(store, ctx, new, undo)
                await self._validate(ctx, prepared, None, undo)
                return await store.create(ctx, prepared, undo)
            except ApiError as error:
                names_left -= 1
                if not (names_left and is_already_exists(error)):
                    raise
            except RequestTooLargeError:
                if not new.metadata.managed_fields:
                    raise
                new = with_entries(new, ())  # as upstream, retry without managed fields
            finally:
                while undo:  # roll back; the store clears this list after a successful write
                    await undo.pop()()

    async def update(self, target: Target, ctx: Context, change: Change) -> ObjectResult:
        """Executes an update, patch or apply. All steps are retried after a conflicting write."""
        update: Update = target.rest.begin_update(ctx, change.preconditions, may_create=change.may_create)
        attempt = self._try_scale if isinstance(target.rest, ScaleRest) else self._try_update
        undo: Undo = []
        while True:
            try:
                return await attempt(target.rest, ctx, change, update, undo)
            except RequestTooLargeError:
                if not change.has_managers:
                    raise
                change = replace(change, has_managers=False)  # as upstream, retry without managed fields
            except Exception as error:
                if await update.should_retry(error):
                    continue
                if isinstance(error, StorageError):
                    raise interpret(error, ctx.resource, ctx.name) from None
                raise
            finally:
                while undo:
                    await undo.pop()()

    async def _try_update(
        self, store: Store, ctx: Context, change: Change, update: Update, undo: Undo
    ) -> ObjectResult:
        stored = await update.read()
        old = None if stored is None else stored.object
        new = await change.applied_to(stored, ctx)
        new = await self._admit(ctx, new, old)
        await store.strategy.check_rights(ctx, new, old)
        if old is None:  # the update creates the object, so the user needs that permission too
            new = await _prepared_new(store, ctx, new, undo)
            await authorize(self._authorizer, ctx, "create")
        else:
            new = await _prepared_change(store, ctx, new, old, undo)
        await self._validate(ctx, new, old, undo)
        return await store.finish_update(ctx, update, new, old, undo)

    async def _try_scale(
        self, rest: ScaleRest, ctx: Context, change: Change, update: Update, undo: Undo
    ) -> ObjectResult:
        """Attempts one update of the scale subresource. The client and admission see a Scale, while the store
        sees the whole object.
        """
        stored = await update.read()
        assert stored is not None  # a subresource update never creates the object
        old, old_scale = stored.object, rest.entry(ctx, stored)
        scale = await change.applied_to(old_scale, ctx)
        scale = await self._admit(ctx, scale, old_scale.object)
        new = await _prepared_change(rest.store, ctx, rest.scaled(ctx, old, scale), old, undo)
        await self._validate(ctx, rest.read(ctx, new), rest.read(ctx, old), undo)
        result = await rest.store.finish_update(ctx, update, new, old, undo)
        return ObjectResult(rest.read(ctx, result.object), unchanged=result.unchanged)

    async def _act(self, action: Action, ctx: Context, body: Any) -> Result:
        """Finishes a create request whose body is not stored, such as a Binding or a review."""
        body = await action.checked(ctx, body)
        if action.asks_for_dry_run(body):
            ctx = replace(ctx, dry_run=True)
        await self._validate(ctx, body, None, [])
        return await action.create(ctx, body)

    async def delete(self, target: Target, ctx: Context) -> Result:
        options = _delete_options(ctx)
        if isinstance(target.rest, Store):
            result, is_gone = await self._delete(target.rest, ctx, options, admitted_as=ctx)
        else:  # an extension server runs its own admission
            result, is_gone = await target.rest.delete(ctx, options)
        return result if is_gone or options.orphan_dependents is not False else replace(result, accepted=True)

    async def delete_collection(self, target: Target, ctx: Context) -> Result:
        """Deletes the matching objects sequentially and returns them as a list."""
        options, store = _delete_options(ctx), target.rest
        if options.ignore_store_read_error_with_cluster_breaking_potential:
            why = "is not allowed with DELETECOLLECTION, try again after removing the option"
            fault = field.invalid(corrupt_object_deleter.OPTION, True, why)
            raise invalid("DeleteOptions.meta.k8s.io", "", [fault])
        list_options = await target.list_options(ctx)
        if not isinstance(store, Store):
            forwarded: Result = await store.delete_collection(ctx, options, list_options)
            return forwarded
        listed = await store.collection(ctx, options, list_options)
        for entry in listed.entries:
            meta = entry.object.metadata
            one = replace(ctx, namespace=meta.namespace, name=meta.name)
            try:
                await self._delete(store, one, options, admitted_as=replace(one, name=""))
            except ApiError as error:
                if not is_not_found(error):
                    raise
        return listed

    async def _delete(
        self, store: Store, ctx: Context, options: DeleteOptions, *, admitted_as: Context
    ) -> Deleted:
        """Deletes one object by marking it for deletion, removing it, or both. Admission can reject each of
        these writes.
        """
        deleter = await store.begin_delete(ctx, options)
        while await deleter.plan():
            if options.ignore_store_read_error_with_cluster_breaking_potential:
                await self._authorize_unsafe_deletion(ctx)
            asked = for_admission(admitted_as, "DELETE", None, deleter.object, [])
            await self._admission.admit(asked)
            await self._admission.validate(asked)
            await deleter.carry_out()
        assert deleter.outcome is not None
        return deleter.outcome

    async def _authorize_unsafe_deletion(self, ctx: Context) -> None:
        asked = attributes(ctx, corrupt_object_deleter.UNSAFE_DELETE)
        verdict = await settled(lambda: self._authorizer.authorize(asked))
        if verdict.decision is not Decision.ALLOW:
            why = f'not permitted to do "{asked.verb}", reason: {verdict.reason}'
            raise forbidden(ctx.resource.group_resource, ctx.name, why)

    async def _admit(self, ctx: Context, new: Any, old: Any) -> Any:
        """Run mutating admission and return the resulting object. Pass ``old=None`` when the object is created."""
        asked = for_admission(ctx, "CREATE" if old is None else "UPDATE", new, old, [])
        admitted = await self._admission.admit(asked)
        if len(admitted.metadata.owner_references) > 1:
            admitted = without_duplicate_owners(admitted, ctx.warnings, after_admission=True)
        return admitted if admitted.metadata is new.metadata else with_valid_managers(admitted, new, ctx)

    async def _validate(self, ctx: Context, new: Any, old: Any, undo: Undo) -> None:
        """Runs validating admission, which also charges resource quotas."""
        asked = for_admission(ctx, "CREATE" if old is None else "UPDATE", new, old, undo)
        await self._admission.validate(asked)


async def _prepared_new(store: Store, ctx: Context, new: Any, undo: Undo) -> Any:
    """Fills in a new object's name, UID and allocated addresses, and validates it with its strategy."""
    new = store.with_system_fields(ctx, new)
    new = await store.strategy.allocate(ctx, new, None, undo)
    return await offload(store.checked_new, ctx, new)


async def _prepared_change(store: Store, ctx: Context, new: Any, old: Any, undo: Undo) -> Any:
    """Prepares and validates an object that replaces ``old``. Raises ApiError (409) if its resourceVersion is stale."""
    new = store.with_checked_version(ctx, new, old)
    new = await store.strategy.allocate(ctx, new, old, undo)
    return await offload(store.checked_change, ctx, new, old)


def _delete_options(ctx: Context) -> DeleteOptions:
    found = ctx.options.delete or DeleteOptions()
    if "AllowUnsafeMalformedObjectDeletion" not in ctx.features:
        found = replace(found, ignore_store_read_error_with_cluster_breaking_potential=None)
    return replace(found, dry_run=("All",)) if ctx.options.dry_run and not found.dry_run else found
