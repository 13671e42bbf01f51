"""The nodes and pods of the workloads in which pods wait for an event."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.model import Kit
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.types.core_v1 import (
    Container,
    ContainerPort,
    Node,
    NodeSpec,
    NodeStatus,
    Pod,
    PodSpec,
    ResourceRequirements,
    Taint,
    Toleration,
)
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import Quantity

MOST_NODES: Final = 100
BLUE: Final = {"topology": "blue"}
"""A pod can have both this label and ``GREEN``, which uses the key "color"."""
PODS_EACH: Final = 10
"""The number of pods per group and node."""
STRICT: Final = "DoNotSchedule"


def event_node(
    name: str,
    *,
    labels: Mapping[str, str] | None = None,
    taint: str = "",
    cpu: str = "4",
    memory: str = "32Gi",
    pods: int = 3_000,
    **spec: Any,
) -> Node:
    sizes = {"cpu": Quantity(cpu), "memory": Quantity(memory), "pods": Quantity(str(pods))}
    taints = (Taint(key=taint, effect="NoSchedule"),) if taint else ()
    return Node(
        metadata=ObjectMeta(name=name, labels={HOSTNAME_LABEL: name, **(labels or {})}),
        spec=NodeSpec(taints=taints, **spec),
        status=NodeStatus(allocatable=sizes, capacity=sizes),
    )


def event_pod(
    labels: Mapping[str, str] | None = None,
    *,
    cpu: str = "",
    memory: str = "",
    port: int = 0,
    tolerates: str = "",
    **spec: Any,
) -> Pod:
    requests = {"cpu": Quantity(cpu), "memory": Quantity(memory)} if cpu else {}
    container = Container(
        name="pause",
        image="registry.k8s.io/pause:3.10.1",
        ports=(ContainerPort(container_port=port, host_port=port),) if port else (),
        resources=ResourceRequirements(requests=requests),
    )
    return Pod(
        metadata=ObjectMeta(labels=labels or {}),
        spec=PodSpec(containers=(container,), tolerations=tolerations(tolerates), **spec),
    )


def tolerations(key: str) -> tuple[Toleration, ...]:
    return (Toleration(key=key, operator="Exists", effect="NoSchedule"),) if key else ()


def group(
    namespace: str, number: int, make: Callable[[int], Pod], *, name: str = "waiting", kit: Kit | None = None
) -> Iterator[tuple[Any, ...]]:
    """``make`` is called with the index of each pod."""
    for i in range(number):
        pod = make(i)
        pod = replace(pod, metadata=replace(pod.metadata, name=f"{name}-{i}", namespace=namespace))
        yield (pod,) if kit is None else kit(pod, i)
