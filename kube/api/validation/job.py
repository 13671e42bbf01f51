"""Validates Jobs: the spec, the generated selector, and which fields an update may change.

Source of the semantics: pkg/apis/batch/validation, pkg/registry/batch/job/strategy.go; KEP-2926 and KEP-5440 (what may
change while a job is suspended), KEP-3715 (elastic indexed jobs), KEP-3850, KEP-4368 (managedBy).
"""

from typing import Final

from msgspec.structs import replace

from kube.api.releases.features import EnabledFeatureGates
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import Affinity, Container, PodTemplateSpec
from kube.api.validation import job_policies, scheduling_v1beta1, workload
from kube.api.validation.domain_path import validate_domain_prefixed_path
from kube.api.validation.job_status import is_condition_true
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

MAX_PARALLELISM: Final = 100_000
MAX_FAILED_INDEXES: Final = 100_000
COMPLETIONS_SOFT_LIMIT: Final = 100_000
"""A Job that has more completions and uses backoffLimitPerIndex gets stricter limits."""
_LARGE_JOB_PARALLELISM_LIMIT: Final = 10_000
_MANAGED_BY_MAX: Final = 63
_MODES: Final = ("NonIndexed", job_policies.INDEXED)
_RESTART_POLICIES: Final = ("OnFailure", "Never")
_GENERATED_LABELS: Final = ("batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name")
_LEGACY_LABELS: Final = ("controller-uid", "job-name")
_REQUIRES_INDEXED_MESSAGE: Final = "requires indexed completion mode"


def validate_job(job: Job, field: Field, old: Job | None = None) -> None:
    """Validates a Job. On an update, ``old`` is the stored Job."""
    validate_object_meta(job.metadata, True, names.name_is_dns_subdomain, field)
    prefixed = old is None or all(label in old.spec.template.metadata.labels for label in _GENERATED_LABELS)
    _validate_generated_selector(job, prefixed, field)
    _validate_spec(job.spec, old, field.child("spec"))
    completions = job.spec.completions
    if job.spec.completion_mode == job_policies.INDEXED and completions:
        hostname = f"{job.metadata.name}-{completions - 1}"
        if names.check_dns1123_label(hostname):
            detail = f"will not able to create pod with invalid DNS label: {hostname}"
            field.child("metadata", "name").report_invalid(job.metadata.name, detail)


def _validate_generated_selector(job: Job, prefixed: bool, field: Field) -> None:
    selector = job.spec.selector
    if job.spec.manual_selector or selector is None:
        return
    uid, name = job.metadata.uid, job.metadata.name
    if not uid:
        field.child("metadata", "uid").required()
    labels = job.spec.template.metadata.labels
    at = field.child("spec", "template", "metadata", "labels")
    expected = dict(zip(_LEGACY_LABELS, (uid, name), strict=True))
    if prefixed:
        expected.update(zip(_GENERATED_LABELS, (uid, name), strict=True))
    for key, value in expected.items():
        if key not in labels:
            at.key(key).required(f"must be '{value}'")
        elif labels[key] != value:
            at.key(key).report_invalid(labels, f"must be '{value}'")
    selects = workload.try_parse_selector(selector)
    if selects is not None and not selects.matches(expected):
        field.child("spec", "selector").report_invalid(selector, "`selector` not auto-generated")


def _validate_spec(spec: JobSpec, old: Job | None, field: Field) -> None:
    validate_job_spec(spec, None if old is None else old.spec.template, field)
    if spec.selector is None:
        field.child("selector").required()
    else:
        validate_label_selector(spec.selector, field.child("selector"))
    selects = workload.try_parse_selector(spec.selector)
    if selects is not None:
        workload.validate_template_labels(spec.template, selects, field.child("template"))


def validate_job_spec(spec: JobSpec, accepted: PodTemplateSpec | None, field: Field) -> None:
    """Validates the spec of a Job or of a CronJob's job template, except for the selector."""
    field.check_non_negative_attributes(
        spec,
        "parallelism",
        "completions",
        "active_deadline_seconds",
        "backoff_limit",
        "ttl_seconds_after_finished",
        "backoff_limit_per_index",
        "max_failed_indexes",
    )
    if spec.max_failed_indexes is not None and spec.backoff_limit_per_index is None:
        field.child("backoffLimitPerIndex").required("when maxFailedIndexes is specified")
    if spec.managed_by is not None:
        _validate_managed_by(spec.managed_by, field.child("managedBy"))
    _validate_completion_mode(spec, field)
    if spec.pod_failure_policy is not None:
        job_policies.validate_pod_failure_policy(
            spec.pod_failure_policy, spec, field.child("podFailurePolicy")
        )
    if spec.success_policy is not None:
        at = field.child("successPolicy")
        if spec.completion_mode != job_policies.INDEXED:
            at.report_invalid(spec.success_policy, _REQUIRES_INDEXED_MESSAGE)
        elif spec.completions is not None:
            job_policies.validate_success_policy(spec.success_policy, spec.completions, at)
    job_policies.validate_pod_replacement_policy(spec, field.child("podReplacementPolicy"))
    if spec.scheduling is not None:
        scheduling_v1beta1.validate_job_scheduling(spec, field.child("scheduling"))
    workload.validate_template(spec.template, accepted, field.child("template"))
    _validate_restart_policy(spec, field.child("template", "spec", "restartPolicy"))


def _validate_managed_by(manager: str, field: Field) -> None:
    validate_domain_prefixed_path(manager, field)
    field.check_max_bytes(manager, _MANAGED_BY_MAX)


