"""Rewrites all objects of a resource, so that they are stored in the current storage version (KEP-4192).
Modelled on pkg/controller/storageversionmigrator.
"""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.resources import Resource
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.storagemigration_v1 import StorageVersionMigration
from kube.apimachinery.errors import ApiError, ignoring_errors, is_conflict, is_not_found
from kube.apimachinery.meta.accessor import find_condition, has_condition, set_condition
from kube.apimachinery.meta.v1 import Condition
from kube.apimachinery.time import elapsed_seconds, time_from_unix_seconds, to_seconds
from kube.client.keys import HasMetadata
from kube.client.workqueue import NotYetError
from kube.controllers.framework.interface import Environment, Result, Watch
from kube.controllers.framework.ownership import age_sort_key

RUNNING: Final = "Running"
SUCCEEDED: Final = "Succeeded"
FAILED: Final = "Failed"
VERBS: Final = ("update", "patch", "list")
MANAGER: Final = "storage-version-migrator-controller"
RUNNER_FIELD_MANAGER: Final = "migration-runner-controller"
TIMEOUT: Final = 60.0
"""How long a migration waits for its resource to be served, in seconds since the migration was created."""
BATCH_SIZE: Final = 50
_RUNNING_MESSAGE: Final = "The migration is running"
_SUCCEEDED_REASON: Final = "StorageVersionMigrationSucceeded"
_FAILED_REASON: Final = "StorageVersionMigrationFailed"


def _is_permanent_error(error: Exception) -> bool:
    return isinstance(error, ApiError) and error.code < 500 and error.code != 429


def _is_migration_finished(migration: StorageVersionMigration) -> bool:
    return any(has_condition(migration.status.conditions, kind) for kind in (SUCCEEDED, FAILED))


def _is_migration_running(migration: StorageVersionMigration) -> bool:
    return has_condition(migration.status.conditions, RUNNING)


