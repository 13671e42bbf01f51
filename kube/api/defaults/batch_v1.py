"""Defaults of Jobs and CronJobs.

A CronJob's job template only gets the defaults of its pod template and pod failure policy; the rest are
applied when a Job is created. Source of the semantics: pkg/apis/batch/v1/defaults.go; KEP-3329 (pod failure
policy), KEP-3850 (backoff per index), KEP-3939 (pod replacement policy).
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.defaults.pod import default_pod_template_spec
from kube.api.types.batch_v1 import CronJob, Job, JobSpec

BACKOFF_LIMIT: Final = 6
UNLIMITED_BACKOFF_LIMIT: Final = 2**31 - 1
"""The default backoffLimit of a Job that sets backoffLimitPerIndex."""

_FAILURE_POLICY: Final = make_field_defaulter(
    rules=make_field_defaulter(on_pod_conditions=make_field_defaulter(status="True"))
)
_NESTED_FIELD_DEFAULTERS: Final = frozendict(
    {
        "template": default_pod_template_spec,
        "pod_failure_policy": _FAILURE_POLICY,
    }
)
_SPEC: Final = make_field_defaulter(
    **_NESTED_FIELD_DEFAULTERS,
    parallelism=1,
    completion_mode="NonIndexed",
    suspend=False,
    manual_selector=False,
)


def default_job(job: Job) -> Job:
    labels = job.spec.template.metadata.labels
    if labels and not job.metadata.labels:
        job = replace(job, metadata=replace(job.metadata, labels=labels))
    spec = _default_job_spec(job.spec)
    return job if spec is job.spec else replace(job, spec=spec)


def _default_job_spec(spec: JobSpec) -> Any:
    """Applies a Job spec's defaults, including those that depend on other fields."""
    changes: dict[str, Any] = {}
    if spec.parallelism is None and spec.completions is None:
        changes["completions"] = 1
    if spec.backoff_limit is None:
        changes["backoff_limit"] = (
            BACKOFF_LIMIT if spec.backoff_limit_per_index is None else UNLIMITED_BACKOFF_LIMIT
        )
    if spec.pod_replacement_policy is None:
        changes["pod_replacement_policy"] = (
            "TerminatingOrFailed" if spec.pod_failure_policy is None else "Failed"
        )
    return _SPEC(replace(spec, **changes) if changes else spec)


DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        CronJob: make_field_defaulter(
            spec=make_field_defaulter(
                concurrency_policy="Allow",
                suspend=False,
                successful_jobs_history_limit=3,
                failed_jobs_history_limit=1,
                job_template=make_field_defaulter(spec=make_field_defaulter(**_NESTED_FIELD_DEFAULTERS)),
            )
        ),
        Job: default_job,
    }
)
