"""Priority: sets the priority of a pod or PodGroup from its PriorityClass, or from the default class.

Source of the semantics: plugin/pkg/admission/priority; KEP-902 (non-preempting priorities).
"""

from collections.abc import Iterable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.core_v1 import Pod, PodSpec
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import (
    MAIN_RESOURCE_ONLY,
    WRITE,
    CachedObjectReader,
    Name,
    Stores,
    forbidden_error,
)
from kube.base.cache import memoize_recent_calls
lazy from kube.api.types.scheduling_v1beta1 import PodGroup

FALLBACK_PRIORITY_CLASS: Final = PriorityClass(value=0, preemption_policy="PreemptLowerPriority")
"""Used for pods that name no PriorityClass when there is no default class."""


class PriorityAdmissionPlugin:
    name = "Priority"
    operations = WRITE
    resources: frozenset[Name] = frozenset(
        (("", "pods"), ("scheduling.k8s.io", "podgroups"), ("scheduling.k8s.io", "priorityclasses"))
    )
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, stores: Stores) -> None:
        self._classes = CachedObjectReader(stores["scheduling.k8s.io", "priorityclasses"])

    def admit(self, ctx: AdmissionContext) -> Any:
        if ctx.resource.plural == "podgroups" and ctx.operation == "CREATE":
            return self._admit_group(ctx)
        if ctx.resource.plural != "pods":
            return ctx.object
        pod: Pod = ctx.object
        if ctx.operation == "UPDATE":
            return _preserve_old_priority(pod, ctx.old_object)
        classes = self._classes.get_memoized_list()
        if pod.spec.priority_class_name or classes is None:
            return self._admit_pod(ctx)
        return _apply_priority_class(ctx, _find_default_class(classes) or FALLBACK_PRIORITY_CLASS)

    async def _admit_pod(self, ctx: AdmissionContext) -> Pod:
        return _apply_priority_class(
            ctx, await self._resolve_priority_class(ctx, ctx.object.spec.priority_class_name)
        )

    async def _resolve_priority_class(self, ctx: AdmissionContext, name: str) -> PriorityClass:
        """Returns the named PriorityClass, or the default if ``name`` is empty. Raises ApiError (403) if it
        does not exist.
        """
        if not name:
            return _find_default_class(await self._classes.list()) or FALLBACK_PRIORITY_CLASS
        found: PriorityClass | None = await self._classes.get_cached_or_live("", name)
        if found is None:
            raise forbidden_error(ctx, f"no PriorityClass with name {name} was found")
        return found

    async def _admit_group(self, ctx: AdmissionContext) -> PodGroup:
        group: PodGroup = ctx.object
        found = await self._resolve_priority_class(ctx, group.spec.priority_class_name)
        if group.spec.priority not in (None, found.value):
            why = (
                f"priority set in the pod group ({group.spec.priority}) must match the priority computed "
                f"({found.value}) based on the priority class set in the spec"
            )
            raise forbidden_error(ctx, why)
        name = group.spec.priority_class_name or found.metadata.name
        spec = replace(group.spec, priority=found.value, priority_class_name=name)
        if "PodGroupPreemptionPolicy" in ctx.features and found.preemption_policy is not None:
            if spec.preemption_policy not in (None, found.preemption_policy):
                why = (
                    f"the string value of PreemptionPolicy ({spec.preemption_policy}) must not be provided in pod "
                    f"group spec; priority admission controller computed {found.preemption_policy} from the given "
                    "PriorityClass name"
                )
                raise forbidden_error(ctx, why)
            spec = replace(spec, preemption_policy=found.preemption_policy)
        return replace(group, spec=spec)

    async def validate(self, ctx: AdmissionContext) -> None:
        if ctx.resource.plural != "priorityclasses" or not ctx.object.global_default:
            return
        new: PriorityClass = ctx.object
        held = _find_default_class(await self._classes.list())
        if held is None or (ctx.operation == "UPDATE" and held.metadata.name == new.metadata.name):
            return
        why = f"PriorityClass {held.metadata.name} is already marked as default. Only one default can exist"
        raise forbidden_error(ctx, why)


def _find_default_class(classes: Iterable[PriorityClass]) -> PriorityClass | None:
    """Returns the default PriorityClass. If a race has created several, the one with the lowest value wins."""
    found: PriorityClass | None = None
    for each in classes:
        if each.global_default and (found is None or each.value < found.value):
            found = each
    return found


def _apply_priority_class(ctx: AdmissionContext, found: PriorityClass) -> Pod:
    pod: Pod = ctx.object
    _check_priority_matches(ctx, pod.spec, found)
    return replace(pod, spec=_set_priority_fields(pod.spec, found))


@memoize_recent_calls
def _set_priority_fields(spec: PodSpec, found: PriorityClass) -> PodSpec:
    changes: dict[str, Any] = {"priority": found.value}
    if found.preemption_policy is not None:
        changes["preemption_policy"] = found.preemption_policy
    if not spec.priority_class_name and found.metadata.name:
        changes["priority_class_name"] = found.metadata.name
    return replace(spec, **changes)


def _check_priority_matches(ctx: AdmissionContext, spec: PodSpec, found: PriorityClass) -> None:
    """Raises ApiError (403) if the pod's priority or preemption policy differs from that of its class."""
    if spec.priority is not None and spec.priority != found.value:
        why = (
            f"the integer value of priority ({spec.priority}) must not be provided in pod spec; "
            f"priority admission controller computed {found.value} from the given PriorityClass name"
        )
        raise forbidden_error(ctx, why)
    policy = found.preemption_policy
    if policy is not None and spec.preemption_policy not in (None, policy):
        why = (
            f"the string value of PreemptionPolicy ({spec.preemption_policy}) must not be provided in pod spec; "
            f"priority admission controller computed {policy} from the given PriorityClass name"
        )
        raise forbidden_error(ctx, why)


def _preserve_old_priority(pod: Pod, old: Pod) -> Pod:
    """Keeps the old priority and preemption policy if an update omits them. Old clients omit them because
    they don't know these fields.
    """
    changes: dict[str, Any] = {}
    if pod.spec.priority is None and old.spec.priority is not None:
        changes["priority"] = old.spec.priority
    if pod.spec.preemption_policy is None and old.spec.preemption_policy is not None:
        changes["preemption_policy"] = old.spec.preemption_policy
    return replace(pod, spec=replace(pod.spec, **changes)) if changes else pod
