"""The report's supervision tree."""

from heapq import nlargest
from typing import Final, Literal

from msgspec import Struct

from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.system import ActorSystem
from kube.dashboard.control_plane.text import shorten

MAX_ACTORS: Final = 100
MAX_KUBELETS: Final = 5
_KUBELET: Final = "Kubelet"
_SLOW_BUSY_FRACTION: Final = 0.8
_RECENT_FAILURE_SECONDS: Final = 60.0

Problem = Literal["", "slow", "failing"]


class ActorRow(Struct, frozen=True, rename="camel"):
    path: str
    kind: str
    is_application: bool
    state: str
    depth: int
    capacity: int
    queued: int
    messages_per_second: float
    busy: float
    restarts: int
    last_failure: str
    problem: Problem


class ActorGroup(Struct, frozen=True, rename="camel"):
    """The sums of a group of actors, and the rows of its busiest ones."""

    count: int
    depth: int
    capacity: int
    messages_per_second: float
    busy: float
    restarts: int
    items: list[ActorRow]


class _Activity(Struct, frozen=True, gc=False):
    """What an actor did between two samples."""

    info: ActorInfo
    busy: float
    handled: int
    problem: Problem


class ActorSampler:
    """Compares the actors with their previous sample."""

    def __init__(self, system: ActorSystem) -> None:
        self._system = system
        self._previous: dict[str, tuple[int, float, int]] = {}
        """The handled messages, busy seconds and waiting work of each path."""

    def sample(self, seconds: float) -> tuple[ActorGroup, ActorGroup]:
        """Returns the kubelets and all other actors. The previous call was ``seconds`` ago."""
        previous, current = self._previous, {}
        described: list[ActorInfo] = []
        idle_kubelets: list[ActorInfo] = []
        for cell in self._system.walk_cells():
            info = cell.info
            # Describing thousands of idle kubelets would take most of the report's time.
            if info.kind == _KUBELET and not info.last_failure and not cell.mailbox.awake:
                before = previous.get(info.path)
                if before is None or before == (info.handled, info.busy, 0):
                    current[info.path] = before or (info.handled, info.busy, 0)
                    idle_kubelets.append(info)
                    continue
            info = cell.describe()
            described.append(info)
            current[info.path] = info.handled, info.busy, info.depth + info.queued
        for info in reversed(self._system.abandoned):
            if info.path not in current:
                described.append(info)
                current[info.path] = info.handled, info.busy, 0
        activities = [self._measure_activity(info, seconds) for info in described]
        self._previous = current
        kubelets = [each for each in activities if each.info.kind == _KUBELET]
        others = [each for each in activities if each.info.kind != _KUBELET]
        return self._summarize(kubelets, idle_kubelets, MAX_KUBELETS, seconds), self._summarize(
            others, [], MAX_ACTORS, seconds
        )

    def _summarize(
        self, activities: list[_Activity], idle: list[ActorInfo], limit: int, seconds: float
    ) -> ActorGroup:
        busiest = nlargest(limit, activities, key=lambda each: (bool(each.problem), each.busy, each.handled))
        listed = {each.info.path for each in busiest}
        infos = idle + [each.info for each in activities]
        return ActorGroup(
            count=len(infos),
            depth=sum(each.info.depth for each in activities),
            capacity=sum(info.capacity for info in infos),
            messages_per_second=round(sum(each.handled for each in activities) / seconds, 1),
            busy=round(sum(each.busy for each in activities), 4),
            restarts=sum(each.info.restarts for each in activities),
            items=[self._build_row(each, seconds) for each in activities if each.info.path in listed],
        )

    def _measure_activity(self, info: ActorInfo, seconds: float) -> _Activity:
        handled_before, busy_before, waiting_before = self._previous.get(info.path, (0, 0.0, 0))
        # The counters begin again if a new actor has taken the path.
        handled = max(0, info.handled - handled_before)
        busy = max(0.0, min(1.0, (info.busy - busy_before) / seconds))
        is_backlogged = min(waiting_before, info.depth + info.queued) > handled
        problem: Problem = ""
        if info.last_failure and self._system.clock.monotonic() - info.failed_at < _RECENT_FAILURE_SECONDS:
            problem = "failing"
        elif is_backlogged or busy >= _SLOW_BUSY_FRACTION:
            problem = "slow"
        return _Activity(info, busy, handled, problem)

    def _build_row(self, activity: _Activity, seconds: float) -> ActorRow:
        info = activity.info
        return ActorRow(
            path=shorten(info.path),
            kind=shorten(info.kind),
            is_application=info.path.split("/")[1] not in self._system.components.cells,
            state=info.state,
            depth=info.depth,
            capacity=info.capacity,
            queued=info.queued,
            messages_per_second=round(activity.handled / seconds, 1),
            busy=round(activity.busy, 4),
            restarts=info.restarts,
            last_failure=shorten(info.last_failure),
            problem=activity.problem,
        )
