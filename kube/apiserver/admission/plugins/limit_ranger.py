"""LimitRanger: applies the default resources of LimitRanges and enforces their bounds.

Source of the semantics: plugin/pkg/admission/limitranger; the page "Limit Ranges".
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.resources import container_limits, sum_container_requests, to_amounts, to_quantities
from kube.api.types.core_v1 import Container, LimitRange, LimitRangeItem, PersistentVolumeClaim, Pod
from kube.apimachinery import field
from kube.apimachinery.quantity import Quantity, compare_quantities, parse_quantity
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import WRITE, CachedObjectReader, Name, Stores, forbidden_error

ANNOTATION: Final = "kubernetes.io/limit-ranger"
_PVC_LIMIT_TYPE: Final = "PersistentVolumeClaim"

Quantities = Mapping[str, Quantity]


class LimitRanger:
    name = "LimitRanger"
    operations = WRITE
    resources: frozenset[Name] = frozenset((("", "pods"), ("", "persistentvolumeclaims")))
    subresources = frozenset(("", "resize"))

    def __init__(self, stores: Stores) -> None:
        self._ranges = CachedObjectReader(stores["", "limitranges"])
        self.configured_by = stores["", "limitranges"].storage.presence

    async def _applicable_limit_ranges(self, ctx: AdmissionContext) -> Sequence[LimitRange]:
        """Returns the LimitRanges to apply. Pods are checked on create and resize, and PVCs on every write."""
        if ctx.operation == "UPDATE":
            is_other = ctx.resource.plural == "pods" and not ctx.subresource
            if is_other or ctx.old_object.metadata.deletion_timestamp:
                return ()
        return await self._ranges.list(ctx.namespace)

    async def admit(self, ctx: AdmissionContext) -> Any:
        obj = ctx.object
        if not isinstance(obj, Pod):
            return obj
        for each in await self._applicable_limit_ranges(ctx):
            obj = apply_limit_range_defaults(obj, each)
        return obj

    async def validate(self, ctx: AdmissionContext) -> None:
        obj = ctx.object
        for each in await self._applicable_limit_ranges(ctx):
            found = list(
                iter_pod_limit_violations(obj, each)
                if isinstance(obj, Pod)
                else find_pvc_limit_violations(obj, each)
            )
            if found:
                raise forbidden_error(ctx, field.aggregate_error_messages(found))


# Applying defaults


def apply_limit_range_defaults(pod: Pod, limit_range: LimitRange) -> Pod:
    """Returns the pod with the LimitRange's defaults applied to its containers and listed in an annotation."""
    requests: dict[str, Quantity] = {}
    limits: dict[str, Quantity] = {}
    for item in limit_range.spec.limits:
        if item.type == "Container":
            requests.update(item.default_request)
            limits.update(item.default)
    if not requests and not limits:
        return pod
    notes: list[str] = []
    containers = _fill_default_requests_and_limits(pod.spec.containers, requests, limits, "container", notes)
    init_containers = _fill_default_requests_and_limits(
        pod.spec.init_containers, requests, limits, "init container", notes
    )
    if not notes:
        return pod
    meta = pod.metadata
    annotations = {**meta.annotations, ANNOTATION: f"LimitRanger plugin set: {'; '.join(notes)}"}
    return replace(
        pod,
        metadata=replace(meta, annotations=annotations),
        spec=replace(pod.spec, containers=containers, init_containers=init_containers),
    )


def _fill_default_requests_and_limits(
    containers: Sequence[Container], requests: Quantities, limits: Quantities, kind: str, notes: list[str]
) -> tuple[Container, ...]:
    filled = []
    for container in containers:
        resources = container.resources
        more_requests = {name: value for name, value in requests.items() if name not in resources.requests}
        more_limits = {name: value for name, value in limits.items() if name not in resources.limits}
        for what, more in (("request", more_requests), ("limit", more_limits)):
            if more:
                notes.append(f"{', '.join(sorted(more))} {what} for {kind} {container.name}")
        resources = replace(
            resources,
            requests={**resources.requests, **more_requests},
            limits={**resources.limits, **more_limits},
        )
        filled.append(replace(container, resources=resources))
    return tuple(filled)


# Enforcing bounds


def iter_pod_limit_violations(pod: Pod, limit_range: LimitRange) -> Iterator[str]:
    for item in limit_range.spec.limits:
        if item.type == "Container":
            for container in (*pod.spec.containers, *pod.spec.init_containers):
                yield from _limit_violations(item, container.resources.requests, container.resources.limits)
        elif item.type == "Pod":
            spec = pod.spec
            yield from _limit_violations(
                item, to_quantities(sum_container_requests(spec)), to_quantities(container_limits(spec))
            )


def find_pvc_limit_violations(claim: PersistentVolumeClaim, limit_range: LimitRange) -> Iterator[str]:
    requests = claim.spec.resources.requests
    for item in limit_range.spec.limits:
        if item.type != _PVC_LIMIT_TYPE:
            continue
        for name, bound in sorted(item.min.items()):
            yield from _iter_min_max_violations("minimum", item.type, name, bound, request=requests)
        for name, bound in sorted(item.max.items()):
            yield from _iter_min_max_violations("maximum", item.type, name, bound, request=requests)


def _limit_violations(item: LimitRangeItem, requests: Quantities, limits: Quantities) -> Iterator[str]:
    for name, bound in sorted(item.min.items()):
        yield from _iter_min_max_violations("minimum", item.type, name, bound, request=requests, limit=limits)
    for name, bound in sorted(item.max.items()):
        yield from _iter_min_max_violations("maximum", item.type, name, bound, limit=limits, request=requests)
    for name, bound in sorted(item.max_limit_request_ratio.items()):
        yield from _ratio_violations(item.type, name, bound, requests, limits)


def _iter_min_max_violations(
    extreme: str, kind: str, name: str, bound: Quantity, **given: Quantities
) -> Iterator[str]:
    """Yields an error if a resource's request or limit violates a LimitRange minimum or maximum.

    Pass ``request=`` and ``limit=`` in the order in which to check them.
    """
    what, sign = f"{extreme} {name} usage per {kind} is {bound}", 1 if extreme == "maximum" else -1
    for position, (word, values) in enumerate(given.items()):
        # The amount passed first is required. The second is optional.
        if name not in values and position == 0:
            yield f"{what}.  No {word} is specified"
            return
        if name in values and sign * compare_quantities(values[name], bound) > 0:
            yield f"{what}, but {word} is {values[name]}"
            return


def _ratio_violations(
    kind: str, name: str, bound: Quantity, requests: Quantities, limits: Quantities
) -> Iterator[str]:
    held = to_amounts(requests).get(name, 0)
    most = to_amounts(limits).get(name, 0)
    what = f"{name} max limit to request ratio per {kind} is {bound}"
    if not held:
        yield f"{what}, but no request is specified or request is 0"
    elif not most:
        yield f"{what}, but no limit is specified or limit is 0"
    elif most * 10**9 > parse_quantity(bound) * held:
        yield f"{what}, but provided ratio is {most / held:f}"
