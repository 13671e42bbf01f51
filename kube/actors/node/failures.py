"""Injects failures into simulated nodes and ends them, on request or on a schedule."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import inf
from typing import NamedTuple, get_args

from kube.actors.node.machine import KubeletNode, SimulatedNode
from kube.actors.runtime.system import ActorSystem
from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.cri.simulated.distributions import draw_if_distribution
from kube.kubelet.simulated.node_failures import FailureKind, NodeFailure


class NodeFailureInjector:
    """Injects failures into the cluster's ``nodes``, which are keyed by name."""

    def __init__(self, system: ActorSystem, nodes: Mapping[str, KubeletNode]) -> None:
        self._system = system
        self._nodes = nodes
        self._tasks = TaskOwner("node failures")
        self._active: Counter[tuple[KubeletNode, FailureKind]] = Counter()
        """Counts the active failures per node and kind. Failures of one kind can overlap, and the node
        recovers when all of them have ended.
        """
        self._delays: dict[KubeletNode, float] = {}

    async def aclose(self) -> None:
        await self._tasks.aclose()

    def list_failures(self) -> list[tuple[str, FailureKind]]:
        return [(node.config.node_name, kind) for (node, kind), count in self._active.items() if count > 0]

    # Manually injected failures

    async def begin_failure(self, name: str, kind: FailureKind, delay: float = 1.0) -> None:
        """Raises KeyError for an unknown node, TypeError for one with real containers, and ValueError for an unknown kind."""
        node = self._get_simulated_node(name, kind)
        await self._begin_failure(node, kind, delay)

    async def _begin_failure(self, node: KubeletNode, kind: FailureKind, delay: float = 0.0) -> None:
        self._active[node, kind] += 1
        if kind == "slow":
            self._delays[node] = delay
        if kind != "power":
            assert isinstance(node, SimulatedNode)
            await self._apply_active_failures(node)
        elif self._active[node, kind] == 1:
            await node.kill()

    async def destroy_machine(self, node: KubeletNode) -> None:
        """Begins a power failure that only a new machine can end, so it also works with real containers."""
        await self._begin_failure(node, "power")
        self._delays.pop(node, None)
        for kind in get_args(FailureKind):
            del self._active[node, kind]

    async def repair(self, name: str) -> None:
        """Ends all failures of a node. Raises KeyError for an unknown node."""
        node = self._get_simulated_node(name, "power")
        for kind in set(get_args(FailureKind)) - {"power"}:
            del self._active[node, kind]
        await self._apply_active_failures(node)
        while self._active[node, "power"]:
            await self.end_failure(name, "power")

    async def end_failure(self, name: str, kind: FailureKind) -> None:
        """Ends a failure, if one of this kind is active. Raises KeyError for an unknown node."""
        node = self._get_simulated_node(name, kind)
        if not self._active[node, kind]:
            return
        self._active[node, kind] -= 1
        if kind != "power":
            await self._apply_active_failures(node)
        elif not self._active[node, kind]:
            node.spawn(self._system)
            await self._apply_active_failures(node)  # the restarted node must keep its other active failures

    def _get_simulated_node(self, name: str, kind: FailureKind) -> SimulatedNode:
        """Returns the node. Raises ValueError for an unknown kind, KeyError for an unknown node, and
        TypeError for a real node.
        """
        if kind not in (kinds := get_args(FailureKind)):
            raise ValueError(f"the kind of a failure is one of {', '.join(kinds)}, not {kind!r}")
        node = self._nodes.get(name)
        if node is None:
            raise KeyError(f"no node {name!r} is running: see Cluster.nodes for the names")
        if not isinstance(node, SimulatedNode):
            raise TypeError(
                f"{name} has real containers, and only simulated nodes can fail on request: use kill_node, or choose the runtime simulated"
            )
        return node

    async def _apply_active_failures(self, node: SimulatedNode) -> None:
        await node.set_faults(
            is_cut=self._active[node, "partition"] > 0,
            is_mute=self._active[node, "heartbeats"] > 0,
            delay=self._delays[node] if self._active[node, "slow"] else 0.0,
        )

    # Scheduled failures

    def schedule_for_node(
        self,
        node: KubeletNode,
        plans: Sequence[NodeFailure],
        rng: SeededRandom,
        labels: Mapping[str, str] | None = None,
    ) -> None:
        """Schedules the failures in ``plans`` that apply to this node. Their times are relative to now. If
        ``labels`` is given, it replaces the kubelet's labels when the failures are selected.
        """
        name, now = node.config.node_name, self._system.clock.monotonic()
        for number, plan in enumerate(plans):
            if plan.matches_node(name, labels or node.config.labels):
                own = rng.fork(f"failure {number} of {name}")
                self._schedule_next_failure(_NodeFailureSchedule(node, plan, now, plan.times(own), own))

    def _schedule_next_failure(self, course: _NodeFailureSchedule) -> None:
        found = next(course.times, None)
        if found is not None:
            begin, end = (course.start + each for each in found)
            wait = begin - self._system.clock.monotonic()
            self._system.timers.call_later(wait, self._start_failure, course, end)

    def _start_failure(self, course: _NodeFailureSchedule, end: float) -> None:
        name = course.node.config.node_name
        if not self._tasks.closed and self._nodes.get(name) is course.node:
            self._tasks.start(
                self._inject_failure_and_reschedule(course, end), name=f"{course.plan.kind} of {name}"
            )

    async def _inject_failure_and_reschedule(self, course: _NodeFailureSchedule, end: float) -> None:
        """Makes the node fail until the monotonic time ``end``, and then schedules its next failure."""
        name, kind, clock = course.node.config.node_name, course.plan.kind, self._system.clock
        await self.begin_failure(name, kind, draw_if_distribution(course.plan.delay, course.chance))
        if end < inf:
            await clock.sleep(max(end - clock.monotonic(), 0.0))
            if self._nodes.get(name) is course.node:  # the node may have been replaced
                await self.end_failure(name, kind)
                self._schedule_next_failure(course)


class _NodeFailureSchedule(NamedTuple):
    """The times at which one simulated failure hits one node."""

    node: KubeletNode
    plan: NodeFailure
    start: float
    """A monotonic time."""
    times: Iterator[tuple[float, float]]
    """Yields each (begin, end), in seconds after ``start``."""
    chance: SeededRandom
