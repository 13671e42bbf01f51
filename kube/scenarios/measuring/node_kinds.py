"""Names the kinds of machine in a cluster. Does no I/O."""

from math import isclose
from typing import Final

from kube.api.helpers.resources import to_amounts
from kube.api.types.core_v1 import Node
from kube.apimachinery.quantity import NANO

_INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
_MEMORY_TOLERANCE: Final = 0.02
"""Identical machines report slightly different memory, depending on their firmware and kernel."""


class NodeKinds:
    def __init__(self) -> None:
        self._sizes: list[float] = []
        """The memory in GiB of the first node of each kind."""

    def name_kind(self, node: Node) -> str:
        """Returns the node's instance type, or else a size such as ``4 cpu, 15.6Gi``."""
        if name := node.metadata.labels.get(_INSTANCE_TYPE):
            return name
        capacity = to_amounts(node.status.capacity)
        memory = capacity.get("memory", 0) / NANO / 2**30
        size = next((each for each in self._sizes if isclose(each, memory, rel_tol=_MEMORY_TOLERANCE)), None)
        if size is None:
            self._sizes.append(size := memory)
        return f"{capacity.get('cpu', 0) / NANO:g} cpu, {round(size, 1):g}Gi"
