"""NodeDeclaredFeatureValidator: rejects pod updates that need a feature which the pod's node does not
declare.

Source of the semantics: plugin/pkg/admission/nodedeclaredfeatures; KEP-5328.
"""

from collections.abc import Iterator

from kube.api.types.core_v1 import Node, Pod, PodSpec
from kube.api.validation_base.equality import semantic_equal
from kube.apimachinery.gofmt import quote
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import PODS, CachedObjectReader, Stores, forbidden_error


class NodeDeclaredFeatureValidator:
    name = "NodeDeclaredFeatureValidator"
    operations: frozenset[Operation] = frozenset(("UPDATE",))
    resources = PODS
    subresources = frozenset(("", "resize"))

    def __init__(self, stores: Stores) -> None:
        self._nodes = CachedObjectReader(stores["", "nodes"])

    async def validate(self, ctx: AdmissionContext) -> None:
        pod: Pod = ctx.object
        name = pod.spec.node_name
        if not name or pod.metadata.generation == ctx.old_object.metadata.generation:
            return
        needed = tuple(_required_node_features(pod.spec, ctx.old_object.spec))
        if not needed:
            return
        node: Node | None = await self._nodes.get("", name)
        if node is None:
            raise forbidden_error(ctx, f"node {quote(name)} not found")
        if missing := [each for each in needed if each not in node.status.declared_features]:
            why = f"pod update requires features {', '.join(missing)} which are not available on node {quote(name)}"
            raise forbidden_error(ctx, why)


def _required_node_features(new: PodSpec, old: PodSpec) -> Iterator[str]:
    """Yields the node features that the update requires."""
    if new.resources != old.resources:
        yield "InPlacePodLevelResourcesVerticalScaling"
    if any(
        before.restart_policy != "Always" and before.resources != after.resources
        for before, after in zip(old.init_containers, new.init_containers, strict=False)
    ):
        yield "InPlacePodVerticalScalingInitContainers"
    # Validation lets an update change only a volume's size limit, so any difference is a volume resize.
    if not semantic_equal(new.volumes, old.volumes):
        yield "InPlacePodVerticalScalingMemoryBackedVolumes"
