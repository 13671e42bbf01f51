"""Opens a journal for each test, and keeps it until all that it records is undone."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from kube.apiserver.aggregator.api_services import AUTOMANAGED
from kube.base.clock import Clock
from kube.existing import cleanup
from kube.existing.cleanup import Cleanup
from kube.existing.inventory import take_inventory
from kube.existing.journal import Journal
from kube.existing.objects import Inventory, Item
from kube.existing.recorder import Recorder
from kube.existing.upstream import FIELD_MANAGER, Upstream

_LAST_ATTEMPT_SECONDS: Final = 10.0
_BY_PRODUCTS: Final = ("events", "ipaddresses.networking.k8s.io")


class CleanupReport(NamedTuple):
    failures: list[str]
    """What is not undone. Each sentence names its object."""
    notes: list[str]


class ClusterGuard:
    def __init__(self, upstream: Upstream, recorder: Recorder, clock: Clock) -> None:
        self._upstream = upstream
        self._recorder = recorder
        self._clock = clock
        self._unfinished: list[Cleanup] = []
        self._late_failures: list[str] = []
        self._noted: set[str] = set()

    async def begin(self, labels: Mapping[str, str]) -> None:
        """Calls can be nested, for a session and its tests. See ``Journal.labels``. Raises ApiError."""
        await self._resume_cleanups(0.0, cleanup.OUTAGE_SECONDS)
        now = await take_inventory(self._upstream)
        for journal in self._recorder.journals:
            journal.select_own(now)  # a test may delete the pods of a session's Deployment
        journal = Journal(now, labels, managers={FIELD_MANAGER})
        if self._recorder.journals:
            journal.share_clients(self._recorder.journals[-1])
        self._recorder.journals.append(journal)

    async def end(self, *, notes_strangers: bool = True) -> CleanupReport:
        """Cleans up after the last ``begin``. What is left is tried again by the next one, and by ``finish``."""
        journals = self._recorder.journals
        oldest = journals[0].before
        work = Cleanup(self._upstream, journals[-1], self._recorder, self._clock)
        failures = await work.run(cleanup.TIMEOUT_SECONDS, cleanup.OUTAGE_SECONDS)
        journals.pop()
        if not work.is_done:
            self._unfinished.append(work)
        if work.now is None or not notes_strangers:
            return CleanupReport(failures, work.notes)
        return CleanupReport(
            failures, work.notes + self._describe_differences(work.journal, oldest, work.now)
        )

    async def finish(self) -> list[str]:
        """Returns what stays in the cluster. It waits longer for an outage to end, because no other attempt follows."""
        await self._recorder.wait_for_writes()
        while self._recorder.journals:
            self._unfinished.append(
                Cleanup(self._upstream, self._recorder.journals[-1], self._recorder, self._clock)
            )
            self._recorder.journals.pop()
        failures = await self._resume_cleanups(_LAST_ATTEMPT_SECONDS, cleanup.TIMEOUT_SECONDS)
        return self._late_failures + failures

    async def _resume_cleanups(self, seconds: float, outage_seconds: float) -> list[str]:
        failures = []
        for work in tuple(self._unfinished):
            # Another three minutes for a stuck finalizer would hold up each later test.
            found = await work.run(cleanup.TIMEOUT_SECONDS if work.now is None else seconds, outage_seconds)
            if work.is_done:
                self._unfinished.remove(work)
                self._late_failures += found
            else:
                failures += found
            if work.now is None:
                outage_seconds = 0.0  # one attempt each is enough to see that it lasts
        return failures

    def _describe_differences(self, journal: Journal, oldest: Inventory, now: Inventory) -> list[str]:
        differences = [
            (each, "appeared, and was kept because nothing ties it to the test")
            for each in now.items.values()
            if each.uid not in journal.own and not journal.before.may_contain(each)
        ]
        differences += [
            (each, "was deleted, but not through the test's kubeconfig")
            for each in oldest.items.values()
            if not now.may_contain(each)
        ]
        notes = []
        for item, what in differences:
            if not _is_by_product(item) and item.uid not in self._noted:
                self._noted.add(item.uid)
                notes.append(f"{item} {what}")
        return notes


def _is_by_product(item: Item) -> bool:
    """The API server adds and removes a CRD's APIService, a moment after the CRD."""
    return bool(item.owners) or item.resource in _BY_PRODUCTS or AUTOMANAGED in item.labels
