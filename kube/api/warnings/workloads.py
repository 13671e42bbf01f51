"""Warnings for workloads: their pod templates, and names that end up in pod hostnames."""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.types import apps_v1
from kube.api.types.batch_v1 import CronJob, Job, JobSpec
from kube.api.types.core_v1 import PodTemplate, ReplicationController
from kube.api.validation_base.field import Field
from kube.api.warnings.common import warn_about_storage_size
from kube.api.warnings.kinds import Check, KindWarningChecks, build_warning_checks
from kube.api.warnings.pod_spec import warn_about_template
from kube.apimachinery import names

_MANY_COMPLETIONS: Final = 100_000
_HIGH_PARALLELISM: Final = 10_000


def _build_workload_warning_checks(check: Check, *, named: bool = False) -> KindWarningChecks:
    """Builds the ``KindWarningChecks`` of a workload kind. The ``check`` function runs on create and on
    updates that change the spec.

    Pass ``named=True`` if the pods are named after the workload. This adds a warning for a name that is not a
    DNS label.
    """

    def warn_on_create(obj: Any, field: Field) -> None:
        complaints = names.check_dns1123_label(obj.metadata.name) if named else ()
        if complaints:
            text = "this is used in Pod names and hostnames, which can result in surprising behavior"
            detail = f"{text}; a DNS label is recommended: [{' '.join(complaints)}]"
            field.child("metadata", "name").warn(detail)
        check(obj, field)

    def warn_on_update(new: Any, old: Any, field: Field) -> None:
        if new.metadata.generation != old.metadata.generation:
            check(new, field)
        if isinstance(new, CronJob) and "TZ" in new.spec.schedule:
            field.warn(_ZONE_IN_SCHEDULE, with_path=False)

    return build_warning_checks(warn_on_create, warn_on_update)


_ZONE_IN_SCHEDULE: Final = (
    "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see "
    "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details"
)


def _warn_about_workload_template(obj: Any, field: Field) -> None:
    if obj.spec.template is not None:
        warn_about_template(obj.spec.template, field.child("spec", "template"))


def _warn_about_stateful_set(obj: apps_v1.StatefulSet, field: Field) -> None:
    _warn_about_workload_template(obj, field)
    for at, claim in field.child("spec", "volumeClaimTemplates").iter_items(obj.spec.volume_claim_templates):
        warn_about_storage_size(claim.spec.resources, at.child("resources"))
    limit = obj.spec.revision_history_limit
    if limit is not None and limit < 0:
        at = field.child("spec", "revisionHistoryLimit")
        at.warn("a negative value retains all historical revisions; a value >= 0 is recommended")


def _warn_about_job_spec(spec: JobSpec, field: Field) -> None:
    if (
        spec.completion_mode == "Indexed"
        and (spec.completions or 0) > _MANY_COMPLETIONS
        and (spec.parallelism or 0) > _HIGH_PARALLELISM
    ):
        field.warn(
            "In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, "
            "Kubernetes might not be able to track completedIndexes when a big number of indexes fail"
        )
    warn_about_template(spec.template, field.child("template"))


def _warn_about_job(obj: Job, field: Field) -> None:
    _warn_about_job_spec(obj.spec, field.child("spec"))


def _warn_about_cron_job(obj: CronJob, field: Field) -> None:
    _warn_about_job_spec(obj.spec.job_template.spec, field.child("spec", "jobTemplate", "spec"))


def _warn_about_pod_template(obj: PodTemplate, field: Field) -> None:
    warn_about_template(obj.template, field.child("template"))


WARNINGS: Final[Mapping[type, KindWarningChecks]] = frozendict(
    {
        CronJob: _build_workload_warning_checks(_warn_about_cron_job, named=True),
        apps_v1.DaemonSet: _build_workload_warning_checks(_warn_about_workload_template),
        apps_v1.Deployment: _build_workload_warning_checks(_warn_about_workload_template, named=True),
        Job: _build_workload_warning_checks(_warn_about_job, named=True),
        PodTemplate: _build_workload_warning_checks(_warn_about_pod_template),
        apps_v1.ReplicaSet: _build_workload_warning_checks(_warn_about_workload_template, named=True),
        ReplicationController: _build_workload_warning_checks(_warn_about_workload_template, named=True),
        apps_v1.StatefulSet: _build_workload_warning_checks(_warn_about_stateful_set),
    }
)