def _validate_completion_mode(spec: JobSpec, field: Field) -> None:
    mode = spec.completion_mode
    field.child("completionMode").check_enum(mode, _MODES)
    if mode == job_policies.INDEXED:
        _validate_indexed_job(spec, field)
    elif mode is None or mode == "NonIndexed":
        for at, limit in field.non_null_attributes_with_paths(
            spec, "backoff_limit_per_index", "max_failed_indexes"
        ):
            at.report_invalid(limit, _REQUIRES_INDEXED_MESSAGE)


def _validate_indexed_job(spec: JobSpec, field: Field) -> None:
    completions, parallelism, failed = spec.completions, spec.parallelism, spec.max_failed_indexes
    if completions is None:
        field.child("completions").required("when completion mode is Indexed")
    if parallelism is not None and parallelism > MAX_PARALLELISM:
        detail = f"must be less than or equal to {MAX_PARALLELISM} when completion mode is Indexed"
        field.child("parallelism").report_invalid(parallelism, detail)
    at = field.child("maxFailedIndexes")
    if completions is not None and failed is not None and failed > completions:
        at.report_invalid(failed, "must be less than or equal to completions")
    if failed is not None and failed > MAX_FAILED_INDEXES:
        at.report_invalid(failed, f"must be less than or equal to {MAX_FAILED_INDEXES}")
    if completions is None or completions <= COMPLETIONS_SOFT_LIMIT or spec.backoff_limit_per_index is None:
        return
    if failed is None:
        at.required(f"must be specified when completions is above {COMPLETIONS_SOFT_LIMIT}")
    for name, number in (("parallelism", parallelism), ("maxFailedIndexes", failed)):
        if number is not None and number > _LARGE_JOB_PARALLELISM_LIMIT:
            detail = (
                f"must be less than or equal to {_LARGE_JOB_PARALLELISM_LIMIT} when completions are above "
                f"{COMPLETIONS_SOFT_LIMIT} and used with backoff limit per index"
            )
            field.child(name).report_invalid(number, detail)


def _validate_restart_policy(spec: JobSpec, field: Field) -> None:
    policy = spec.template.spec.restart_policy
    if policy in ("", "Always"):
        field.required('valid values: "OnFailure", "Never"')
    elif policy not in _RESTART_POLICIES:
        field.add_not_supported_error(policy, _RESTART_POLICIES)
    elif spec.pod_failure_policy is not None and policy != "Never":
        field.report_invalid(policy, 'only "Never" is supported when podFailurePolicy is specified')


def validate_job_update(new: Job, old: Job, field: Field) -> None:
    validate_job(new, field, old)
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, old, field.child("spec"))
    _validate_completions(new.spec, old.spec, field.child("spec", "completions"))
    field.child("spec").check_immutable(new.spec, old.spec, "selector")
    if new.spec.template is not old.spec.template:
        allowed = _apply_suspended_job_changes(new.spec.template, old, field.features)
        if not semantic_equal(new.spec.template, allowed):
            field.child("spec", "template").check_immutable(new.spec.template, allowed)
    fixed = (
        "completion_mode",
        "pod_failure_policy",
        "backoff_limit_per_index",
        "managed_by",
        "success_policy",
    )
    field.child("spec").check_immutable(new.spec, old.spec, *fixed)
    if new.spec.scheduling != old.spec.scheduling:
        scheduling_v1beta1.validate_job_scheduling_update(
            new.spec, old.spec, field.child("spec", "scheduling")
        )


def _validate_completions(new: JobSpec, old: JobSpec, field: Field) -> None:
    """Validates a change of ``completions``. An indexed Job can be scaled by changing completions and
    parallelism together.
    """
    if new.completion_mode != job_policies.INDEXED:
        field.check_immutable(new.completions, old.completions)
    elif new.completions not in (None, old.completions, new.parallelism):
        field.report_invalid(new.completions, "can only be modified in tandem with spec.parallelism")


def _apply_suspended_job_changes(
    new: PodTemplateSpec, old: Job, features: EnabledFeatureGates
) -> PodTemplateSpec:
    """Returns the old pod template, updated with the changes that are allowed while the Job is suspended."""
    is_stopped = not old.status.active and (
        old.status.start_time is None or is_condition_true(old.status, "Suspended")
    )
    template = old.spec.template
    if not old.spec.suspend:
        return template
    if is_stopped and "MutablePodResourcesForSuspendedJobs" in features:
        resized = replace(
            template.spec,
            containers=_copy_container_resources(new.spec.containers, template.spec.containers),
            init_containers=_copy_container_resources(
                new.spec.init_containers, template.spec.init_containers
            ),
        )
        template = replace(template, spec=resized)
    if not (
        is_stopped
        if "MutableSchedulingDirectivesForSuspendedJobs" in features
        else old.status.start_time is None
    ):
        return template
    metadata = replace(template.metadata, annotations=new.metadata.annotations, labels=new.metadata.labels)
    spec = replace(
        template.spec,
        affinity=_old_affinity_with_new_node_affinity(new.spec.affinity, template.spec.affinity),
        node_selector=new.spec.node_selector,
        tolerations=new.spec.tolerations,
        scheduling_gates=new.spec.scheduling_gates,
    )
    return replace(template, metadata=metadata, spec=spec)


def _old_affinity_with_new_node_affinity(new: Affinity | None, old: Affinity | None) -> Affinity | None:
    if new is None:
        return None if old is None or old == Affinity(node_affinity=old.node_affinity) else old
    return replace(old or Affinity(), node_affinity=new.node_affinity)


def _copy_container_resources(
    new: tuple[Container, ...], old: tuple[Container, ...]
) -> tuple[Container, ...]:
    if len(new) != len(old):
        return old
    return tuple(replace(before, resources=after.resources) for after, before in zip(new, old, strict=True))
