"""Deletes a test's own objects, and undoes its changes to all others.

The cleanup works in rounds, as a controller does. A round lists the whole cluster, asks the journal which objects are
the test's and ``removal`` which of them may go now, and sends those requests. It relies on no response: only a later
round that finds nothing left ends the cleanup. So a lost response or an outage costs another round, and a cleanup that
has given up can go on at any later time. Each write names the object's UID, so it can't hit a successor with its name.

A watch for each resource would save the lists, but would need the same lists after each outage.
"""

import math
from collections.abc import Callable, Coroutine, Iterable
from contextlib import suppress
from typing import Any, Final

from kube.apimachinery.errors import ApiError
from kube.apimachinery.patch.merge import create_merge_patch
from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.existing import removal
from kube.existing.inventory import take_inventory
from kube.existing.journal import Journal
from kube.existing.objects import CRDS, Inventory, Item, ServedResource, Tree
from kube.existing.recorder import Recorder
from kube.existing.upstream import FIELD_MANAGER, Upstream

TIMEOUT_SECONDS: Final = 180.0
OUTAGE_SECONDS: Final = 45.0
"""A cleanup is put off when the cluster has not answered for this long."""
_PROGRESS_SECONDS: Final = 10.0
"""The time that a cleanup still gets after each deletion. The namespace controller starts only after five seconds."""
_FIRST_PAUSE_SECONDS: Final = 0.05
_LONGEST_PAUSE_SECONDS: Final = 2.0
_INTERCEPTING_GROUPS: Final = ("admissionregistration.k8s.io", "apiregistration.k8s.io")
"""Their objects can block the cleanup, above all if the server that they name has ended."""
_SERVICES: Final = ServedResource("", "v1", "services")


