"""The EventHandling workloads whose pods become schedulable after a change to nodes.

Each group of pods is first rejected by a different plugin. The workloads use up to 100 nodes per change, as in
Kubernetes' benchmark. The cluster's other nodes are tainted.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.event_objects import (
    BLUE,
    MOST_NODES,
    PODS_EACH,
    STRICT,
    event_node,
    event_pod,
    group,
)
from benchmarks.scheduler_perf.objects import GREEN, near, on_nodes, spread
from benchmarks.scheduler_perf.operations import Operations, Steps
from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import (
    Node,
    NodeSelectorRequirement,
    NodeSelectorTerm,
)

ALLOWED: Final = {ZONE_LABEL: "zone1", "affinity": "allow", "topology": "allow"}
"""The labels of nodes that some groups wait for."""


_NEEDS_LABEL: Final = on_nodes(
    NodeSelectorTerm(
        match_expressions=(NodeSelectorRequirement(key="affinity", operator="In", values=("allow",)),)
    )
)


async def _create_for_labels(ops: Operations, each: int, skew: int, **more: Any) -> None:
    """Creates three groups of pods that need nodes with the labels ``ALLOWED``."""
    together, even = near(GREEN, ZONE_LABEL, {}), spread(BLUE, "topology", skew, STRICT, **more)
    await ops.create_pods(
        group("affinity", each, lambda _: event_pod(GREEN, tolerates="allow", affinity=together))
    )
    await ops.create_pods(group("label", each, lambda _: event_pod(tolerates="allow", affinity=_NEEDS_LABEL)))
    await ops.create_pods(group("topology", each, lambda _: event_pod(BLUE, tolerates="allow", **even)))


async def _node_add(ops: Operations) -> int:
    nodes = max(1, min(ops.size.nodes // 4, MOST_NODES, ops.size.pods // (6 * PODS_EACH)))
    each = PODS_EACH * nodes
    await ops.fill(3 * nodes + 2)
    ops.start()
    await ops.create_nodes([event_node("unschedulable", labels=ALLOWED, taint="allow", unschedulable=True)])
    await ops.create_pods(group("cordoned", each, lambda _: event_pod(tolerates="allow")))
    await ops.attempted()
    await ops.create_nodes([event_node("small", taint="allow", cpu="100m", memory="100Mi")])
    await ops.create_pods(
        group("resources", each, lambda _: event_pod(tolerates="allow", cpu="200m", memory="200Mi"))
    )
    await ops.attempted()
    await ops.create_nodes(
        event_node(f"large-{i}", taint="allow", cpu="200", memory="200Gi") for i in range(nodes)
    )
    await ops.scheduled()
    await _create_for_labels(ops, each, 1_000, min_domains=10_000)
    await ops.attempted()
    await ops.create_nodes(event_node(f"labelled-{i}", labels=ALLOWED, taint="allow") for i in range(nodes))
    await ops.scheduled()
    await ops.create_pods(group("tainted", each, lambda _: event_pod(tolerates="toleration")))
    await ops.attempted()
    await ops.create_nodes(event_node(f"tainted-{i}", taint="toleration") for i in range(nodes))
    await ops.scheduled()
    return 6 * each


async def _node_update(ops: Operations) -> int:
    nodes = max(1, min(ops.size.nodes // 4, MOST_NODES, ops.size.pods // (6 * PODS_EACH)))
    each = PODS_EACH * nodes

    async def create(name: str, taint: str = "allow", **node: Any) -> list[Node]:
        return await ops.create_nodes(event_node(f"{name}-{i}", taint=taint, **node) for i in range(nodes))

    await ops.fill(4 * nodes)
    ops.start()
    cordoned = await create("cordoned", unschedulable=True)
    await ops.create_pods(group("cordoned", each, lambda _: event_pod(tolerates="allow")))
    await ops.attempted()
    await ops.update(cordoned, lambda node, _: replace(node, spec=replace(node.spec, unschedulable=False)))
    await ops.scheduled()
    small = await create("small", "small", cpu="1m", memory="1Mi")
    await ops.create_pods(
        group("resources", each, lambda _: event_pod(tolerates="small", cpu="350m", memory="3Gi"))
    )
    await ops.attempted()
    await ops.update(small, lambda node, _: replace(node, status=event_node("").status), "status")
    await ops.scheduled()
    plain = await create("plain")
    await _create_for_labels(ops, each, 1, min_domains=1)
    await ops.attempted()
    await ops.update(plain, lambda node, _: replace(node, metadata=replace(node.metadata, labels=ALLOWED)))
    await ops.scheduled()
    tainted = await create("tainted")
    await ops.create_pods(
        group("tainted", each, lambda i: event_pod(tolerates=f"toleration-{i // PODS_EACH}"))
    )
    await ops.attempted()
    await ops.update(
        tainted,
        lambda node, i: replace(
            node, spec=replace(node.spec, taints=event_node("", taint=f"toleration-{i}").spec.taints)
        ),
    )
    await ops.scheduled()
    return 6 * each


_NAMESPACES: Final = ("cordoned", "resources", "affinity", "label", "topology", "tainted")

NODE_EVENTS: Final[Mapping[str, Steps]] = {
    "EventHandlingNodeAdd": Steps(run=_node_add, namespaces=_NAMESPACES),
    "EventHandlingNodeUpdate": Steps(run=_node_update, namespaces=_NAMESPACES),
}
