"""Partitions and delays between groups of hosts."""

from collections.abc import Callable, Collection
from typing import Final, NamedTuple

from kube.apimachinery.labels import parse_label_selector
from kube.apiserver.testbench.faults import Rule
from kube.simulation.network.hosts import Host
from kube.simulation.network.objects import ClusterObjects
from kube.simulation.network.tcp import PacketLostError
from kube.simulation.network.timeline import Timeline

_Group = Callable[[Host], bool]
_SYNTAX: Final = 'write "pod/NAME", "node/NAME", "zone/NAME", "test", or a label selector such as "app=web"'
_NAMES_SHOWN: Final = 10


class _Fault(NamedTuple):
    description: str
    first: _Group
    second: _Group


class TrafficFaults:
    """Implements ``kube.apiserver.testbench.faults.Traffic``."""

    def __init__(self, objects: ClusterObjects, timeline: Timeline) -> None:
        self.active: dict[Rule, _Fault] = {}
        self._objects = objects
        self._timeline = timeline

    def add(self, rule: Rule, first: str, second: str | None) -> None:
        inside = self._parse_group(first)
        outside = (lambda host: not inside(host)) if second is None else self._parse_group(second)
        kind = "partition" if rule.spec.seconds is None else f"delay of {rule.spec.seconds:g} s"
        description = f"the {kind} between {first} and {second or 'all others'}"
        self.active[rule] = _Fault(description, inside, outside)
        self._timeline.record(f"{description} begins")

    def remove(self, rule: Rule) -> None:
        self._timeline.record(f"{self.active.pop(rule).description} ends")

    def get_delay(self, source: Host, target: Host) -> float:
        """Returns the sum of the delays between two hosts. Raises PacketLostError if they are partitioned."""
        delay = 0.0
        for rule, (description, first, second) in self.active.items():
            if (first(source) and second(target)) or (first(target) and second(source)):
                rule.hits += 1
                if rule.spec.seconds is None:
                    raise PacketLostError(f"of {description}")
                delay += rule.spec.seconds
        return delay

    def _parse_group(self, text: object) -> _Group:
        """Raises ValueError if the group is empty, because a test with a misspelt name would pass without a fault."""
        objects, pods = self._objects, self._objects.pods
        if not isinstance(text, str):
            raise TypeError(f"each side of a fault is a string, not a {type(text).__name__}: {_SYNTAX}")
        if "=" in text or "(" in text:
            selector = parse_label_selector(text)
            if not any(selector.matches(pod.metadata.labels) for pod in pods.values()):
                raise ValueError(f"no pod has the labels {text!r}: check them, or wait until the pods exist")
            return lambda host: host.uid in pods and selector.matches(pods[host.uid].metadata.labels)
        match text.split("/"):
            case ["test"]:
                return lambda host: not host.node
            case ["node", name]:
                _require_name("node", name, objects.nodes)
                return lambda host: host.node == name
            case ["zone", name]:
                _require_name("zone", name, set(map(objects.get_zone, objects.nodes)) - {""})
                return lambda host: objects.get_zone(host.node) == name
            case ["pod", name]:
                return self._parse_group(f"pod/default/{name}")
            case ["pod", namespace, name]:
                names = [f"{pod.metadata.namespace}/{pod.metadata.name}" for pod in pods.values()]
                _require_name("pod", f"{namespace}/{name}", names)
                return lambda host: (host.namespace, host.name) == (namespace, name)
        raise ValueError(f"{text!r} is not a side of a fault: {_SYNTAX}")


def _require_name(kind: str, name: str, known: Collection[str]) -> None:
    if name not in known:
        shown = ", ".join(sorted(known)[:_NAMES_SHOWN]) or "none"
        more = " and more" if len(known) > _NAMES_SHOWN else ""
        raise ValueError(f"there is no {kind} {name!r}: the cluster has {shown}{more}")
