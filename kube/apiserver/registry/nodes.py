# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""The Node strategy. Kubelets may set a Node's status when they create it (pkg/registry/core/node/strategy.go)."""

from typing import cast

from msgspec.structs import replace

from kube.api.types.core_v1 import Node
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy


class NodeStrategy(RegistryStrategy):
    """Drops `configSource`, because dynamic kubelet configuration has been removed from Kubernetes."""

    def prepare_for_create(self, ctx: RequestContext, obj: Node) -> Node:
        if obj.status.config is not None:
            obj = replace(obj, status=replace(obj.status, config=None))
        return _without_config_source(obj)

    def prepare_for_update(self, ctx: RequestContext, new: Node, old: Node) -> Node:
        new = super().prepare_for_update(ctx, new, old)
        return new if old.spec.config_source is not None else _without_config_source(new)


class NodeStatusStrategy(StatusStrategy):
    def prepare_for_update(self, ctx: RequestContext, new: Node, old: Node) -> Node:
        new = cast("Node", super().prepare_for_update(ctx, new, old))
        if old.status.config is not None or new.status.config is None:
            return new
        return replace(new, status=replace(new.status, config=None))


def _without_config_source(node: Node) -> Node:
    if node.spec.config_source is None:
        return node
    return replace(node, spec=replace(node.spec, config_source=None))
