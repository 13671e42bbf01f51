"""The Job strategy, which generates each Job's selector.

The behavior follows pkg/registry/batch/job (strategy.go, storage/storage.go) and the "Jobs" page of the
Kubernetes documentation.
"""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kube.api.types.batch_v1 import Job
from kube.apimachinery.meta.v1 import DeleteOptions, LabelSelector
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy

PREFIX: Final = "batch.kubernetes.io/"
CONTROLLER_UID: Final = f"{PREFIX}controller-uid"
JOB_NAME: Final = f"{PREFIX}job-name"
LEGACY_CONTROLLER_UID: Final = "controller-uid"
LEGACY_JOB_NAME: Final = "job-name"
_ORPHANED_PODS_WARNING: Final = (
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them "
    "or set propagationPolicy=Orphan to suppress this warning"
)


def with_generated_selector(job: Job) -> Job:
    """Returns the Job with a selector and pod labels based on its UID, unless ``spec.manualSelector`` is set.

    A user-supplied selector is kept and checked by validation.
    """
    if job.spec.manual_selector:
        return job
    uid, name = job.metadata.uid, job.metadata.name
    template = job.spec.template
    labels = {
        JOB_NAME: name,
        LEGACY_JOB_NAME: name,
        CONTROLLER_UID: uid,
        LEGACY_CONTROLLER_UID: uid,
        **template.metadata.labels,
    }
    selector = job.spec.selector or LabelSelector()
    if CONTROLLER_UID not in selector.match_labels:
        selector = replace(selector, match_labels={**selector.match_labels, CONTROLLER_UID: uid})
    template = replace(template, metadata=replace(template.metadata, labels=labels))
    return replace(job, spec=replace(job.spec, selector=selector, template=template))


class JobStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: Job) -> Job:
        """A Job without its own labels inherits its template's labels, including the generated labels."""
        obj = super().prepare_for_create(ctx, obj)
        own = obj.metadata.labels
        # Defaulting gives a Job without labels the same dict object as its template, hence the `is`.
        has_none = not own or own is obj.spec.template.metadata.labels
        job = with_generated_selector(obj)
        if not has_none:
            return job
        return replace(job, metadata=replace(job.metadata, labels=job.spec.template.metadata.labels))

    def warnings_on_delete(self, options: DeleteOptions) -> Iterable[str]:
        """Warns that deleting a Job orphans its pods by default."""
        return (
            (_ORPHANED_PODS_WARNING,)
            if options.propagation_policy is None and options.orphan_dependents is None
            else ()
        )
