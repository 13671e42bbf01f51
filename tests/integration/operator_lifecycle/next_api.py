"""The ``cronjob_api`` of the example's next release. Its new version is stored, and has a tighter bound."""

from typing import Annotated

import previous_api as previous
from msgspec import Meta, field
from msgspec.structs import asdict
from previous_api import CronJobStatus

from kube import CustomResource, Webhook


class Spec(previous.CronJobSpec):
    successful_jobs_history_limit: Annotated[int, Meta(ge=0, le=10)] = field(default=3, name="keep")


class CronJob(CustomResource, group="batch.example.com", version="v3"):
    spec: Spec
    status: CronJobStatus = CronJobStatus()


def from_v1(cron: previous.CronJob) -> CronJob:
    return CronJob(metadata=cron.metadata, spec=Spec(**asdict(cron.spec)), status=cron.status)


def to_v1(cron: CronJob) -> previous.CronJob:
    spec = previous.CronJobSpec(**asdict(cron.spec))
    return previous.CronJob(metadata=cron.metadata, spec=spec, status=cron.status)


def from_v2(cron: previous.CronJobV2) -> CronJob:
    return from_v1(previous.from_v2(cron))


def to_v2(cron: CronJob) -> previous.CronJobV2:
    return previous.to_v2(to_v1(cron))


webhook = Webhook(
    CronJob, default=previous.default, validate=previous.validate, convert=[from_v1, to_v1, from_v2, to_v2]
)