class StorageVersionMigratorController:
    """Runs StorageVersionMigrations. Work queue keys are their names. Migrations of the same resource run
    sequentially, oldest first.
    """

    name = "svm"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._migrations = environment.listers.lister(StorageVersionMigration)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(StorageVersionMigration, self._queue_keys_for_migration_change),)

    def _queue_keys_for_migration_change(
        self, old: StorageVersionMigration | None, new: StorageVersionMigration | None
    ) -> Iterable[str]:
        changed = new or old
        assert changed is not None
        return dict.fromkeys(
            (changed.metadata.name, *(each.metadata.name for each in self._pending_migrations(changed)))
        )

    def _pending_migrations(self, migration: StorageVersionMigration) -> list[StorageVersionMigration]:
        """Returns the unfinished migrations of the same resource, in the order in which they run."""
        found = [
            each
            for each in self._migrations
            if each.spec.resource == migration.spec.resource and not _is_migration_finished(each)
        ]
        return sorted(found, key=lambda each: (not _is_migration_running(each), age_sort_key(each)))

    async def reconcile(self, key: str) -> Result:
        migration = self._migrations.get("", key)
        if migration is None:
            return Result()
        if _is_migration_finished(migration):
            if _is_migration_running(migration):
                await self._finish_migration(migration)
        elif self._pending_migrations(migration)[0].metadata.name == key:
            await self._run_migration(migration)
        return Result()

    async def _run_migration(self, migration: StorageVersionMigration) -> None:
        if not _is_migration_running(migration):
            await self._update_crd_status(migration, "True", "MigrationRunning", "Migration {} is running")
            await self._write_condition(migration, RUNNING, "MigrationRunning", _RUNNING_MESSAGE)
            return  # the status update requeues the key
        try:
            resource = self._resolve_resource(migration)
            found = await self._client.list(resource)
            if not migration.status.resource_version:
                status = replace(migration.status, resource_version=found.resource_version)
                migration = await self._client.update_status(replace(migration, status=status))
            if not migration.status.resource_version.isdecimal():
                raise MigrationError(
                    f"invalid resourceVersion in the status: {migration.status.resource_version}"
                )
            last = int(migration.status.resource_version)
        except MigrationError as refusal:
            await self._write_condition(migration, FAILED, _FAILED_REASON, str(refusal))
            return
        left, error = await self._rewrite_objects(
            resource, [obj for obj in found if int(obj.metadata.resource_version) <= last]
        )
        await self._report_result(migration, left, len(found.items), error)

    async def _report_result(
        self, migration: StorageVersionMigration, left: int, total: int, error: Exception | None
    ) -> None:
        """Reports the progress and the final result. If ``error`` is transient, raises it instead, so that
        the migration is retried.
        """
        progress = _RUNNING_MESSAGE
        if total:
            progress += (
                f", {left}/{total} objects not yet migrated"
                if left
                else f", {total} objects verified migrated"
            )
        if error is not None and not _is_permanent_error(error):
            await self._write_condition(
                migration, RUNNING, "MigrationRunning", f"{progress}; transient error: {error}"
            )
            raise error
        migration = self._with_condition(migration, RUNNING, "MigrationRunning", progress)
        if error is None:
            await self._write_condition(migration, SUCCEEDED, _SUCCEEDED_REASON, "Migration completed")
        else:
            why = f"{left}/{total} not yet migrated. migration encountered unhandled error: {error}"
            await self._write_condition(migration, FAILED, _FAILED_REASON, why)

    def _resolve_resource(self, migration: StorageVersionMigration) -> Resource:
        """Returns the resource to migrate. If the resource is not served, raises NotYetError, or
        MigrationError once the timeout has passed.
        """
        wanted, created = migration.spec.resource, migration.metadata.creation_timestamp
        resources = (resource for resource in self._client.resources if resource.group == wanted.group)
        resource = next((resource for resource in resources if resource.plural == wanted.resource), None)
        if resource is None:
            if (
                created is not None
                and elapsed_seconds(to_seconds(created), self._environment.now()) < TIMEOUT
            ):
                raise NotYetError("resource does not exist in our rest mapper, requeuing to attempt again")
            raise MigrationError("resource does not exist in discovery")
        if not set(VERBS) <= set(resource.verbs):
            name = f'"{resource.api_version}, Resource={resource.plural}"'
            raise MigrationError(
                f"resource {name} does not support discovery operations: [{' '.join(VERBS)}]"
            )
        return resource

    async def _rewrite_objects(
        self, resource: Resource, objects: Sequence[HasMetadata]
    ) -> tuple[int, Exception | None]:
        """Rewrites the objects, stopping at the first error. Returns the number of remaining objects and that error."""
        left = len(objects)
        for start in range(0, len(objects), BATCH_SIZE):
            calls = [
                partial(self._rewrite_object, resource, each) for each in objects[start : start + BATCH_SIZE]
            ]
            errors = [each for each in await self._environment.gather(calls) if isinstance(each, Exception)]
            left -= len(calls) - len(errors)
            if errors:
                return left, errors[0]
        return 0, None

    async def _rewrite_object(self, resource: Resource, obj: HasMetadata) -> None:
        """Sends an empty patch, which makes the server store the object again if its encoding has changed."""
        metadata = obj.metadata
        body = {"metadata": {"resourceVersion": metadata.resource_version}}
        with ignoring_errors(is_conflict, is_not_found):  # already rewritten or deleted
            await self._client.patch(
                resource,
                metadata.name,
                body,
                type="merge",
                namespace=metadata.namespace,
                field_manager=MANAGER,
            )

    async def _finish_migration(self, migration: StorageVersionMigration) -> None:
        if has_condition(migration.status.conditions, SUCCEEDED):
            text = "The migration has succeeded and the stored versions have been updated"
            await self._update_crd_status(migration, "False", "MigrationSucceeded", text)
        else:
            await self._update_crd_status(migration, "False", "MigrationFailed", "The migration has failed")
        await self._write_condition(
            migration, RUNNING, "MigrationCompleted", "Migration completed", value="False"
        )

    async def _write_condition(
        self, migration: StorageVersionMigration, type_: str, reason: str, message: str, value: str = "True"
    ) -> None:
        changed = self._with_condition(migration, type_, reason, message, value)
        if changed.status != migration.status:
            await self._client.update_status(changed)

    def _with_condition(
        self, migration: StorageVersionMigration, type_: str, reason: str, message: str, value: str = "True"
    ) -> StorageVersionMigration:
        condition = Condition(type=type_, status=value, reason=reason, message=message)
        now = time_from_unix_seconds(self._environment.now())
        conditions = set_condition(migration.status.conditions, condition, now)
        return replace(migration, status=replace(migration.status, conditions=conditions))

    async def _update_crd_status(
        self, migration: StorageVersionMigration, status: str, reason: str, message: str
    ) -> None:
        """Records the migration's state in the CRD's status."""
        of = migration.spec.resource
        try:
            crd = await self._client.get(CustomResourceDefinition, f"{of.resource}.{of.group}")
        except ApiError as error:
            if is_not_found(error):
                return
            raise
        metadata = crd.metadata
        condition = {
            "type": "StorageMigrating",
            "status": status,
            "reason": reason,
            "message": message.format(migration.metadata.name),
            "lastTransitionTime": time_from_unix_seconds(self._environment.now()),
            "observedGeneration": metadata.generation,
        }
        written: dict[str, Any] = {"conditions": [condition]}
        held = find_condition(crd.status.conditions, "StorageMigrating")
        if reason == "MigrationSucceeded":
            if held is not None and held.observed_generation == metadata.generation:
                # The CRD did not change during the migration, so no object uses an old version now.
                written["storedVersions"] = [each.name for each in crd.spec.versions if each.storage]
            else:
                condition["message"] = (
                    "The migration has succeeded but the stored versions have not been updated due to a "
                    "generation mismatch"
                )
        body = {
            "apiVersion": crd.api_version,
            "kind": crd.kind,
            "metadata": {"name": metadata.name, "resourceVersion": metadata.resource_version},
            "status": written,
        }
        await self._client.patch(
            CustomResourceDefinition,
            metadata.name,
            body,
            type="apply",
            subresource="status",
            field_manager=RUNNER_FIELD_MANAGER,
            force=True,
        )


class MigrationError(Exception):
    """Raised when a storage version migration can never succeed."""
