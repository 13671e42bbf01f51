"""The report's supervision tree."""

import dataclasses
from collections.abc import Iterable
from heapq import nlargest
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from kube.actors.controller import ControllerActor
from kube.actors.runtime.cell import ActorCell
from kube.actors.runtime.introspection import ActorInfo
from kube.actors.runtime.system import ActorSystem, walk_subtrees
from kube.health.ledger import RECENT_SECONDS, shorten

MAX_ACTORS: Final = 100
MAX_KUBELETS: Final = 5
_KUBELET_PREFIX: Final = "kubelet-"
_KUBELETS_PER_SECOND: Final = 1000
"""A larger cluster's kubelets are sampled less often than its other actors, which limits their cost."""

Problem = Literal["", "slow", "failing"]


class ActorRow(Struct, frozen=True, rename="camel"):
    path: str
    kind: str
    is_application: bool
    state: str
    depth: int
    capacity: int
    queued: int
    retries: int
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
    retries: int = 0


class ActorSampler:
    """Compares the actors with their previous sample."""

    def __init__(self, system: ActorSystem, parts: Iterable[object] = ()) -> None:
        """``parts`` includes the user's operators, each of which has an actor system of its own."""
        self._parts = parts
        self._system = system
        self._kubelets: ActorGroup | None = None
        self._kubelets_age = 0.0

    def sample_actors(self, seconds: float) -> ActorGroup:
        """Returns all actors but the kubelets. The previous call was ``seconds`` ago."""
        components = self._system.components.cells
        cells = [components[name] for name in components if not name.startswith(_KUBELET_PREFIX)]
        cells += self._system.list_application_cells()
        activities = [self._sample_cell(cell, cell.describe(), seconds) for cell in walk_subtrees(cells)]
        for part in list(self._parts):
            for name, cell in getattr(part, "list_controller_cells", dict)().items():
                info = dataclasses.replace(cell.describe(), path=f"/{name}", kind="Controller")
                activities.append(self._sample_cell(cell, info, seconds))
        paths = {each.info.path for each in activities}
        for info in reversed(self._system.abandoned):
            if info.path not in paths and info.path[1:] not in components:
                paths.add(info.path)
                activities.append(self._measure_activity(info, (info.handled, info.busy, 0), seconds))
        return self._summarize(activities, [], MAX_ACTORS, seconds)

    def sample_kubelets(self, seconds: float, *, may_reuse: bool) -> ActorGroup:
        """The previous call was ``seconds`` ago."""
        self._kubelets_age += seconds
        age = self._kubelets_age
        if may_reuse and self._kubelets and age < self._kubelets.count / _KUBELETS_PER_SECOND:
            return self._kubelets
        activities, idle_capacities = [], []
        for name, cell in self._system.components.cells.items():
            if not name.startswith(_KUBELET_PREFIX):
                continue
            info = cell.info
            idle = info.handled, info.busy, 0
            cell.reported = cell.reported or idle
            # Describing thousands of idle kubelets would take most of the report's time.
            if cell.reported == idle and not info.last_failure and not cell.mailbox.awake:
                idle_capacities.append(info.capacity)
            else:
                # All kubelets may have been active, and only a running handler's time needs the costly copy.
                info = cell.describe() if cell.mailbox.awake else cell.refresh_info()
                activities.append(self._sample_cell(cell, info, age))
        self._kubelets = self._summarize(activities, idle_capacities, MAX_KUBELETS, age)
        self._kubelets_age = 0.0
        return self._kubelets

    def _sample_cell(self, cell: ActorCell, info: ActorInfo, seconds: float) -> _Activity:
        before = cell.reported or (0, 0.0, 0)
        cell.reported = info.handled, info.busy, info.depth + info.queued
        activity = self._measure_activity(info, before, seconds)
        if not isinstance(controller := cell.actor, ControllerActor):
            return activity
        info.last_failure = info.last_failure or controller.last_error
        problem = "failing" if controller.is_failing else activity.problem
        return replace(activity, problem=problem, retries=controller.retries)

    def _summarize(
        self, activities: list[_Activity], idle_capacities: list[int], limit: int, seconds: float
    ) -> ActorGroup:
        busiest = nlargest(limit, activities, key=lambda each: (bool(each.problem), each.busy, each.handled))
        listed = {each.info.path for each in busiest}
        return ActorGroup(
            count=len(idle_capacities) + len(activities),
            depth=sum(each.info.depth for each in activities),
            capacity=sum(idle_capacities) + sum(each.info.capacity for each in activities),
            messages_per_second=round(sum(each.handled for each in activities) / seconds, 1),
            busy=round(sum(each.busy for each in activities), 4),
            restarts=sum(each.info.restarts for each in activities),
            items=[self._build_row(each, seconds) for each in activities if each.info.path in listed],
        )

    def _measure_activity(self, info: ActorInfo, before: tuple[int, float, int], seconds: float) -> _Activity:
        handled_before, busy_before, waiting_before = before
        handled = info.handled - handled_before
        busy = max(0.0, min(1.0, (info.busy - busy_before) / seconds))
        is_backlogged = min(waiting_before, info.depth + info.queued) > handled
        problem: Problem = ""
        if info.last_failure and self._system.clock.monotonic() - info.failed_at < RECENT_SECONDS:
            problem = "failing"
        elif is_backlogged:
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
            retries=activity.retries,
            messages_per_second=round(activity.handled / seconds, 1),
            busy=round(activity.busy, 4),
            restarts=info.restarts,
            last_failure=shorten(info.last_failure),
            problem=activity.problem,
        )
