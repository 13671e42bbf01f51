"""A mutable copy of a CronJob's status, used during one reconcile."""

from collections.abc import Iterable
from datetime import datetime
from typing import Final, Self

from msgspec import Struct

from kube.api.types.batch_v1 import CronJobStatus, Job
from kube.api.types.core_v1 import ObjectReference
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.client.events import build_object_reference
from kube.controllers.job.conditions import is_finished

SCHEDULED_AT: Final = "batch.kubernetes.io/cronjob-scheduled-timestamp"
"""The annotation that holds a Job's scheduled time."""


class MutableCronJobStatus(Struct):
    """A mutable CronJob status. ``active`` maps the UID of each running Job to its reference."""

    active: dict[str, ObjectReference]
    last_schedule: Time | None
    last_success: Time | None

    @classmethod
    def from_status(cls, status: CronJobStatus) -> Self:
        active = {reference.uid: reference for reference in status.active}
        return cls(active, status.last_schedule_time, status.last_successful_time)

    def to_status(self) -> CronJobStatus:
        return CronJobStatus(
            active=tuple(self.active.values()),
            last_schedule_time=self.last_schedule,
            last_successful_time=self.last_success,
        )

    def restore_status_from_existing_jobs(self, jobs: Iterable[Job], now: datetime) -> None:
        """Restores the last schedule time and the active list from the existing Jobs."""
        known = self.last_schedule or ""
        for job in jobs:
            started = _get_scheduled_time(job, now)
            # A failed status update can leave a Job unrecorded. Record that Job, or it would start twice.
            if started is not None and started > known:
                self.last_schedule = max(self.last_schedule or started, started)
                if not is_finished(job):
                    self.active.setdefault(job.metadata.uid, build_object_reference(job))


def _get_scheduled_time(job: Job, now: datetime) -> Time | None:
    """Returns the time for which the CronJob scheduled this Job. Returns None if a user created the Job, or
    if that time is in the future because the clock was set back.
    """
    try:
        due = datetime.fromisoformat(job.metadata.annotations.get(SCHEDULED_AT, ""))
    except ValueError:
        return None
    return time_from_unix_seconds(due.timestamp()) if due.tzinfo is not None and due <= now else None
