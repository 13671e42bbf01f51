"""The EventHandling workloads whose pods become schedulable after a change to other pods.

Each group of pods is first rejected by a different plugin. The workloads use up to 100 nodes, as in Kubernetes'
benchmark. The cluster's other nodes are tainted.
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
    tolerations,
)
from benchmarks.scheduler_perf.objects import GREEN, apart, near, spread
from benchmarks.scheduler_perf.operations import Operations, Steps
from benchmarks.scheduler_perf.volumes import csi_node, with_csi_volume
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.types.core_v1 import (
    PersistentVolumeClaimVolumeSource,
    Pod,
    PodSchedulingGate,
    ResourceRequirements,
    Volume,
)
from kube.apimachinery.quantity import Quantity

_PORTS: Final = 12


def _port(number: int) -> int:
    return int(f"8{number % _PORTS}")


async def _pod_delete(ops: Operations) -> int:
    """The nodes are full of pods, which are deleted one after the other."""
    nodes = max(1, min(ops.size.nodes, MOST_NODES, ops.size.pods // (6 * PODS_EACH)))
    each = PODS_EACH * nodes
    blockers = each * 24 // 25  # with all ports in use, some blockers might not fit
    await ops.fill(nodes)
    await ops.create_nodes(event_node(f"node-{i}", pods=110) for i in range(nodes))
    await ops.create(csi_node(f"node-{i}", 20) for i in range(nodes))

    def full(i: int) -> Pod:
        even = spread(BLUE, HOSTNAME_LABEL, 10, STRICT, min_domains=10_000)
        return event_pod(
            BLUE, cpu="350m", memory="3Gi", port=_port(i), termination_grace_period_seconds=0, **even
        )

    def alone(_: int) -> Pod:
        return event_pod(GREEN, termination_grace_period_seconds=0)

    def with_claim_of_another(i: int) -> Pod:
        source = PersistentVolumeClaimVolumeSource(claim_name=f"blocker-{i}")
        return event_pod(volumes=(Volume(name="vol", persistent_volume_claim=source),))

    deleted = [
        *await ops.create_pods(group("full", blockers, full, name="blocker", kit=with_csi_volume())),
        *await ops.create_pods(
            group("alone", blockers, alone, name="blocker", kit=with_csi_volume("ReadWriteOncePod"))
        ),
    ]
    await ops.scheduled()
    ops.start()
    even = spread(BLUE, HOSTNAME_LABEL, 11, STRICT, min_domains=10_000)
    await ops.create_pods(group("full", each, lambda _: event_pod(BLUE, **even)))
    await ops.create_pods(group("alone", blockers, with_claim_of_another))
    await ops.create_pods(group("ports", each, lambda i: event_pod(port=_port(i))))
    await ops.create_pods(group("resources", each, lambda _: event_pod(cpu="200m", memory="1Gi")))
    await ops.create_pods(group("volumes", blockers, lambda _: event_pod(), kit=with_csi_volume()))
    apart_from = apart(GREEN, {"namespaces": ("alone",)})
    await ops.create_pods(group("affinity", each, lambda _: event_pod(GREEN, affinity=apart_from)))
    await ops.attempted()
    ops.delete(deleted[:blockers])
    ops.delete(deleted[blockers:])
    await ops.scheduled()
    return 4 * each + 2 * blockers


async def _pod_update(ops: Operations) -> int:
    """Updates the waiting pods, or the pods that block them."""
    each = max(1, ops.size.pods // 6)
    memory = f"{30_000 // each}Mi"
    await ops.fill(3)
    ops.start()
    await ops.create_nodes([event_node("unschedulable", pods=90_000, unschedulable=True)])
    cordoned = await ops.create_pods(group("cordoned", each, lambda _: event_pod()))
    await ops.create_nodes([event_node("tainted", pods=90_000, taint="toleration")])
    tainted = await ops.create_pods(group("tainted", each, lambda _: event_pod()))
    await ops.attempted()
    for pods, key in ((cordoned, "node.kubernetes.io/unschedulable"), (tainted, "toleration")):
        added = tolerations(key)
        await ops.update(
            pods, lambda pod, _, new=added: _with(pod, tolerations=(*pod.spec.tolerations, *new))
        )
    await ops.scheduled()
    await ops.create_nodes([event_node("free", pods=90_000)])
    blockers = await ops.create_pods(
        group(
            "blocker",
            each,
            lambda i: event_pod({"color": f"green-{i}", "topology": "blue"}, cpu="100u", memory=memory),
            name="blocker",
        )
    )
    await ops.scheduled()

    def apart_from_one(i: int) -> Pod:
        labels = {"color": f"green-{i}"}
        return event_pod(labels, affinity=apart(labels, {"namespaces": ("blocker",)}))

    even = spread(BLUE, HOSTNAME_LABEL, each, STRICT, min_domains=100)
    await ops.create_pods(group("affinity", each, apart_from_one))
    await ops.create_pods(group("resources", each, lambda _: event_pod(cpu="100u", memory=memory)))
    await ops.create_pods(group("blocker", each, lambda _: event_pod(BLUE, **even)))
    gates = (PodSchedulingGate(name="test.k8s.io/hold"),)
    gated = await ops.create_pods(group("gated", each, lambda _: event_pod(scheduling_gates=gates)))
    await ops.attempted()
    await ops.update(blockers, lambda pod, _: replace(pod, metadata=replace(pod.metadata, labels={})))
    await ops.update(blockers, _shrunk, "resize")
    await ops.update(gated, lambda pod, _: _with(pod, scheduling_gates=()))
    await ops.scheduled()
    return 6 * each


def _with(pod: Pod, **spec: Any) -> Pod:
    return replace(pod, spec=replace(pod.spec, **spec))


def _shrunk(pod: Pod, _: int) -> Pod:
    requests = {"cpu": Quantity("100u"), "memory": Quantity("1Mi")}
    container = replace(pod.spec.containers[0], resources=ResourceRequirements(requests=requests))
    return _with(pod, containers=(container,))


async def _pod_add(ops: Operations) -> int:
    """Each new pod makes a waiting pod schedulable, by balancing it on the other node or by satisfying its affinity."""
    each = max(1, min(ops.size.pods // 2, 1_000))
    here = {"namespaces": ("topology",)}
    await ops.fill(2)
    await ops.create_nodes(event_node(f"node-{i}") for i in range(2))
    await ops.create_pods(group("topology", 1, lambda _: event_pod(GREEN), name="first"))
    await ops.scheduled()
    ops.start()
    even = spread(BLUE, HOSTNAME_LABEL, 1, STRICT)
    elsewhere, near_first = apart(GREEN, here), near(GREEN, HOSTNAME_LABEL, here)

    def companion(i: int) -> Pod:
        affinity = near({"color": f"yellow-{i}"}, HOSTNAME_LABEL, {"namespaces": ("affinity",)})
        return event_pod(affinity=affinity)

    await ops.create_pods(group("topology", each, lambda _: event_pod(BLUE, affinity=elsewhere, **even)))
    await ops.create_pods(group("affinity", each, companion))
    await ops.attempted()
    await ops.create_pods(
        group("topology", each, lambda _: event_pod({**BLUE, **GREEN}, affinity=near_first), name="new")
    )
    await ops.create_pods(group("affinity", each, lambda i: event_pod({"color": f"yellow-{i}"}), name="new"))
    await ops.scheduled()
    return 2 * each


POD_EVENTS: Final[Mapping[str, Steps]] = {
    "EventHandlingPodAdd": Steps(run=_pod_add, namespaces=("topology", "affinity")),
    "EventHandlingPodDelete": Steps(
        run=_pod_delete, namespaces=("full", "alone", "ports", "resources", "volumes", "affinity")
    ),
    "EventHandlingPodUpdate": Steps(
        run=_pod_update, namespaces=("cordoned", "tainted", "blocker", "affinity", "resources", "gated")
    ),
}
