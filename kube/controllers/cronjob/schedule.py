"""Computes the times at which a CronJob is due. Modelled on pkg/controller/cronjob/utils.go."""

from datetime import UTC, datetime, timedelta
from typing import Final

from msgspec import Struct

from kube.api.helpers.cron import CronError, Schedule, load_time_zone, parse_cron_schedule
from kube.api.types.batch_v1 import CronJob
from kube.apimachinery.time import Time, to_seconds

MAX_MISSED_STARTS: Final = 100
"""A CronJob that has missed more start times than this gets a warning event."""
NEXT_SCHEDULE_DELTA: Final = 0.1
"""The controller wakes up this many seconds after a scheduled time, to be sure that the clock has reached it."""
INTERVAL_TOO_SHORT_MESSAGE: Final = "time difference between two schedules is less than 1 second"


class MostRecentSchedule(Struct, frozen=True):
    """The times at which a CronJob was due between ``earliest`` and now."""

    earliest: datetime
    time: datetime | None = None
    """The latest due time, if any."""
    missed: int = 0
    """The estimated number of due times."""


_MIN_DATETIME: Final = datetime(2, 1, 1, tzinfo=UTC)
_MAX_DATETIME: Final = datetime(9990, 1, 1, tzinfo=UTC)
"""The latest time that is used in calculations. Later times are clamped to it, because datetime ends with the
year 9999.
"""


def to_datetime(time: Time | float) -> datetime:
    found = datetime.fromtimestamp(to_seconds(time) if isinstance(time, str) else time, UTC)
    return min(max(found, _MIN_DATETIME), _MAX_DATETIME)


def has_inline_time_zone(cron_job: CronJob) -> bool:
    """Returns whether the schedule string names a time zone, which works but is officially unsupported."""
    return "TZ" in cron_job.spec.schedule


def parse_schedule(cron_job: CronJob) -> Schedule:
    """Parses the CronJob's schedule in its time zone. Raises CronError."""
    spec = cron_job.spec
    zone = UTC if spec.time_zone is None or has_inline_time_zone(cron_job) else load_time_zone(spec.time_zone)
    return parse_cron_schedule(spec.schedule, zone)


def most_recent_schedule_time(
    cron_job: CronJob, schedule: Schedule, now: datetime, *, with_deadline: bool
) -> MostRecentSchedule:
    """Finds the most recent start time after the CronJob's lastScheduleTime. With ``with_deadline``, times
    more than startingDeadlineSeconds ago are ignored.

    Raises CronError for a schedule that never fires.
    """
    metadata, spec = cron_job.metadata, cron_job.spec
    earliest = to_datetime(
        cron_job.status.last_schedule_time or metadata.creation_timestamp or now.timestamp()
    )
    if with_deadline and spec.starting_deadline_seconds is not None:
        earliest = max(earliest, now - timedelta(seconds=min(spec.starting_deadline_seconds, 10**9)))
    first = schedule.next(earliest)
    second = None if first is None else schedule.next(first)
    if first is None or second is None:
        raise CronError(INTERVAL_TOO_SHORT_MESSAGE)
    if now < first:
        return MostRecentSchedule(earliest)
    if now < second:
        return MostRecentSchedule(earliest, first, 1)
    interval = round((second - first).total_seconds())
    if interval < 1:
        raise CronError(INTERVAL_TOO_SHORT_MESSAGE)
    missed = int((now - first).total_seconds()) // interval + 1
    latest: datetime | None = None
    found = schedule.next(first + timedelta(seconds=(missed - 2) * interval))
    while found is not None and found <= now:
        latest, found = found, schedule.next(found)
    return MostRecentSchedule(earliest, latest, missed)


def seconds_until_next_run(cron_job: CronJob, schedule: Schedule, now: datetime) -> float | None:
    """Returns the seconds until the next scheduled time, or None if the schedule never matches again."""
    try:
        recent = most_recent_schedule_time(cron_job, schedule, now, with_deadline=False)
        after = recent.time or (now if recent.missed else recent.earliest)
    except CronError:
        after = now
    following = schedule.next(after)
    return None if following is None else (following - now).total_seconds() + NEXT_SCHEDULE_DELTA
