"""Deletes a test's own objects, and undoes its changes to all others."""

from collections.abc import Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from typing import Any, Final

from kube.apimachinery.errors import ApiError
from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.existing.inventory import Inventory, Item
from kube.existing.journal import CRDS, Change, Journal
from kube.existing.upstream import Tree, Upstream

TIMEOUT_SECONDS: Final = 180.0
_POLL_SECONDS: Final = 0.1
_RETRY_SECONDS: Final = 1.0
_OWN_FINALIZER_SECONDS: Final = 1.0
"""How long an operator that the test ran gets to remove its finalizer. It has usually ended."""
_FINALIZER_SECONDS: Final = 30.0
"""The same for the finalizers of anything that runs in the cluster."""
_KEPT_FINALIZERS: Final = (
    "customresourcecleanup.apiextensions.k8s.io",
    "external-provisioner.volume.kubernetes.io/finalizer",
    "kubernetes.io/pv-controller",
    "orphan",
    "service.kubernetes.io/load-balancer-cleanup",
)
"""Without these, a disk, a load balancer or stored objects would be left behind, or an older object deleted."""
_INTERCEPTING_GROUPS: Final = ("admissionregistration.k8s.io", "apiregistration.k8s.io")
"""Their objects can block the cleanup, above all if the server that they name has ended."""


