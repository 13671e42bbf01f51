"""Partitions and delays between groups of hosts."""

from kube.actors.network.fault_sides import TrafficFault, parse_fault
from kube.apiserver.testbench.faults import Rule
from kube.simulation.network.hosts import SimulatedHost
from kube.simulation.network.objects import ClusterObjects
from kube.simulation.network.tcp import PacketLostError
from kube.simulation.network.timeline import DeliveryTimeline


class TrafficFaults:
    """Implements ``kube.apiserver.testbench.faults.Traffic``."""

    def __init__(self, objects: ClusterObjects, timeline: DeliveryTimeline) -> None:
        self.active: dict[Rule, TrafficFault] = {}
        self._objects = objects
        self._timeline = timeline

    def add(self, rule: Rule, first: str, second: str | None) -> None:
        self.active[rule] = parse_fault(rule.spec.seconds, first, second, self._objects)
        self._timeline.record(f"{self.active[rule]} begins")

    def remove(self, rule: Rule) -> None:
        self._timeline.record(f"{self.active.pop(rule)} ends")

    def get_delay(self, source: SimulatedHost, target: SimulatedHost) -> float:
        """Returns the sum of the delays between two hosts. Raises PacketLostError if they are partitioned."""
        delay = 0.0
        for rule, fault in self.active.items():
            if fault.lies_between(source, target):
                rule.hits += 1
                if fault.seconds is None:
                    raise PacketLostError(f"of {fault}")
                delay += fault.seconds
        return delay
