"""Decides which hosts a partition or a delay lies between, on real and on virtual time. Does no I/O."""

from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple, Protocol

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.labels import parse_label_selector

_SYNTAX: Final = 'write "pod/NAME", "node/NAME", "zone/NAME", "test", or a label selector such as "app=web"'
_NAMES_SHOWN: Final = 10


class FaultHost(Protocol):
    """A pod, or the test, which has no node."""

    @property
    def uid(self) -> str: ...
    @property
    def namespace(self) -> str: ...
    @property
    def name(self) -> str: ...
    @property
    def node(self) -> str: ...


class Topology(Protocol):
    """The current pods by UID, and nodes by name."""

    @property
    def pods(self) -> Mapping[str, Pod]: ...
    @property
    def nodes(self) -> Mapping[str, Node]: ...


class FaultSide(NamedTuple):
    text: str
    contains: Callable[[FaultHost], bool]
    names_pods: bool = False


class TrafficFault(NamedTuple):
    seconds: float | None
    """The delay, or None for a partition."""
    first: FaultSide
    second: FaultSide

    def __str__(self) -> str:
        kind = "partition" if self.seconds is None else f"delay of {self.seconds:g} s"
        return f"the {kind} between {self.first.text} and {self.second.text}"

    def lies_between(self, one: FaultHost, other: FaultHost) -> bool:
        first, second = self.first.contains, self.second.contains
        return one != other and ((first(one) and second(other)) or (first(other) and second(one)))


def parse_fault(seconds: float | None, first: str, second: str | None, topology: Topology) -> TrafficFault:
    """Raises ValueError if a side is empty, because a test with a misspelt name would pass without a fault."""
    inside = _parse_side(first, topology)
    if second is None:
        return TrafficFault(seconds, inside, FaultSide("all others", lambda host: not inside.contains(host)))
    return TrafficFault(seconds, inside, _parse_side(second, topology))


def get_zone(topology: Topology, node: str) -> str:
    return topology.nodes[node].metadata.labels.get(ZONE_LABEL, "") if node in topology.nodes else ""


def _parse_side(text: object, topology: Topology) -> FaultSide:
    if not isinstance(text, str):
        raise TypeError(f"each side of a fault is a string, not a {type(text).__name__}: {_SYNTAX}")
    if "=" in text or "(" in text:
        return _select_by_labels(text, topology)
    match text.split("/"):
        case ["test"]:
            return FaultSide(text, lambda host: not host.node)
        case ["node", name]:
            _require_name("node", name, topology.nodes)
            return FaultSide(text, lambda host: host.node == name)
        case ["zone", name]:
            _require_name("zone", name, {get_zone(topology, node) for node in topology.nodes} - {""})
            return FaultSide(text, lambda host: get_zone(topology, host.node) == name)
        case ["pod", name]:
            return _parse_side(f"pod/default/{name}", topology)._replace(text=text)
        case ["pod", namespace, name]:
            names = [f"{pod.metadata.namespace}/{pod.metadata.name}" for pod in topology.pods.values()]
            _require_name("pod", f"{namespace}/{name}", names)
            return FaultSide(
                text, lambda host: (host.namespace, host.name) == (namespace, name), names_pods=True
            )
    raise ValueError(f"{text!r} is not a side of a fault: {_SYNTAX}")


def _select_by_labels(text: str, topology: Topology) -> FaultSide:
    selector = parse_label_selector(text)
    if not any(selector.matches(pod.metadata.labels) for pod in topology.pods.values()):
        raise ValueError(f"no pod has the labels {text!r}: check them, or wait until the pods exist")

    def contains(host: FaultHost) -> bool:
        pod = topology.pods.get(host.uid)
        return pod is not None and selector.matches(pod.metadata.labels)

    return FaultSide(text, contains, names_pods=True)


def _require_name(kind: str, name: str, known: Collection[str]) -> None:
    if name not in known:
        shown = ", ".join(sorted(known)[:_NAMES_SHOWN]) or "none"
        more = " and more" if len(known) > _NAMES_SHOWN else ""
        raise ValueError(f"there is no {kind} {name!r}: the cluster has {shown}{more}")
