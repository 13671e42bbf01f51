"""PodResizeValidator: rejects a resize that exceeds the allocatable resources of the pod's node.

Source of the semantics: plugin/pkg/admission/podresize; KEP-1287.
"""

from typing import Final

from kube.api.helpers.resources import pod_requests, to_amounts
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import StatusCause
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import PODS, CachedObjectReader, Stores, forbidden_error

_OS_LABEL: Final = "kubernetes.io/os"
_NANOS_PER_MILLI: Final = 10**6
_NANOS_PER_UNIT: Final = 10**9


class PodResizeValidator:
    name = "PodResizeValidator"
    operations: frozenset[Operation] = frozenset(("UPDATE",))
    resources = PODS
    subresources = frozenset(("resize",))

    def __init__(self, stores: Stores) -> None:
        self._nodes = CachedObjectReader(stores["", "nodes"])

    async def validate(self, ctx: AdmissionContext) -> None:
        pod: Pod = ctx.object
        name = pod.spec.node_name
        if not name or pod.metadata.generation == ctx.old_object.metadata.generation:
            return
        node: Node | None = await self._nodes.get("", name)
        if node is None:
            raise forbidden_error(ctx, f"node {quote(name)} not found")
        system = node.metadata.labels.get(_OS_LABEL, "linux")
        if system != "linux":
            why = f"pod resize is only supported on linux nodes, node {quote(name)} is {quote(system)}"
            raise forbidden_error(ctx, why).with_causes(StatusCause(reason="UnsupportedPlatform"))
        if lacking := _insufficient_resources(pod, node):
            why = f"node didn't have enough allocatable resources: {'; '.join(lacking)}"
            raise forbidden_error(ctx, why).with_causes(StatusCause(reason="NodeCapacity"))


def _insufficient_resources(pod: Pod, node: Node) -> list[str]:
    asked, there = pod_requests(pod), to_amounts(node.status.allocatable)
    return [
        f"{name}, requested: {-(-asked[name] // unit)}, allocatable: {-(-there.get(name, 0) // unit)}"
        for name, unit in (("cpu", _NANOS_PER_MILLI), ("memory", _NANOS_PER_UNIT))
        if asked.get(name, 0) > there.get(name, 0)
    ]
