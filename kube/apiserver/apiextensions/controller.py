"""The CRD controller: serves custom resources, updates CRD status, and deletes the objects of deleted CRDs.

CRDs arrive through a storage watch, so all API servers that share a store serve the same resources. Source of
the semantics: the controllers of apiextensions-apiserver (status, establish, finalizer).
"""

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.apiextensions import conditions
from kube.api.types.apiextensions_v1 import (
    CustomResourceDefinition,
    CustomResourceDefinitionCondition,
    CustomResourceDefinitionNames,
    CustomResourceDefinitionStatus,
)
from kube.apimachinery.errors import ApiError, is_conflict, is_not_found
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apiserver.authentication.interface import loopback_user
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.storage.interface import ListOptions, Storage, StoredEvent, WatchOptions
from kube.apiserver.storage.resume import restart_watch
from kube.base.backoff import Backoff
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.concurrency.backpressure import Backlog
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.client.typed import TypedClient
lazy from kube.apiserver.apiextensions.serving import CrdInstaller

_BACKOFF: Final = Backoff(initial=0.02, cap=5.0)
_CLEANUP_SECONDS: Final = 60.0
"""How long deleting a CRD's objects may take before the CRD's status reports a timeout."""

_Name = tuple[str, str]
"""An API group, and a name of a resource or kind in it."""


def _list_names(group: str, names: CustomResourceDefinitionNames) -> list[_Name]:
    every = (names.plural, names.singular, names.kind, names.list_kind, *names.short_names)
    return [(group, name) for name in dict.fromkeys(every) if name]


