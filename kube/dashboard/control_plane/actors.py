"""The report's supervision tree."""

from heapq import nlargest
from typing import Final, Literal

from msgspec import Struct

from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.system import ActorSystem
from kube.dashboard.control_plane.text import shorten

MAX_ACTORS: Final = 100
MAX_KUBELETS: Final = 5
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


class _Activity(Struct, frozen=True, order=True, gc=False):
    """What an actor did between two samples. Actors with greater values are listed first."""

    has_problem: bool = False
    busy: float = 0.0
    handled: int = 0
    problem: Problem = ""


_IDLE: Final = _Activity()


class ActorSampler:
    """Compares the actors with their previous sample."""

    def __init__(self, system: ActorSystem) -> None:
        self._system = system
        self._previous: dict[str, tuple[int, float, int]] = {}
        """The handled messages, busy seconds and waiting work of each path."""

    def sample(self, seconds: float) -> tuple[ActorGroup, ActorGroup]:
        """Returns the kubelets and all other actors. The previous call was ``seconds`` ago."""
        infos = {info.path: info for info in self._system.describe()}
        for info in reversed(self._system.abandoned):
            infos.setdefault(info.path, info)
        kubelets: list[ActorInfo] = []
        others: list[ActorInfo] = []
        for info in infos.values():
            (kubelets if info.kind == "Kubelet" else others).append(info)
        groups = (
            self._summarize(kubelets, MAX_KUBELETS, seconds),
            self._summarize(others, MAX_ACTORS, seconds),
        )
        self._previous = {
            path: (info.handled, info.busy, info.depth + info.queued) for path, info in infos.items()
        }
        return groups

    def _summarize(self, infos: list[ActorInfo], limit: int, seconds: float) -> ActorGroup:
        activities = [self._measure_activity(info, seconds) for info in infos]
        listed = sorted(nlargest(limit, range(len(infos)), key=activities.__getitem__))
        return ActorGroup(
            count=len(infos),
            depth=sum(info.depth for info in infos),
            capacity=sum(info.capacity for info in infos),
            messages_per_second=round(sum(each.handled for each in activities) / seconds, 1),
            busy=round(sum(each.busy for each in activities), 4),
            restarts=sum(info.restarts for info in infos),
            items=[self._build_row(infos[index], activities[index], seconds) for index in listed],
        )

    def _measure_activity(self, info: ActorInfo, seconds: float) -> _Activity:
        handled_before, busy_before, waiting_before = self._previous.get(info.path, (0, 0.0, 0))
        if (info.handled, info.busy) == (handled_before, busy_before) and not (
            waiting_before or info.last_failure
        ):
            return _IDLE
        # The counters begin again if a new actor has taken the path.
        handled = max(0, info.handled - handled_before)
        busy = max(0.0, min(1.0, (info.busy - busy_before) / seconds))
        is_backlogged = min(waiting_before, info.depth + info.queued) > handled
        problem: Problem = ""
        if info.last_failure and self._system.clock.monotonic() - info.failed_at < _RECENT_FAILURE_SECONDS:
            problem = "failing"
        elif is_backlogged or busy >= _SLOW_BUSY_FRACTION:
            problem = "slow"
        return _Activity(bool(problem), busy, handled, problem)

    def _build_row(self, info: ActorInfo, activity: _Activity, seconds: float) -> ActorRow:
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
