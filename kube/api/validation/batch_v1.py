"""Maps each batch/v1 type to its validation rules."""

from collections.abc import Mapping
from typing import Final

from kube.api.types.batch_v1 import CronJob, Job
from kube.api.validation import cron_job, job
from kube.api.validation.job_status import validate_job_status_update
from kube.api.validation.rules import KindValidators, validate_metadata_only

RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        CronJob: KindValidators(
            cron_job.validate_cron_job,
            cron_job.validate_cron_job_update,
            {"status": validate_metadata_only},
        ),
        Job: KindValidators(
            job.validate_job, job.validate_job_update, {"status": validate_job_status_update}
        ),
    }
)