class CrdController:
    """Serves the resources that CRDs define, and updates the CRDs' status.

    ``storage`` holds the CRDs, and ``client`` calls this API server. The ``serving`` argument is a function
    that returns the CrdInstaller. It is not called until a CRD exists.
    """

    def __init__(
        self,
        storage: Storage,
        serving: Callable[[], CrdInstaller],
        client: TypedClient,
        *,
        clock: Clock,
        chance: SeededRandom,
    ) -> None:
        self._storage = storage
        self._serving = serving
        self._client = client
        self._clock = clock
        self._rng = chance
        self._tasks = TaskOwner("custom resources")
        self._log = get_logger(__name__)
        self._crds: dict[str, CustomResourceDefinition] = {}
        self._holders: dict[_Name, dict[str, None]] = {}
        """The CRDs that have been granted each name."""
        self._applicants: dict[_Name, dict[str, None]] = {}
        """The CRDs whose spec asks for each name."""
        self._is_started = False
        self._unchecked: set[str] = set()
        """The names of CRDs that another API server stored. Their schemas have not been checked here and
        might not be structural.
        """
        self._due: dict[str, None] = {}
        """An ordered set of the CRDs whose status may need an update."""
        self._is_working = False
        self._cleaning: set[str] = set()

    async def start(self) -> None:
        """Returns once all stored CRDs are being served. Raises ApiError."""
        await self._storage.watch(WatchOptions(), self)
        self._is_started = True
        stored = {entry.object.metadata.name for entry in self._storage.peek_all()}
        for name in tuple(self._crds):  # drop CRDs deleted while the watch was down
            if name not in stored:
                self._on_crd_deleted(name)

    async def aclose(self) -> None:
        await self._tasks.aclose()

    # -- watch sink

    def deliver(self, events: Sequence[StoredEvent]) -> bool:
        for event in events:
            crd: CustomResourceDefinition = event.entry.object
            if event.type == "DELETED":
                self._on_crd_deleted(crd.metadata.name)
            else:
                self._on_crd_changed(crd)
        return True

    def closed(self, _: ApiError | None) -> None:
        restart_watch("customresourcedefinitions", self.start, self._tasks, self._clock)

    def _on_crd_changed(self, crd: CustomResourceDefinition) -> None:
        name = crd.metadata.name
        old = self._crds.get(name)
        self._crds[name] = crd
        is_known = self._is_started or conditions.is_condition_true(crd, conditions.ESTABLISHED)
        if crd.spec.preserve_unknown_fields or not is_known:
            self._unchecked.add(name)
        try:
            self._serving().install_or_update(crd)
        except Exception as error:  # noqa: BLE001  # one broken CRD must not stop the rest from being served
            self._log.error("custom resource cannot be served", definition=name, exc_info=error)
        self._sync_affected_crds(old, crd)

    def _on_crd_deleted(self, name: str) -> None:
        crd = self._crds.pop(name)
        self._unchecked.discard(name)
        self._serving().remove(name)
        self._sync_affected_crds(crd, None)

    # -- status

    def _index_names(self, crd: CustomResourceDefinition, *, is_present: bool) -> None:
        for index, names in ((self._holders, crd.status.accepted_names), (self._applicants, crd.spec.names)):
            for name in _list_names(crd.spec.group, names):
                if is_present:
                    index.setdefault(name, {})[crd.metadata.name] = None
                else:
                    del index[name][crd.metadata.name]
                    if not index[name]:
                        del index[name]

    def _compute_status(self, crd: CustomResourceDefinition) -> CustomResourceDefinitionStatus:
        now = self._clock.now()
        wanted = _list_names(crd.spec.group, crd.spec.names)
        rivals = (self._crds[holder] for each in wanted for holder in self._holders.get(each, ()))
        status = conditions.compute_crd_status(crd, rivals, now)
        name = crd.metadata.name
        if name in self._unchecked or conditions.is_condition_true(crd, conditions.NON_STRUCTURAL):
            status = conditions.update_non_structural_condition(crd, status, now)
            if find_condition(status.conditions, conditions.NON_STRUCTURAL) is None:
                self._unchecked.discard(name)
        return status

    def _sync_affected_crds(
        self, old: CustomResourceDefinition | None, new: CustomResourceDefinition | None
    ) -> None:
        """Rechecks a changed CRD, and those that ask for a name which it has taken or released."""
        affected: dict[str, None] = {}
        if old is not None:
            self._index_names(old, is_present=False)
        if new is not None:
            self._index_names(new, is_present=True)
            affected[new.metadata.name] = None
        for crd in filter(None, (old, new)):
            for held in _list_names(crd.spec.group, crd.status.accepted_names):
                affected |= self._applicants.get(held, {})
        for name in affected:
            crd = self._crds[name]
            if self._compute_status(crd) is not crd.status:
                self._due[name] = None
            if conditions.is_being_cleaned_up(crd) and name not in self._cleaning:
                self._cleaning.add(name)
                self._tasks.start(self._finalize_crd(name), name=f"delete objects of {name}")
        if self._due and not self._is_working:
            self._is_working = True
            self._tasks.start(self._write_statuses(), name="status of definitions")

    async def _write_statuses(self) -> None:
        """Writes statuses sequentially, so that two CRDs cannot both be granted the same name."""
        attempt = 0
        backlog = Backlog(("customresourcedefinitions",))
        while self._due:
            name = next(iter(self._due))
            del self._due[name]
            backlog.report(bool(self._due))
            crd = self._crds.get(name)
            if crd is None or (status := self._compute_status(crd)) is crd.status:
                continue
            try:
                await self._client.update_status(replace(crd, status=status))
                attempt = 0
            except ApiError as error:
                if is_conflict(error) or is_not_found(error):
                    continue  # the CRD changed or was deleted, and the watch will report that
                self._log.warning("failed to update CRD status", definition=name, error=error.message)
                self._due[name] = None
                await self._clock.sleep(_BACKOFF.delay(attempt))
                attempt += 1
        self._is_working = False

    # -- deletion

    async def _finalize_crd(self, name: str) -> None:
        """Deletes all objects of a CRD, then removes its cleanup finalizer."""
        attempt, deadline = 0, self._clock.monotonic() + _CLEANUP_SECONDS
        while (crd := self._crds.get(name)) is not None and conditions.is_being_cleaned_up(crd):
            try:
                await self._try_finalize_crd(crd, deadline)
            except ApiError as error:
                if not is_conflict(error) and not is_not_found(error):
                    self._log.warning(
                        "failed to delete the objects of a CRD", definition=name, error=error.message
                    )
            await self._clock.sleep(_BACKOFF.delay(attempt))
            attempt += 1
        self._cleaning.discard(name)

    async def _try_finalize_crd(self, crd: CustomResourceDefinition, deadline: float) -> None:
        """Makes one attempt to delete a CRD's objects, and records the outcome in its status. Raises ApiError."""
        condition = find_condition(crd.status.conditions, conditions.TERMINATING)
        if condition is None or condition.reason == conditions.DELETION_PENDING.reason:
            status = conditions.with_condition(crd.status, conditions.DELETION_IN_PROGRESS, self._clock.now())
            crd = await self._client.update_status(replace(crd, status=status))
        try:
            outcome = await self._delete_objects(crd)
        except ApiError as error:
            outcome = conditions.deletion_failed_condition(error.message)
        if outcome is conditions.DELETION_IN_PROGRESS and self._clock.monotonic() > deadline:
            outcome = conditions.DELETION_OVERDUE
        status = conditions.with_condition(crd.status, outcome, self._clock.now())
        meta = crd.metadata
        if outcome.status == "False":
            meta = replace(
                meta,
                finalizers=tuple(each for each in meta.finalizers if each != conditions.CLEANUP_FINALIZER),
            )
        if status is not crd.status or meta is not crd.metadata:
            await self._client.update_status(replace(crd, status=status, metadata=meta))

    async def _delete_objects(self, crd: CustomResourceDefinition) -> CustomResourceDefinitionCondition:
        """Deletes the CRD's custom objects and returns its new Terminating condition, which is true while
        objects still wait for finalizers. Raises ApiError.
        """
        store = self._serving().get_store(crd.metadata.name)
        if store is None:
            return (
                conditions.OVERLAPS_BUILT_IN_CONDITION
                if conditions.collides_with_builtin_resource(crd)
                else conditions.NEVER_ESTABLISHED
            )
        context = RequestContext(
            user=loopback_user(), resource=store.resource, now=self._clock.now(), chance=self._rng
        )
        await store.delete_collection(context, DeleteOptions(), ListOptions())
        left = await store.list(context, ListOptions())
        return conditions.DELETION_IN_PROGRESS if left.entries else conditions.DELETION_COMPLETED
