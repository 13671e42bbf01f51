"""PublishResourceSlices: how quickly the scheduler processes the devices that the drivers of all nodes publish."""

from typing import Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.devices import claim, device_class, on_nodes, using
from benchmarks.scheduler_perf.event_objects import event_node, event_pod, group
from benchmarks.scheduler_perf.operations import Operations, Steps
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.types.core_v1 import Pod, PodSchedulingGate


async def _publish(ops: Operations) -> int:
    """Timing stops when a pod has been allocated a device of the last slice."""
    last = f"node-{ops.size.nodes - 1}"
    user = using(event_pod(node_selector={HOSTNAME_LABEL: last}), resource_claim_name="claim")
    await ops.create([device_class(), claim("claim")])
    await ops.create_nodes(event_node(f"node-{i}") for i in range(ops.size.nodes))
    # The scheduler starts watching ResourceSlices when it sees the first pod with a ResourceClaim. It schedules no
    # other pod until it has listed them.
    gates = (PodSchedulingGate(name="test.k8s.io/hold"),)
    gated = replace(user, spec=replace(user.spec, scheduling_gates=gates))
    await ops.create(*group("default", 1, lambda _: gated, name="gated"))
    await ops.create_pods(group("default", 1, lambda _: event_pod(), name="first"))
    await ops.scheduled()
    await ops.client.delete(Pod, "gated-0", namespace="default")
    ops.start()
    await ops.create(on_nodes(10)(ops.size.nodes))
    await ops.create_pods(group("default", 1, lambda _: user, name="last"))
    await ops.scheduled()
    return ops.size.nodes


PUBLISH_RESOURCE_SLICES: Final = Steps(run=_publish, controllers=("resourceclaim",))
