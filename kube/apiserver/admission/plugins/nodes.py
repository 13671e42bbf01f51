"""TaintNodesByCondition taints new nodes as not ready, and PodTopologyLabels copies a node's topology labels
to its pods.

Source of the semantics: plugin/pkg/admission/nodetaint, plugin/pkg/admission/podtopologylabels; KEP-4742.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.nodes import is_node_ready, topology_labels
from kube.api.helpers.taints import has_taint
from kube.api.types.core_v1 import Binding, Node, Pod, Taint
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import (
    CREATE,
    MAIN_RESOURCE_ONLY,
    CachedObjectReader,
    Name,
    Stores,
)
from kube.apiserver.authentication.interface import NODE_REGISTRAR

NOT_READY: Final = Taint(key="node.kubernetes.io/not-ready", effect="NoSchedule")


class TaintNodesByCondition:
    """Adds the not-ready taint to new nodes. The node lifecycle controller removes the taint later."""

    name = "TaintNodesByCondition"
    operations = CREATE
    resources: frozenset[Name] = frozenset((("", "nodes"),))
    subresources = MAIN_RESOURCE_ONLY

    def admit(self, ctx: AdmissionContext) -> Any:
        node: Node = ctx.object
        if has_taint(node.spec.taints, NOT_READY.key, NOT_READY.effect):
            return node
        # Skip this process's own nodes if they start Ready. With thousands of nodes, startup is twice as
        # fast.
        if ctx.user == NODE_REGISTRAR and is_node_ready(node):
            return node
        return replace(node, spec=replace(node.spec, taints=(*node.spec.taints, NOT_READY)))


class PodTopologyLabels:
    """Copies the node's topology labels to a pod. They are added to the pod's Binding, or to the pod itself
    if it is created with a nodeName.
    """

    name = "PodTopologyLabels"
    operations = CREATE
    resources: frozenset[Name] = frozenset((("", "pods"), ("", "bindings")))

    def __init__(self, stores: Stores) -> None:
        self._nodes = CachedObjectReader(stores["", "nodes"])

    async def admit(self, ctx: AdmissionContext) -> Any:
        obj = ctx.object
        name = _target_node_name(obj)
        node: Node | None = await self._nodes.get("", name) if name else None
        return obj if node is None else _add_topology_labels(obj, node)


def _add_topology_labels(obj: Any, node: Node) -> Any:
    topology = topology_labels(node)
    if not topology:
        return obj
    meta = obj.metadata
    return replace(obj, metadata=replace(meta, labels={**meta.labels, **topology}))


def _target_node_name(obj: Any) -> str:
    if isinstance(obj, Pod):
        return obj.spec.node_name
    if isinstance(obj, Binding):
        return obj.target.name if obj.target.kind in ("", "Node") else ""
    return ""
