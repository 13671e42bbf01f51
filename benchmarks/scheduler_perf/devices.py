"""The scheduler_perf workloads whose pods use devices through ResourceClaims.

Each entry of ``WITH_DEVICES`` specifies how many devices each node has, and what each pod requests.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from benchmarks.scheduler_perf.model import Kit, Pods, Workload
from kube.api.helpers.nodes import HOSTNAME_LABEL
from kube.api.types.core_v1 import Pod, PodResourceClaim, ResourceRequirements
from kube.api.types.core_v1 import ResourceClaim as Use
from kube.api.types.resource_v1 import (
    DeviceClass,
    DeviceTaintRule,
    ResourceClaim,
    ResourceClaimTemplate,
    ResourceSlice,
)

DRIVER: Final = "test-driver.cdi.k8s.io"
CLASS: Final = "test-class"
_ANYWHERE: Final = {
    "nodeSelectorTerms": [{"matchExpressions": [{"key": HOSTNAME_LABEL, "operator": "Exists"}]}]
}
_COUNTERS: Final = [f"counter{i}" for i in range(1, 5)]
_PARTS: Final = (_COUNTERS[:2], _COUNTERS[2:], *([name] for name in _COUNTERS))
"""The counters that each partition of a device consumes."""


def device_class(
    name: str = CLASS, condition: str = f'device.driver == "{DRIVER}"', **spec: Any
) -> DeviceClass:
    spec["selectors"] = [{"cel": {"expression": condition}}]
    return msgspec.convert({"metadata": {"name": name}, "spec": spec}, DeviceClass)


def _template(*requests: Mapping[str, Any], **more: Any) -> ResourceClaimTemplate:
    devices = {"requests": [{"name": f"req-{i}", **each} for i, each in enumerate(requests)], **more}
    metadata = {"name": "claim", "namespace": "default"}
    return msgspec.convert(
        {"metadata": metadata, "spec": {"spec": {"devices": devices}}}, ResourceClaimTemplate
    )


def _exactly(**fields: Any) -> dict[str, Any]:
    return {"exactly": {"deviceClassName": CLASS, **fields}}


def _slice(name: str, pool: str = "", slices: int = 1, **spec: Any) -> ResourceSlice:
    of = {"name": pool or name, "generation": 1, "resourceSliceCount": slices}
    return msgspec.convert(
        {"metadata": {"name": name}, "spec": {"driver": DRIVER, "pool": of, **spec}}, ResourceSlice
    )


def claim(name: str, device: tuple[str, str] | None = None) -> ResourceClaim:
    """``device`` is the pool and name of the device, if the ResourceClaim is already allocated."""
    claim: dict[str, Any] = {
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"devices": {"requests": [{"name": "req-0", **_exactly()}]}},
    }
    if device is not None:
        result = {"request": "req-0", "driver": DRIVER, "pool": device[0], "device": device[1]}
        claim["status"] = {"allocation": {"devices": {"results": [result]}}}
    return msgspec.convert(claim, ResourceClaim)


def on_nodes(
    devices: int, *objects: Any, taken: Callable[[int], int] = lambda _: 0
) -> Callable[[int], Iterator[Any]]:
    """``taken`` maps a number of devices to how many of them are already allocated."""

    def made(nodes: int) -> Iterator[Any]:
        yield from objects
        listed = [
            {
                "name": f"instance-{i}",
                "attributes": {
                    "model": {"string": "A100"},
                    "family": {"string": "GPU"},
                    "driverVersion": {"version": "1.2.3"},
                    "dra.example.com/numa": {"int": i},
                },
                "capacity": {"memory": {"value": "1Gi"}},
            }
            for i in range(devices)
        ]
        for i in range(nodes):
            yield _slice(f"node-{i}", nodeName=f"node-{i}", devices=listed)
        for i in range(taken(nodes * devices)):
            yield claim(f"taken-{i}", (f"node-{i // devices}", f"instance-{i % devices}"))

    return made


def _counters(names: Iterable[str], value: str = "1") -> dict[str, Any]:
    return {name: {"value": value} for name in names}


_MEASURED: Final = 5_000


def _for_everyone(nodes: int) -> range:
    """Returns the indexes of the devices that all nodes can use: twenty per node, but at most one per measured pod."""
    return range(min(20 * nodes, _MEASURED))


def _partitioned(nodes: int) -> Iterator[Any]:
    """Half of each device is already allocated."""
    yield from (device_class(), _template(_exactly(count=2), constraints=[_SAME_SLICE]))
    for i in _for_everyone(nodes):
        sets = [{"name": "set", "counters": _counters(_COUNTERS)}]
        yield _slice(f"counters-{i}", f"pool-{i}", 2, nodeSelector=_ANYWHERE, sharedCounters=sets)
        devices = [
            {
                "name": "-".join(names),
                "attributes": {"dra.example.com/slice": {"int": i}},
                "capacity": {"counters": {"value": str(len(names))}},
                "consumesCounters": [{"counterSet": "set", "counters": _counters(names)}],
            }
            for names in _PARTS
        ]
        yield _slice(f"devices-{i}", f"pool-{i}", 2, nodeSelector=_ANYWHERE, devices=devices)
        yield claim(f"taken-{i}", (f"pool-{i}", "-".join(_PARTS[0])))


_SAME_SLICE: Final = {"requests": ["req-0"], "matchAttribute": "dra.example.com/slice"}


def _only_without_the_first(nodes: int) -> Iterator[Any]:
    """Each node's pod needs seven of eight devices, and their memory suffices only if the first device is excluded."""
    yield from (device_class(), _template(_exactly(count=7)))
    for i in range(nodes):
        sets = [
            {"name": "cpu", "counters": _counters(f"cpu{number}" for number in range(8))},
            {"name": "mem", "counters": _counters(["mem"], "70Gi")},
        ]
        yield _slice(f"counters-{i}", f"pool-{i}", 2, nodeName=f"node-{i}", sharedCounters=sets)
        devices = [
            {
                "name": f"device-{number}",
                "consumesCounters": [
                    {"counterSet": "cpu", "counters": _counters([f"cpu{number}"])},
                    {"counterSet": "mem", "counters": _counters(["mem"], "10Gi" if number else "20Gi")},
                ],
            }
            for number in range(8)
        ]
        yield _slice(f"devices-{i}", f"pool-{i}", 2, nodeName=f"node-{i}", devices=devices)


