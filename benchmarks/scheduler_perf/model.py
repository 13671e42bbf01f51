"""The types that describe a workload."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from msgspec import Struct

from kube.api.types.core_v1 import Node, Pod

Kit = Callable[[Pod, int], tuple[Any, ...]]
"""Takes a pod and its index, and returns the objects to create: the pod's dependencies, then the pod."""


class Pods(Struct, frozen=True):
    """``count`` is for 5,000 nodes."""

    template: str
    count: int
    namespace: str = "default"
    namespaces: int = 0
    """The pods are divided among this many namespaces, starting with ``namespace``-0."""
    stay_pending: bool = False
    deleted_per_second: int = 0
    """The number of pods deleted per second during the measurement."""
    kit: Kit | None = None
    at_once: int = 0
    """The maximum number of pods at a time: each is deleted as soon as it is bound, and the next is created."""


class Churn(Struct, frozen=True):
    """Creates an object from each template every ``seconds`` during the measurement.

    With ``recreates``, each object is deleted before the next is created.
    """

    templates: tuple[str, ...]
    seconds: float
    recreates: bool = False


class Workload(Struct, frozen=True, kw_only=True):
    """The measurement covers creating and scheduling the ``measured`` pods. The ``before`` pods already exist."""

    measured: Pods
    before: tuple[Pods, ...] = ()
    churn: Churn | None = None
    zones: tuple[str, ...] = ()
    """The nodes are assigned to these zones round-robin."""
    tainted: int = 0
    """If it is 5, every fifth node has a taint that no pod tolerates."""
    named_node: bool = False
    """Adds a node with a known name and room for 90,000 pods."""
    has_service: bool = False
    """A Service selects the measured pods."""
    equip: Callable[[Node, int], Node] | None = None
    """Takes a node and its index, and returns the node with what this workload needs."""
    room: float = 20
    """Each node has room for at least this many measured pods."""
    surroundings: Callable[[int], Iterable[Any]] | None = None
    """Returns the objects to create before the pods, given the number of nodes (named node-0, node-1, …)."""
    controllers: tuple[str, ...] = ()
    """Additional controllers that the workload needs."""
    scheduler_config: Mapping[str, Any] | None = None
    """The profiles of a KubeSchedulerConfiguration, if not the default ones."""


class Size(Struct, frozen=True):
    """``pods`` is the maximum number of measured pods, and ``replicas`` the number of store members."""

    nodes: int
    pods: int
    replicas: int = 3

    def of(self, pods: Pods) -> int:
        return max(1, pods.count * self.nodes // 5_000)

    def measured(self, workload: Workload) -> int:
        return min(self.pods, workload.measured.count, int(self.nodes * workload.room))


class Result(Struct, frozen=True):
    """Pods per second, and this process's CPU microseconds per pod."""

    rate: float
    used: float
