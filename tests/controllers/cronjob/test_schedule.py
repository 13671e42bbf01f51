"""When a cron job is due."""

import pytest
from objects import meta

from kube.api.helpers.cron import CronError
from kube.api.types.batch_v1 import CronJob, CronJobSpec, CronJobStatus
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.controllers.cronjob.schedule import (
    most_recent_schedule_time,
    parse_schedule,
    seconds_until_next_run,
    to_datetime,
)

START = to_seconds("2024-03-10T12:00:30Z")


def cron_job(schedule="* * * * *", last=None, **spec):
    return CronJob(
        metadata=meta(creation_timestamp=time_from_unix_seconds(START)),
        spec=CronJobSpec(schedule=schedule, **spec),
        status=CronJobStatus(last_schedule_time=last),
    )


DUE = {
    "not before the first time": (cron_job(), 20, None, 0),
    "at the first time": (cron_job(), 30, "12:01", 1),
    "once after a pause": (cron_job(), 390, "12:07", 7),
    "not twice": (cron_job(last="2024-03-10T12:07:00Z"), 400, None, 0),
    "not what is too old": (cron_job(starting_deadline_seconds=10), 55, None, 0),
    "many missed times": (cron_job(), 86_400, "12:00", 1440),
    "hourly": (cron_job("0 * * * *"), 7200, "14:00", 2),
}


@pytest.mark.parametrize(("held", "later", "at", "missed"), DUE.values(), ids=DUE)
def test_the_most_recent_schedule_time_is_used(held, later, at, missed):
    found = most_recent_schedule_time(
        held, parse_schedule(held), to_datetime(START + later), with_deadline=True
    )
    assert (found.time and f"{found.time:%H:%M}", found.missed) == (at, missed)


def test_the_next_time_follows_the_zone():
    """The clocks of New York had just gone forward to 8:00:30."""
    held = cron_job("0 9 * * *", time_zone="America/New_York")
    assert seconds_until_next_run(held, parse_schedule(held), to_datetime(START)) == pytest.approx(
        3600 - 30 + 0.1
    )
    named = cron_job("TZ=Europe/Berlin 0 14 * * *", time_zone="America/New_York")
    assert seconds_until_next_run(named, parse_schedule(named), to_datetime(START)) == pytest.approx(
        3600 - 30 + 0.1
    )


def test_an_impossible_date_is_an_error():
    held = cron_job("0 0 30 2 *")
    with pytest.raises(CronError, match="less than 1 second"):
        most_recent_schedule_time(held, parse_schedule(held), to_datetime(START), with_deadline=True)
    assert seconds_until_next_run(held, parse_schedule(held), to_datetime(START)) is None