def _shareable(nodes: int) -> Iterator[Any]:
    """Each device can be shared by two requests."""
    condition = f'device.driver == "{DRIVER}" && device.allowMultipleAllocations == true'
    half = _exactly(capacity={"requests": {"memory": "40Gi"}})
    yield from (device_class(condition=condition), _template(half, half))
    policy = {"default": "1Gi", "validRange": {"min": "1Gi"}}
    device = {
        "name": "shareable-device",
        "allowMultipleAllocations": True,
        "capacity": {"memory": {"value": "80Gi", "requestPolicy": policy}},
    }
    for i in _for_everyone(nodes):
        yield _slice(f"slice-{i}", nodeSelector=_ANYWHERE, devices=[device])


def using(pod: Pod, **source: str) -> Pod:
    used = PodResourceClaim(name="resource", **source)
    container = replace(
        pod.spec.containers[0], resources=ResourceRequirements(claims=(Use(name="resource"),))
    )
    return replace(pod, spec=replace(pod.spec, containers=(container,), resource_claims=(used,)))


def _own_claim(pod: Pod, number: int) -> tuple[Any, ...]:  # noqa: ARG001  # all pods are alike
    return (using(pod, resource_claim_template_name="claim"),)


def _shared_claim(pod: Pod, number: int) -> tuple[Any, ...]:
    """Five pods share one ResourceClaim."""
    name = f"{pod.metadata.name.partition('-')[0]}-{number // 5}"
    user = using(pod, resource_claim_name=name)
    return (user,) if number % 5 else (claim(name), user)


def alike(
    kit: Kit,
    surroundings: Callable[[int], Iterable[Any]],
    *,
    before: int = 5,
    measured: int = _MEASURED,
    room: float = 5,
    at_once: int = 0,
    **more: Any,
) -> Workload:
    """``before`` and ``room`` are numbers of pods per node."""
    return Workload(
        before=(Pods("light-pod", before * 5_000, kit=kit),) if before else (),
        measured=Pods("light-pod", measured, kit=kit, at_once=at_once),
        surroundings=surroundings,
        room=room,
        controllers=("resourceclaim", "garbagecollector") if at_once else ("resourceclaim",),
        **more,
    )


def _steady(taken: Callable[[int], int]) -> Workload:
    objects = (device_class(), _template(_exactly()))
    return alike(_own_claim, on_nodes(10, *objects, taken=taken), before=0, room=20, at_once=10)


_TAINT: Final = {"key": "example.com/taint", "value": "tainted", "effect": "NoSchedule"}
_TAINTS: Final = msgspec.convert({"metadata": {"name": "all"}, "spec": {"taint": _TAINT}}, DeviceTaintRule)
_TOLERANT: Final = _exactly(tolerations=[{"key": "example.com/taint", "operator": "Exists"}])
_CHOICE: Final = {
    "firstAvailable": [
        {"name": "sub-0", "deviceClassName": "no-devices-class"},
        {"name": "sub-1", "deviceClassName": CLASS},
    ]
}
_ABSENT: Final = device_class("no-devices-class", 'device.driver == "no-such-driver.cdi.k8s.io"')

WITH_DEVICES: Final[Mapping[str, Workload]] = {
    "SchedulingWithResourceClaimTemplate": alike(
        _own_claim, on_nodes(10, device_class(), _template(_exactly()))
    ),
    "SchedulingWithResourceClaim": alike(_shared_claim, on_nodes(2, device_class())),
    "SteadyStateClusterResourceClaimTemplate/empty": _steady(lambda _: 0),
    "SteadyStateClusterResourceClaimTemplate/half": _steady(lambda devices: devices // 2),
    "SteadyStateClusterResourceClaimTemplate/full": _steady(lambda devices: devices - 10),
    "FirstAvailable": alike(_own_claim, on_nodes(10, device_class(), _ABSENT, _template(_CHOICE)), before=0),
    "DeviceTaintToleration": alike(
        _own_claim, on_nodes(10, device_class(), _TAINTS, _template(_TOLERANT)), before=0
    ),
    "Partitionable": alike(_own_claim, _partitioned, before=0, room=20),
    "PartitionableBacktracking": alike(_own_claim, _only_without_the_first, before=0, room=1),
    "ConsumableCapacity": alike(_own_claim, _shareable, before=0, room=20),
}