class Cleanup:
    def __init__(self, upstream: Upstream, journal: Journal, recorder: Recorder, clock: Clock) -> None:
        self.journal = journal
        self.notes: list[str] = []
        self.now: Inventory | None = None
        """What the last round has found, or None if the cluster did not answer."""
        self.is_done = False
        self._upstream = upstream
        self._recorder = recorder
        self._clock = clock
        self._blind_since = math.inf
        self._deleted_at: dict[str, float] = {}
        self._deleted_paths: set[str] = set()
        self._seen: set[str] = set()
        self._replacements: set[str] = set()
        self._harmless: set[str] = set()
        self._left = list(journal.own.values())
        self._names_free_at = -math.inf
        self._errors: dict[str, str] = {}
        """The last error for each object, by UID."""

    async def run(self, seconds: float, outage_seconds: float) -> list[str]:
        """Returns what is not cleaned up. Unless ``is_done`` is set then, it can be called again."""
        clock = self._clock
        began = answered = clock.monotonic()
        pause = _FIRST_PAUSE_SECONDS
        outage = ""
        while True:
            deletions = len(self._deleted_at)
            try:
                await self._run_round()
                answered = clock.monotonic()
                outage = ""
            except ApiError as error:
                self.now = None
                self._blind_since = math.inf
                outage = error.message
            now = clock.monotonic()
            deadline = began + seconds
            if len(self._deleted_at) > deletions:
                pause = _FIRST_PAUSE_SECONDS
            if self._deleted_at:
                deadline = max(
                    deadline, min(max(self._deleted_at.values()) + _PROGRESS_SECONDS, began + TIMEOUT_SECONDS)
                )
            if self.is_done or now > deadline or now - answered > outage_seconds:
                break
            await clock.sleep(pause)
            pause = min(1.3 * pause, _LONGEST_PAUSE_SECONDS)
        failures, self.journal.failures = self.journal.failures, []
        return list(dict.fromkeys(failures)) + self._describe_remains(outage)

    async def _run_round(self) -> None:
        """Raises ApiError if the cluster does not answer."""
        journal, recorder = self.journal, self._recorder
        await recorder.wait_for_writes()
        writes = recorder.write_count
        await recorder.resolve_creations(journal, is_final=True)
        await self._for_each(self._stop_interception, [journal.own[uid] for uid in sorted(journal.created)])
        now = self.now = await take_inventory(self._upstream)
        own = self._left = journal.select_own(now) + await self._find_unlisted(now)
        for uid, change in tuple(journal.changes.items()):
            if uid in journal.own or not now.may_contain(change.original):
                del journal.changes[uid]
        if self._is_waiting_for_unseen_objects(now):
            return
        if not (own or journal.changes or journal.creations):
            is_early = self._clock.monotonic() < self._names_free_at
            self.is_done = not (is_early or recorder.has_recorded_since(writes))
            return
        await self._for_each(self._undo_change, [each.original for each in journal.changes.values()])
        await self._remove_objects(own, now)

    def _is_waiting_for_unseen_objects(self, now: Inventory) -> bool:
        """A failed list or a lost response can hide an object whose operator still needs the others."""
        journal = self.journal
        has_failed_list = bool(journal.own) and not now.unread_groups <= journal.before.unread_groups
        if not has_failed_list and not any(each.has_failed for each in journal.creations):
            self._blind_since = math.inf
            return False
        self._blind_since = min(self._blind_since, self._clock.monotonic())
        return self._clock.monotonic() - self._blind_since < removal.FINALIZER_SECONDS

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
            current = Item(item.endpoint, await self._upstream.request("GET", item.path) or {})
            if current.uid == item.uid and current.spec.get("conversion", {}).get("webhook"):
                if await self._is_conversion_needed(current):
                    return
                await self._patch(item, {"spec": {"conversion": {"strategy": "None", "webhook": None}}})
        self._harmless.add(item.uid)

    async def _is_conversion_needed(self, crd: Item) -> bool:
        """An operator in the cluster must read its objects in its own version until it has finalized them."""
        service = crd.spec["conversion"]["webhook"].get("clientConfig", {}).get("service")
        objects = [each for each in self._left if each.resource == crd.name]
        if not service or any(each.uid in self._errors for each in objects):
            return False
        if self.now is not None and (not objects or crd.spec["group"] in self.now.unread_groups):
            return False
        path = _SERVICES.build_path(service["namespace"], service["name"])
        return await self._upstream.request("GET", path) is not None

    async def _find_unlisted(self, now: Inventory) -> list[Item]:
        """Returns the test's objects that may still exist, although their list has failed."""
        found = []

        async def look_up(item: Item) -> None:
            current = item
            with suppress(ApiError):
                current = Item(item.endpoint, await self._upstream.request("GET", item.path) or {})
            if current.uid == item.uid:
                found.append(current)

        unlisted = [
            each for each in self.journal.own.values() if each.uid not in now.items and now.may_contain(each)
        ]
        await self._for_each(look_up, unlisted)
        return found

    async def _undo_change(self, item: Item) -> None:
        change = self.journal.changes[item.uid]
        if change.may_still_change(self._clock.monotonic()):
            return
        writes = self._recorder.write_count
        current = Item(item.endpoint, await self._upstream.request("GET", item.path) or {})
        if current.uid != item.uid:
            del self.journal.changes[item.uid]
            return
        wanted, kept = change.restore(current.tree)
        patch = create_merge_patch(current.tree, wanted)
        patches = {"": patch}
        if "status" in patch and any(each.of_status for each in change.writes):
            patches["/status"] = {"status": patch.pop("status")}
        try:
            for subresource, fields in patches.items():
                if fields:
                    current = await self._patch(current, fields, subresource, is_pinned=True)
        except ApiError as error:
            if error.code != 422:
                raise
            self.journal.failures.append(f"{item} is not restored: {error.message}")
        else:
            if (
                rest := create_merge_patch(current.tree, change.restore(current.tree)[0]).keys()
                & patch.keys()
            ):
                self.journal.failures.append(
                    f"{item} is not restored: the cluster has ignored the old {', '.join(sorted(rest))}"
                )
        change.managers.add(FIELD_MANAGER)
        managers = change.restore_managers(current)
        if managers != current.metadata.get("managedFields", []):
            # An empty list would mean that nothing is to change.
            await self._patch(current, {"metadata": {"managedFields": managers or [{}]}}, is_pinned=True)
        if self._recorder.write_count == writes:  # otherwise a client may have written to it again
            self.notes += [f"{item} keeps {each}, which someone else has changed since" for each in kept]
            del self.journal.changes[item.uid]

    async def _remove_objects(self, own: list[Item], now: Inventory) -> None:
        journal = self.journal
        has_older_dependents = any(
            not each.owners.isdisjoint(journal.own) and journal.before.may_contain(each)
            for each in now.items.values()
            if each.uid not in journal.own
        )
        policy = "Orphan" if has_older_dependents else "Background"
        has_controllers = removal.has_controller_manager(now)
        # Only lists that began after a namespace's deletion show all that it has.
        terminating = [each for each in own if each.is_terminating and each.uid in self._deleted_at]
        for each in own:
            if each.uid not in self._seen and _identify(each) in self._deleted_paths:
                self._replacements.add(each.uid)
            self._seen.add(each.uid)
            if each.is_terminating:
                self._deleted_at.setdefault(each.uid, self._clock.monotonic())

        async def delete(item: Item) -> None:
            if item.spec.get("persistentVolumeReclaimPolicy") == "Delete" and item.uid not in journal.created:
                return  # its provisioner deletes it together with the disk
            options: Tree = {"preconditions": {"uid": item.uid}, "propagationPolicy": policy}
            if item.resource == "pods":
                is_stuck = self._measure_wait(item) >= removal.FINALIZER_SECONDS  # its node may be down
                options["gracePeriodSeconds"] = 0 if is_stuck else 1
            elif item.is_terminating:
                return
            self._deleted_paths.add(_identify(item))
            await self._upstream.request("DELETE", item.path, options)
            self._deleted_at.setdefault(item.uid, self._clock.monotonic())

        async def force(item: Item) -> None:
            if (
                not await self._remove_finalizers(item, has_controllers=has_controllers)
                and item.resource == "namespaces"
            ):
                await self._finalize_namespace(item, now)

        await self._for_each(force, terminating)
        await self._for_each(delete, removal.choose_deletions(own, self._replacements))

    def _measure_wait(self, item: Item) -> float:
        now = self._clock.monotonic()
        return now - self._deleted_at.get(item.uid, now)

    async def _remove_finalizers(self, item: Item, *, has_controllers: bool) -> bool:
        """Returns whether it has changed the object."""
        is_watched = self._recorder.watches[item.resource] > 0
        expired = {}
        for name in item.finalizers:
            seconds = removal.find_finalizer_timeout(
                name, item, self.journal, is_watched=is_watched, has_controllers=has_controllers
            )
            if self._measure_wait(item) >= seconds:
                expired[name] = seconds
        if not expired:
            return False
        kept = [name for name in item.finalizers if name not in expired]
        await self._patch(item, {"metadata": {"finalizers": kept}}, is_pinned=True)
        self.notes += [
            f"{item} still had the finalizer {name} after {seconds:g} s, which was removed"
            for name, seconds in expired.items()
            if seconds > removal.ABANDONED_SECONDS
        ]
        return True

    async def _finalize_namespace(self, item: Item, now: Inventory) -> None:
        seconds = removal.plan_forced_finalization(item, self._measure_wait(item), now, self.journal.before)
        if seconds is None:
            return
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": item.metadata, "spec": {}}
        try:
            await self._upstream.request("PUT", f"{item.path}/finalize", namespace)
        finally:
            self._names_free_at = max(self._names_free_at, self._clock.monotonic() + seconds)

    async def _patch(
        self, item: Item, patch: Tree, subresource: str = "", *, is_pinned: bool = False
    ) -> Item:
        """With ``is_pinned``, the patch conflicts if the object has changed since it was read."""
        metadata = patch.get("metadata", {}) | {"uid": item.uid}
        if is_pinned:
            metadata["resourceVersion"] = item.version
        stored = await self._upstream.request(
            "PATCH", item.path + subresource, patch | {"metadata": metadata}
        )
        return Item(item.endpoint, stored or item.tree)

    def _describe_remains(self, outage: str) -> list[str]:
        if self.is_done:
            return []
        journal = self.journal
        left = {each.uid: each for each in self._left}
        if outage:
            left |= {uid: journal.own[uid] for uid in sorted(journal.created - self._deleted_at.keys())}
        remains = [(each, "is not deleted") for each in left.values() if each.resource != "events"]
        remains += [(each.original, "is not restored") for each in journal.changes.values()]
        remains += [(each.sent, "may have been created") for each in journal.creations]
        lines = []
        for item, what in remains:
            why = outage or self._errors.get(item.uid, "")
            if not outage and item.is_terminating and item.finalizers:
                why = f"it waits for the finalizer {', '.join(item.finalizers)}. If no operator will remove that, do it by hand"
            lines.append(f"{item} {what}: {why}" if why else f"{item} {what}")
        if not (lines or outage):
            return [
                "the cleanup has not ended, because a client or the namespace controller is still writing"
            ]
        return lines or [f"the cluster could not be checked: {outage}"]


def _identify(item: Item) -> str:
    """A replacement has the same name, or the same prefix."""
    return item.endpoint.build_path(item.namespace, item.metadata.get("generateName") or item.name)
