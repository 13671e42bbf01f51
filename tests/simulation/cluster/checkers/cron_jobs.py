"""Checks every job that a cron job starts: there is only one for each time of the schedule, even after it is deleted."""

from typing import Any

from kube.api.types.batch_v1 import Job
from kube.apimachinery.meta.accessor import controller_of
from kube.client.keys import meta_namespace_key
from tests.simulation.store.checkers.violation import ViolationError


class CronJobChecker:
    def __init__(self) -> None:
        self._started: set[tuple[str, str]] = set()
        """The cron job's uid and the name of each job, which contains its time."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        if not isinstance(new, Job) or old is not None:
            return
        owner = controller_of(new.metadata)
        if owner is None:
            return
        self.checked += 1
        job = owner.uid, new.metadata.name
        if job in self._started:
            raise ViolationError(
                "a cron job starts one job at each time",
                f"{meta_namespace_key(new)} was started again at revision {revision}",
            )
        self._started.add(job)
