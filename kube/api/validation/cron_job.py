"""Validates CronJobs.

Source of the semantics: pkg/apis/batch/validation; KEP-3140 (time zones); the IANA's page on names of time zones.
"""

import re
from typing import Final

from kube.api.helpers import cron
from kube.api.types.batch_v1 import CronJob, CronJobSpec, JobTemplateSpec
from kube.api.types.core_v1 import PodTemplateSpec
from kube.api.validation.job import validate_job_spec
from kube.api.validation.scheduling_v1beta1 import validate_job_scheduling_update
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

NAME_MAX: Final = 52
"""The maximum length of a CronJob's name. It leaves room for the 11-character suffix of Job names: ``-`` and
the scheduled time in minutes.
"""
_TIME_ZONE_SEGMENT_RE: Final = re.compile(r"[A-Za-z.\-_0-9+]{1,14}")
_CONCURRENCY: Final = ("Allow", "Forbid", "Replace")


def validate_cron_job(cron_job: CronJob, field: Field) -> None:
    validate_object_meta(cron_job.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(cron_job.spec, None, field.child("spec"))
    if names.exceeds_utf8_byte_limit(cron_job.metadata.name, NAME_MAX):
        at, detail = field.child("metadata", "name"), f"must be no more than {NAME_MAX} characters"
        at.report_invalid(cron_job.metadata.name, detail)


def validate_cron_job_update(new: CronJob, old: CronJob, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, old.spec, field.child("spec"))
    at = field.child("spec", "jobTemplate", "spec", "scheduling")
    validate_job_scheduling_update(
        new.spec.job_template.spec, old.spec.job_template.spec, at, is_template=True
    )


def _validate_spec(spec: CronJobSpec, old: CronJobSpec | None, field: Field) -> None:
    at = field.child("schedule")
    if spec.schedule:
        _validate_schedule(spec, old is not None and "TZ" in old.schedule, at)
    else:
        at.required()
    field.check_non_negative_attributes(spec, "starting_deadline_seconds")
    if spec.time_zone is not None and (old is None or old.time_zone != spec.time_zone):
        _validate_time_zone(spec.time_zone, field.child("timeZone"))
    field.child("concurrencyPolicy").require_one_of(spec.concurrency_policy, _CONCURRENCY)
    accepted = None if old is None else old.job_template.spec.template
    _validate_job_template(spec.job_template, accepted, field.child("jobTemplate", "spec"))
    field.check_non_negative_attributes(spec, "successful_jobs_history_limit", "failed_jobs_history_limit")


def _validate_schedule(spec: CronJobSpec, zone_allowed: bool, field: Field) -> None:
    """Validates the cron schedule. ``zone_allowed`` permits a ``TZ`` or ``CRON_TZ`` prefix, and is true if
    the stored CronJob already has one.
    """
    try:
        cron.parse_cron_schedule(spec.schedule)
    except cron.CronError as error:
        field.report_invalid(spec.schedule, str(error))
    if "TZ" not in spec.schedule:
        return
    if not zone_allowed:
        field.report_invalid(
            spec.schedule, "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"
        )
    elif spec.time_zone is not None:
        field.report_invalid(spec.schedule, "cannot use both timeZone field and TZ or CRON_TZ in schedule")


def _validate_time_zone(name: str, field: Field) -> None:
    if not name:
        field.report_invalid(name, "timeZone must be nil or non-empty string")
        return
    for part in name.split("/"):
        if part in (".", "..") or part.startswith("-") or not _TIME_ZONE_SEGMENT_RE.fullmatch(part):
            field.report_invalid(name, f"unknown time zone {name}")
            return
    if name.lower() == "local":
        detail = "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"
        field.report_invalid(name, detail)
    if name == "Local":
        return
    try:
        cron.load_time_zone(name)
    except cron.CronError as error:
        field.report_invalid(name, str(error))


def _validate_job_template(template: JobTemplateSpec, accepted: PodTemplateSpec | None, field: Field) -> None:
    validate_job_spec(template.spec, accepted, field)
    if template.spec.selector is not None:
        field.child("selector").report_invalid(template.spec.selector, "`selector` will be auto-generated")
    if template.spec.manual_selector:
        field.child("manualSelector").add_not_supported_error(True, ("nil", "false"))
