"""The two versions of a CronJob, and its webhooks."""

from datetime import UTC, datetime
from typing import Annotated, Literal

from cron import Schedule
from msgspec import Meta
from msgspec.structs import asdict, replace

from kube import CustomResource, Model, PrinterColumn, Webhook
from kube.apimachinery.meta.v1 import Condition

MAX_NAME_LENGTH = 52  # a Job's name has at most 63 characters, and ends with its time
CronField = Annotated[str, Meta(pattern="^[-0-9*/,]+$")]


class CommonSpec(Model):
    image: str
    command: tuple[str, ...] = ()
    secret_name: str | None = None
    """A Secret with the environment variables of the Jobs."""
    suspend: bool = False
    concurrency_policy: Literal["Allow", "Forbid", "Replace"] = "Allow"
    starting_deadline_seconds: Annotated[int, Meta(ge=1, le=86400)] = 3600
    successful_jobs_history_limit: Annotated[int, Meta(ge=0)] = 3
    failed_jobs_history_limit: Annotated[int, Meta(ge=0)] | None = None
    """By default, the same as for successful Jobs."""


class CronJobSpec(CommonSpec):
    schedule: str


class CronJobStatus(Model):
    active: tuple[str, ...] = ()
    last_schedule_time: datetime | None = None
    variables: tuple[str, ...] = ()
    """The keys of the Secret."""
    conditions: tuple[Condition, ...] = ()


class CronJob(
    CustomResource, group="batch.example.com", columns=[PrinterColumn("Schedule", ".spec.schedule")]
):
    """Runs a Job on a schedule."""

    spec: CronJobSpec
    status: CronJobStatus = CronJobStatus()


class ScheduleFields(Model):
    minute: CronField = "*"
    hour: CronField = "*"
    day_of_month: CronField = "*"
    month: CronField = "*"
    day_of_week: CronField = "*"


class CronJobSpecV2(CommonSpec):
    schedule: ScheduleFields


class CronJobV2(CustomResource, group="batch.example.com", version="v2", kind="CronJob"):
    """Runs a Job on a schedule, whose fields have names."""

    spec: CronJobSpecV2
    status: CronJobStatus = CronJobStatus()


def default(cron: CronJob) -> CronJob:
    spec = cron.spec
    if spec.failed_jobs_history_limit is None:
        spec = replace(spec, failed_jobs_history_limit=spec.successful_jobs_history_limit)
    return replace(cron, spec=spec)


def validate(cron: CronJob, old: CronJob | None) -> None:
    # Check only what is new, or an invalid older object could never lose its finalizer.
    if old is None and len(cron.metadata.name) > MAX_NAME_LENGTH:
        raise ValueError(f"the name has more than {MAX_NAME_LENGTH} characters")
    if old is None or old.spec.schedule != cron.spec.schedule:
        Schedule(cron.spec.schedule).find_next(datetime(2000, 1, 1, tzinfo=UTC))


def to_v2(cron: CronJob) -> CronJobV2:
    fields = dict(zip(ScheduleFields.__struct_fields__, cron.spec.schedule.split(), strict=False))
    spec = CronJobSpecV2(**asdict(cron.spec) | {"schedule": ScheduleFields(**fields)})
    return CronJobV2(metadata=cron.metadata, spec=spec, status=cron.status)


def from_v2(cron: CronJobV2) -> CronJob:
    schedule = " ".join(asdict(cron.spec.schedule).values())
    spec = CronJobSpec(**asdict(cron.spec) | {"schedule": schedule})
    return CronJob(metadata=cron.metadata, spec=spec, status=cron.status)


webhook = Webhook(CronJob, default=default, validate=validate, convert=[to_v2, from_v2])
