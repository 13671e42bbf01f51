"""Compares what programs request with the size of the machine."""

from collections import Counter
from functools import cached_property
from typing import Final

from kube.api.helpers.resources import pod_requests
from kube.api.types.core_v1 import Pod
from kube.apimachinery.quantity import NANO
from kube.base.process.machine_size import get_machine_cpus, get_machine_memory
from kube.cri.programs.output import ProgramOutput

_UNITS: Final = frozendict({"memory": (1 << 30, "GiB of memory"), "cpu": (1, "CPUs")})


def divide_machine(nodes: int) -> dict[str, str]:
    """Returns the capacity of each node."""
    return {
        "cpu": f"{int(get_machine_cpus() * 1000) // nodes}m",
        "memory": f"{get_machine_memory() // 1024 // nodes}Ki",
    }


class RequestTotal:
    """Warns once for each resource of which the running pods request more than the machine has."""

    def __init__(self, output: ProgramOutput, *, fits_machine: bool) -> None:
        self._output = output
        self._fits_machine = fits_machine
        self._requested: Counter[str] = Counter()

    @cached_property
    def _machine(self) -> dict[str, float]:
        return {"memory": get_machine_memory(), "cpu": get_machine_cpus()}

    def add(self, pod: Pod) -> None:
        requests = pod_requests(pod)
        for name, (unit, words) in _UNITS.items():
            self._requested[name] += requests.get(name, 0)
            total = self._requested[name] / NANO
            if total and total > self._machine[name]:
                remedy = "pass fit_machine=True or --fit-machine"
                if self._fits_machine:
                    remedy = "remove the nodes that were added, or have a capacity of their own"
                self._output.warn_once(
                    ("requests", name),
                    f"Programs request {total / unit:.1f} {words}, but this machine has "
                    f"{self._machine[name] / unit:.1f}. To make pods wait for room, {remedy}.",
                )

    def remove(self, pod: Pod) -> None:
        requests = pod_requests(pod)
        for name in _UNITS:
            self._requested[name] -= requests.get(name, 0)
