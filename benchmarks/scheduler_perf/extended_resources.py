"""The scheduler_perf workloads whose pods request extended resources, mostly backed by devices."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.devices import CLASS, alike, device_class, on_nodes
from benchmarks.scheduler_perf.model import Kit, Pods, Workload
from kube.api.types.core_v1 import Node, Pod, ResourceRequirements
from kube.api.types.resource_v1 import DeviceClass
from kube.apimachinery.quantity import Quantity

RESOURCE: Final = "example.com/gpu"
OF_NODES: Final = "foo.com/bar"
_CLASSES: Final = 500


def _requesting(resource: str, kinds: int = 0) -> Kit:
    """Appends the pod's index to ``resource``, modulo ``kinds`` if that is given."""

    def kit(pod: Pod, number: int) -> tuple[Any, ...]:
        amounts = {f"{resource}-{number % kinds if kinds else number}": Quantity("1")}
        container = replace(
            pod.spec.containers[0], resources=ResourceRequirements(limits=amounts, requests=amounts)
        )
        return (replace(pod, spec=replace(pod.spec, containers=(container,))),)

    return kit


def _classes(number: int, *, named: bool = True) -> Iterator[DeviceClass]:
    for i in range(number):
        yield device_class(f"{CLASS}-{i}", **({"extendedResourceName": f"{RESOURCE}-{i}"} if named else {}))


def _rivals(number: int) -> Iterator[DeviceClass]:
    """Yields DeviceClasses that all offer the same resource."""
    for i in range(number):
        yield device_class(f"scoring-{CLASS}-{i}", extendedResourceName=f"{RESOURCE}-0")


def _with_own_resource(node: Node, number: int) -> Node:
    """Gives the node one unit of a resource that no other node has."""
    sizes = {**node.status.allocatable, f"{OF_NODES}-{number}": Quantity("1")}
    return replace(node, status=replace(node.status, allocatable=sizes, capacity=sizes))


_COUNTS_DEVICES: Final = {
    "type": "LeastAllocated",
    "resources": [{"name": name, "weight": 1} for name in ("cpu", "memory", f"{RESOURCE}-0")],
}

WITH_EXTENDED_RESOURCES: Final[Mapping[str, Workload]] = {
    "SchedulingWithExtendedResource": Workload(
        measured=Pods("light-pod", 5_000, kit=_requesting(OF_NODES)), equip=_with_own_resource, room=1
    ),
    "ExtendedResource": alike(
        _requesting(RESOURCE), on_nodes(10, *_classes(_CLASSES)), before=0, measured=_CLASSES
    ),
    "ExtendedResource_25Classes": alike(_requesting(RESOURCE, 25), on_nodes(10, *_classes(25))),
    "ExtendedResource_50Classes": alike(_requesting(RESOURCE, 50), on_nodes(10, *_classes(50))),
    "ImplicitExtendedResource_25Classes": alike(
        _requesting(f"deviceclass.resource.kubernetes.io/{CLASS}", 25),
        on_nodes(10, *_classes(25, named=False)),
    ),
    "ExtendedResourceScoring": alike(
        _requesting(RESOURCE, 1),
        on_nodes(20, *_rivals(20)),
        before=0,
        room=10,
        scheduler_config={
            "profiles": [
                {
                    "schedulerName": "default-scheduler",
                    "pluginConfig": [
                        {"name": "NodeResourcesFit", "args": {"scoringStrategy": _COUNTS_DEVICES}}
                    ],
                }
            ]
        },
    ),
}
