"""RuntimeClass: pods get the overhead and the scheduling constraints of their runtime class.

Source of the semantics: plugin/pkg/admission/runtimeclass; KEP-688 (overhead).
"""

from collections.abc import Coroutine
from typing import Any

from msgspec.structs import replace

from kube.api.types.core_v1 import Pod, Toleration
from kube.api.types.node_v1 import RuntimeClass
from kube.apimachinery.errors import ApiError
from kube.apimachinery.gofmt import quote
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import (
    CREATE,
    MAIN_RESOURCE_ONLY,
    PODS,
    CachedObjectReader,
    Stores,
    forbidden_error,
)


class RuntimeClassAdmission:
    name = "RuntimeClass"
    operations = CREATE
    resources = PODS
    subresources = MAIN_RESOURCE_ONLY

    def __init__(self, stores: Stores) -> None:
        self._classes = CachedObjectReader(stores["node.k8s.io", "runtimeclasses"])

    def admit(self, ctx: AdmissionContext) -> Any:
        pod: Pod = ctx.object
        name = pod.spec.runtime_class_name
        return pod if name is None else self._apply_runtime_class(name, ctx)

    async def _apply_runtime_class(self, name: str, ctx: AdmissionContext) -> Pod:
        found = await self._get_runtime_class(ctx, name)
        return _apply_runtime_class_scheduling(ctx, _apply_overhead(ctx, ctx.object, found), found)

    def validate(self, ctx: AdmissionContext) -> Coroutine[Any, Any, None] | None:
        spec = ctx.object.spec
        if spec.runtime_class_name is not None:
            return self._validate_overhead(spec.runtime_class_name, ctx)
        if spec.overhead:
            raise _undefined_overhead_error(ctx)
        return None

    async def _validate_overhead(self, name: str, ctx: AdmissionContext) -> None:
        pod: Pod = ctx.object
        found = await self._get_runtime_class(ctx, name)
        if found.overhead is not None:
            if dict(found.overhead.pod_fixed) != dict(pod.spec.overhead):
                raise forbidden_error(ctx, _MISMATCH)
        elif pod.spec.overhead:
            raise _undefined_overhead_error(ctx)

    async def _get_runtime_class(self, ctx: AdmissionContext, name: str) -> RuntimeClass:
        if not name:
            raise ApiError(500, "", "resource name may not be empty")
        found: RuntimeClass | None = await self._classes.get_cached_or_live("", name)
        if found is None:
            raise forbidden_error(ctx, f"pod rejected: RuntimeClass {quote(name)} not found")
        return found


_MISMATCH = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"


def _undefined_overhead_error(ctx: AdmissionContext) -> ApiError:
    why = "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
    return forbidden_error(ctx, why)


def _apply_overhead(ctx: AdmissionContext, pod: Pod, found: RuntimeClass) -> Pod:
    if found.overhead is None:
        return pod
    fixed = found.overhead.pod_fixed
    if pod.spec.overhead and dict(fixed) != dict(pod.spec.overhead):
        raise forbidden_error(ctx, _MISMATCH)
    return replace(pod, spec=replace(pod.spec, overhead=fixed))


def _apply_runtime_class_scheduling(ctx: AdmissionContext, pod: Pod, found: RuntimeClass) -> Pod:
    if found.scheduling is None:
        return pod
    selector = pod.spec.node_selector
    for key, value in found.scheduling.node_selector.items():
        if selector.get(key, value) != value:
            why = (
                f"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; "
                f"pod.spec.nodeSelector[{key}] = {selector[key]}"
            )
            raise forbidden_error(ctx, why)
    spec = replace(
        pod.spec,
        node_selector={**selector, **found.scheduling.node_selector},
        tolerations=_merge_tolerations(pod.spec.tolerations, found.scheduling.tolerations),
    )
    return replace(pod, spec=spec)


def _merge_tolerations(held: tuple[Toleration, ...], more: tuple[Toleration, ...]) -> tuple[Toleration, ...]:
    return (*held, *(each for each in more if each not in held))