class Cleanup:
    def __init__(
        self,
        upstream: Upstream,
        journal: Journal,
        take_inventory: Callable[[], Awaitable[Inventory]],
        clock: Clock,
    ) -> None:
        self.notes: list[str] = []
        self._upstream = upstream
        self._journal = journal
        self._take_inventory = take_inventory
        self._clock = clock
        self._deleted_at: dict[str, float] = {}
        self._harmless: set[str] = set()
        self._failures: list[str] = []
        self._errors: dict[str, str] = {}
        """The last error for each object, by UID."""

    async def run(self, wait_for_writes: Callable[[], Awaitable[bool]]) -> tuple[Inventory, list[str]]:
        """Returns what the cluster has afterwards, and what could not be cleaned up. Raises ApiError."""
        journal, deadline = self._journal, self._clock.monotonic() + TIMEOUT_SECONDS
        await wait_for_writes()
        while True:
            created = len(journal.created)
            await self._for_each(self._stop_interception, tuple(journal.created.values()))
            try:
                now = await self._take_inventory()
            except ApiError:
                if self._clock.monotonic() > deadline:
                    raise
                await self._clock.sleep(_RETRY_SECONDS)
                continue
            own = journal.select_own(now) + await self._find_unlisted(now)
            changed = [
                each.original
                for uid, each in journal.changes.items()
                if uid not in journal.own and now.may_contain(each.original)
            ]
            is_busy = await wait_for_writes() or len(journal.created) > created
            if not (own or changed or is_busy):
                return now, self._failures
            if self._clock.monotonic() > deadline:
                return now, [*self._failures, *map(self._explain_failure, (*own, *changed))]
            await self._for_each(self._undo_change, changed)
            await self._remove_objects(own, now)
            await self._clock.sleep(_POLL_SECONDS)

    async def _for_each(
        self, action: Callable[[Item], Coroutine[Any, Any, None]], items: Iterable[Item]
    ) -> None:
        async def attempt(item: Item) -> None:
            try:
                await action(item)
            except ApiError as error:  # the next round tries again
                self._errors[item.uid] = error.message

        await asyncio.gather(*map(attempt, items))

    async def _stop_interception(self, item: Item) -> None:
        if item.uid in self._harmless:
            return
        if item.endpoint.group in _INTERCEPTING_GROUPS:
            await self._upstream.request("DELETE", item.path, {"preconditions": {"uid": item.uid}})
        elif item.resource == CRDS:
            await self._patch(item, {"spec": {"conversion": {"strategy": "None", "webhook": None}}})
        self._harmless.add(item.uid)

    async def _find_unlisted(self, now: Inventory) -> list[Item]:
        """Returns the created objects that may still exist, although their list has failed."""
        found = []
        for item in tuple(self._journal.created.values()):
            if item.uid not in now.items and now.may_contain(item):
                current = item
                with suppress(ApiError):
                    current = Item(item.endpoint, await self._upstream.request("GET", item.path) or {})
                if current.uid == item.uid:
                    found.append(current)
        return found

    async def _undo_change(self, item: Item) -> None:
        change: Change = self._journal.changes[item.uid]
        undo = change.undo
        current = await self._upstream.request("GET", item.path) or item.tree
        fields, kept = change.build_patch(current)
        version = {"resourceVersion": current["metadata"]["resourceVersion"]}
        try:
            await self._patch(item, fields | {"metadata": fields.get("metadata", {}) | version})
        except ApiError as error:
            if error.code != 422:
                raise
            self._failures.append(f"{item} is not restored: {error.message}")  # no further round would help
        self.notes += [f"{item} keeps {each}, which someone else has changed since" for each in kept]
        if "status" in undo:
            await self._patch(item, {"status": undo["status"]}, "/status")
        # Otherwise the fields would have a new manager, and the next apply of their owner would conflict.
        await self._patch(item, {"metadata": {"managedFields": item.metadata.get("managedFields", [{}])}})
        if change.undo is undo:  # a client may have written again meanwhile
            del self._journal.changes[item.uid]

    async def _remove_objects(self, own: list[Item], now: Inventory) -> None:
        # An operator in the cluster must outlive the objects that it finalizes.
        finalized = [
            each
            for each in own
            if each.uid in self._journal.created
            and any("." in name and not _is_built_in(name) for name in each.finalizers)
        ]
        has_older_dependents = any(
            not each.owners.isdisjoint(self._journal.own) and self._journal.before.may_contain(each)
            for each in now.items.values()
            if each.uid not in self._journal.own
        )
        policy = "Orphan" if has_older_dependents else "Background"
        occupied = {each.namespace for each in now.items.values()}

        async def remove(item: Item) -> None:
            is_stuck = self._measure_wait(item) >= _FINALIZER_SECONDS
            if (
                item.spec.get("persistentVolumeReclaimPolicy") == "Delete"
                and item.uid not in self._journal.created
            ):
                return  # its provisioner deletes it together with the disk
            # Only lists that began after the namespace's deletion show all that it has.
            was_terminating = item.uid in self._deleted_at
            if "deletionTimestamp" not in item.metadata or item.resource == "pods":
                options: Tree = {"preconditions": {"uid": item.uid}, "propagationPolicy": policy}
                if item.resource == "pods":
                    options["gracePeriodSeconds"] = 0 if is_stuck else 1
                await self._upstream.request("DELETE", item.path, options)
            self._deleted_at.setdefault(item.uid, self._clock.monotonic())
            if "deletionTimestamp" in item.metadata:
                await self._remove_finalizers(item)
                is_known = is_stuck or now.unread_groups <= self._journal.before.unread_groups
                if (
                    item.resource == "namespaces"
                    and item.name not in occupied
                    and is_known
                    and was_terminating
                ):
                    await self._finalize_namespace(item)

        await self._for_each(remove, finalized or own)

    def _measure_wait(self, item: Item) -> float:
        now = self._clock.monotonic()
        return now - self._deleted_at.get(item.uid, now)

    async def _remove_finalizers(self, item: Item) -> None:
        waited, own = self._measure_wait(item), self._journal.finalizers
        expired = [
            name
            for name in item.finalizers
            if name not in _KEPT_FINALIZERS
            and waited
            >= (_OWN_FINALIZER_SECONDS if name in own and not _is_built_in(name) else _FINALIZER_SECONDS)
        ]
        if expired:
            kept = [name for name in item.finalizers if name not in expired]
            version = item.metadata["resourceVersion"]
            await self._patch(item, {"metadata": {"finalizers": kept, "resourceVersion": version}})
            self.notes += [
                f"{item} still had the finalizer {name}, which was removed"
                for name in expired
                if name not in own
            ]

    async def _finalize_namespace(self, item: Item) -> None:
        """The namespace controller would take five seconds, and never finishes while an API group is broken."""
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": item.metadata, "spec": {}}
        await self._upstream.request("PUT", f"{item.path}/finalize", namespace)

    async def _patch(self, item: Item, patch: Tree, subresource: str = "") -> None:
        """The UID keeps the patch from another object of the same name."""
        metadata = patch.get("metadata", {}) | {"uid": item.uid}
        await self._upstream.request("PATCH", item.path + subresource, patch | {"metadata": metadata})

    def _explain_failure(self, item: Item) -> str:
        what = "is not deleted" if item.uid in self._journal.own else "is not restored"
        why = self._errors.get(item.uid) or ", ".join(item.finalizers)
        return f"{item} {what}: {why}" if why else f"{item} {what}"


def _is_built_in(finalizer: str) -> bool:
    return finalizer.partition("/")[0].endswith(("kubernetes.io", ".k8s.io"))
