"""PodGroupWorkloadExists: checks that the Workload and template that a PodGroup references exist.

Source of the semantics: plugin/pkg/admission/podgroup.
"""

from collections.abc import Iterator

from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import (
    CREATE,
    MAIN_RESOURCE_ONLY,
    CachedObjectReader,
    Stores,
    forbidden_error,
)
lazy from kube.api.types.scheduling_v1beta1 import (
    CompositePodGroupTemplate,
    PodGroup,
    PodGroupTemplate,
    Workload,
    WorkloadSpec,
)


class PodGroupWorkloadExists:
    name = "PodGroupWorkloadExists"
    operations = CREATE
    resources = frozenset((("scheduling.k8s.io", "podgroups"),))
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, stores: Stores) -> None:
        self._workloads = CachedObjectReader(stores["scheduling.k8s.io", "workloads"])

    async def validate(self, ctx: AdmissionContext) -> None:
        group: PodGroup = ctx.object
        reference = group.spec.workload_ref
        if reference is None:
            return
        name, template = reference.workload_name, reference.template_name
        workload: Workload | None = await self._workloads.get_cached_or_live(ctx.namespace, name)
        if workload is None:
            raise forbidden_error(ctx, f'PodGroup rejected: Workload "{name}" not found')
        if workload.metadata.deletion_timestamp is not None:
            raise forbidden_error(ctx, f'PodGroup rejected: Workload "{name}" is being deleted')
        if all(each.name != template for each in _iter_group_templates(workload.spec)):
            why = f'PodGroup rejected: PodGroupTemplate "{template}" not found in Workload "{name}"'
            raise forbidden_error(ctx, why)


def _iter_group_templates(parent: WorkloadSpec | CompositePodGroupTemplate) -> Iterator[PodGroupTemplate]:
    yield from parent.pod_group_templates
    for composite in parent.composite_pod_group_templates:
        yield from _iter_group_templates(composite)
