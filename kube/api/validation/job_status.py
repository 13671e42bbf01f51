"""Validates a Job's status: counters, indexes and conditions.

Most checks run only if the update changes the fields involved, so an unchanged status is always accepted.

Source of the semantics: pkg/apis/batch/validation, pkg/registry/batch/job/strategy.go
(getStatusValidationOptions).
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.api.types.batch_v1 import Job, JobStatus, UncountedTerminatedPods
from kube.api.validation.job_indexes import MalformedIndexListError, count_indexes, find_overlapping_index
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta_update
from kube.apimachinery.field import OMITTED
from kube.apimachinery.meta.accessor import has_condition

_INDEXED: Final = "Indexed"
_FAILED, _COMPLETE, _FAILURE_TARGET, _CRITERIA_MET = (
    "Failed",
    "Complete",
    "FailureTarget",
    "SuccessCriteriaMet",
)


def is_condition_true(status: JobStatus, kind: str) -> bool:
    return has_condition(status.conditions, kind)


def is_finished(status: JobStatus) -> bool:
    return is_condition_true(status, _COMPLETE) or is_condition_true(status, _FAILED)


_TRACKED_FIELDS: Final[Mapping[str, Callable[[JobStatus], Any]]] = frozendict(
    {
        "finished": is_finished,
        "complete": lambda status: is_condition_true(status, _COMPLETE),
        "failed": lambda status: is_condition_true(status, _FAILED),
        "failure target": lambda status: is_condition_true(status, _FAILURE_TARGET),
        "criteria met": lambda status: is_condition_true(status, _CRITERIA_MET),
        "completed indexes": lambda status: status.completed_indexes,
        "failed indexes": lambda status: status.failed_indexes,
        "active": lambda status: status.active,
        "ready": lambda status: status.ready,
        "terminating": lambda status: status.terminating,
        "start": lambda status: status.start_time,
        "completion": lambda status: status.completion_time,
        "uncounted": lambda status: status.uncounted_terminated_pods,
    }
)


def validate_job_status_update(new: Job, old: Job, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    status = new.status
    changed = {name for name, read in _TRACKED_FIELDS.items() if read(status) != read(old.status)}
    field.child("status").check_non_negative_attributes(
        status, "active", "succeeded", "failed", "ready", "terminating"
    )
    if status.uncounted_terminated_pods is not None:
        at = field.child("status", "uncountedTerminatedPods")
        _validate_uncounted_pods(status.uncounted_terminated_pods, at)
    _validate_completion_conditions(new, changed, field.child("status"))
    _validate_finished_job(new, changed, field.child("status"))
    _validate_indexes(new, changed, field.child("status"))
    if changed & {"finished", "terminating"} and status.terminating and is_finished(status):
        detail = "terminating>0 is invalid for finished job"
        field.child("status", "terminating").report_invalid(status.terminating, detail)
    if changed & {"ready", "active"} and status.ready is not None and status.ready > status.active:
        field.child("status", "ready").report_invalid(status.ready, "cannot set more ready pods than active")
    _validate_success_criteria(new, field.child("status", "conditions"))
    _validate_job_status_transition(new, old, field.child("status"))


def _validate_uncounted_pods(pods: UncountedTerminatedPods, field: Field) -> None:
    seen: set[str] = set()
    for uids_field, uids in field.iter_attribute_paths_and_values(pods, "succeeded", "failed"):
        for at, uid in uids_field.iter_items(uids):
            if not uid:
                at.report_invalid(uid, "must not be empty")
            elif uid in seen:
                at.duplicate(uid)
            seen.add(uid)


def _report_invalid(detail: str, field: Field) -> None:
    field.report_invalid(OMITTED, detail)


def _validate_completion_conditions(job: Job, changed: set[str], field: Field) -> None:
    status = job.status
    complete, failed = is_condition_true(status, _COMPLETE), is_condition_true(status, _FAILED)
    at = field.child("conditions")
    if changed & {"complete", "failed"} and complete and failed:
        _report_invalid("cannot set Complete=True and Failed=true conditions", at)
    if changed & {"complete", "failure target"} and complete and is_condition_true(status, _FAILURE_TARGET):
        _report_invalid("cannot set Complete=True and FailureTarget=true conditions", at)
    end, start = status.completion_time, status.start_time
    if changed & {"complete", "completion"}:
        if end is not None and not complete:
            detail = "cannot set completionTime when there is no Complete=True condition"
            field.child("completionTime").report_invalid(end, detail)
        if end is None and complete:
            field.child("completionTime").required("completionTime is required for Complete jobs")
    # Timestamps have a fixed format, so they can be compared as strings.
    if changed & {"start", "completion"} and start is not None and end is not None and end < start:
        field.child("completionTime").report_invalid(end, "must be equal to or after `startTime`")
    if changed & {"failed", "failed indexes"} and failed and not is_condition_true(status, _FAILURE_TARGET):
        _report_invalid("cannot set Failed=True condition without the FailureTarget=true condition", at)
    if changed & {"complete", "criteria met"} and complete and not is_condition_true(status, _CRITERIA_MET):
        _report_invalid(
            "cannot set Complete=True condition without the SuccessCriteriaMet=true condition", at
        )


def _validate_finished_job(job: Job, changed: set[str], field: Field) -> None:
    status = job.status
    if not is_finished(status):
        return
    if changed & {"finished", "active"} and status.active > 0:
        field.child("active").report_invalid(status.active, "active>0 is invalid for finished job")
    nothing_to_do = job.spec.suspend is True and job.spec.completions == 0
    if changed & {"finished", "start"} and status.start_time is None and not nothing_to_do:
        field.child("startTime").required("startTime is required for finished job")
    pods = status.uncounted_terminated_pods
    if changed & {"finished", "uncounted"} and pods is not None and (pods.failed or pods.succeeded):
        field.child("uncountedTerminatedPods").report_invalid(pods, "must be empty for finished job")


def _validate_indexes(job: Job, changed: set[str], field: Field) -> None:
    spec, status = job.spec, job.status
    completed, failed = status.completed_indexes, status.failed_indexes
    at_completed, at_failed = field.child("completedIndexes"), field.child("failedIndexes")
    if "completed indexes" in changed and spec.completions is not None:
        _validate_index_format(completed, "completedIndexes", spec.completions, at_completed)
    per_index = spec.backoff_limit_per_index is not None
    if "failed indexes" in changed and spec.completions is not None and per_index and failed is not None:
        _validate_index_format(failed, "failedIndexes", spec.completions, at_failed)
    if "completed indexes" in changed and completed and spec.completion_mode != _INDEXED:
        detail = "cannot set non-empty completedIndexes when non-indexed completion mode"
        at_completed.report_invalid(completed, detail)
    if "failed indexes" in changed and failed is not None and not per_index:
        at_failed.report_invalid(
            failed, "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
        )
    if changed & {"failed indexes", "completed indexes"} and spec.completions is not None and failed:
        index = find_overlapping_index(completed, failed, spec.completions)
        if index is not None:
            at_failed.report_invalid(failed, f"failedIndexes and completedIndexes overlap at index: {index}")


def _validate_index_format(text: str, name: str, completions: int, field: Field) -> None:
    try:
        count_indexes(text, completions)
    except MalformedIndexListError as error:
        field.report_invalid(text, f"error parsing {name}: {error}")


def _validate_success_criteria(job: Job, field: Field) -> None:
    met = is_condition_true(job.status, _CRITERIA_MET)
    if met and is_condition_true(job.status, _FAILED):
        _report_invalid("cannot set SuccessCriteriaMet=True and Failed=true conditions", field)
    if met and is_condition_true(job.status, _FAILURE_TARGET):
        _report_invalid("cannot set SuccessCriteriaMet=True and FailureTarget=true conditions", field)
    if job.spec.success_policy is not None and not met and is_condition_true(job.status, _COMPLETE):
        _report_invalid(
            "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True", field
        )


def _validate_job_status_transition(new: Job, old: Job, field: Field) -> None:
    after, before = new.status, old.status
    for kind in (_FAILED, _COMPLETE, _FAILURE_TARGET):
        if is_condition_true(before, kind) and not is_condition_true(after, kind):
            _report_invalid(f"cannot disable the terminal {kind}=True condition", field.child("conditions"))
    if after.failed < before.failed:
        field.child("failed").report_invalid(after.failed, "cannot decrease the failed counter")
    scalable = new.spec.completion_mode == _INDEXED and new.spec.completions == new.spec.parallelism
    if after.succeeded < before.succeeded and not scalable:
        field.child("succeeded").report_invalid(after.succeeded, "cannot decrease the succeeded counter")
    ends = (before.completion_time, after.completion_time)
    if None not in ends and ends[0] != ends[1]:
        field.child("completionTime").report_invalid(ends[1], IMMUTABLE)
    started = before.start_time is not None and before.start_time != after.start_time
    if started and not new.spec.suspend:
        field.child("startTime").report_invalid(after.start_time, f"{IMMUTABLE} for unsuspended job once set")
    was_met, met = is_condition_true(before, _CRITERIA_MET), is_condition_true(after, _CRITERIA_MET)
    if was_met and not met:
        _report_invalid("cannot disable the SuccessCriteriaMet=True condition", field.child("conditions"))
    if is_condition_true(before, _COMPLETE) and not was_met and met:
        detail = "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"
        _report_invalid(detail, field.child("conditions"))
