"""The report's open watches."""

from heapq import nlargest
from itertools import takewhile
from typing import Final

from msgspec import Struct

from kube.apiserver.authentication.interface import APISERVER, CONTROLLER_MANAGER, NODES, SCHEDULER
from kube.apiserver.backend.watch import OpenWatch
from kube.dashboard.control_plane.sockets import SocketBacklog, sample_backlogs
from kube.health.ledger import shorten

MAX_WATCHES: Final = 50
_KUBELET_WATCHES_PER_SECOND: Final = 2000
"""Each in-process kubelet has two watches. In a larger cluster, they are sampled less often than the others."""
_RECEIVER_BY_USER: Final = frozendict(
    {SCHEDULER: "scheduler", CONTROLLER_MANAGER: "controllers", APISERVER: "apiServer"}
)


class WatchRow(Struct, frozen=True, rename="camel"):
    user: str
    user_agent: str
    receiver: str
    resource: str
    namespace: str
    selector: str
    events_per_second: float
    unread_bytes: int
    unread_events: int
    revisions_behind: int
    is_behind: bool


class Watches(Struct, frozen=True, rename="camel"):
    count: int
    behind: int
    events_per_second: dict[str, float]
    items: list[WatchRow]


class _Activity(Struct, gc=False):
    """What a watch did between two samples. It does not refer to the watch, which may close before the next one."""

    number: int
    receiver: str
    backlog: SocketBacklog | None
    events_per_second: float = 0.0
    is_behind: bool = False
    is_sending: bool = True
    """Whether events may reach the socket after this sample, even if no new ones arrive."""


class WatchSampler:
    """Compares the watches with their previous sample."""

    def __init__(self, watches: dict[int, OpenWatch]) -> None:
        """The keys of ``watches`` are ascending numbers."""
        self._watches = watches
        self._last_number = -1
        self._activities: dict[int, _Activity] = {}
        """All watches but those of in-process kubelets."""
        self._kubelet_activities: list[_Activity] = []
        self._kubelets_age = 0.0

    def sample(self, seconds: float, *, may_reuse: bool) -> Watches:
        """The previous call was ``seconds`` ago."""
        self._add_new_watches()
        self._update_activities(seconds)
        self._kubelets_age += seconds
        period = (len(self._watches) - len(self._activities)) / _KUBELET_WATCHES_PER_SECOND
        if not may_reuse or self._kubelets_age >= period:
            self._sample_kubelet_watches()
        activities = list(self._activities.values())
        activities += (each for each in self._kubelet_activities if each.number in self._watches)
        totals = dict.fromkeys((*_RECEIVER_BY_USER.values(), "kubelets", "clients"), 0.0)
        for activity in activities:
            totals[activity.receiver] += activity.events_per_second
        listed = nlargest(
            MAX_WATCHES,
            activities,
            key=lambda each: (each.is_behind, each.events_per_second, each.receiver == "clients"),
        )
        return Watches(
            count=len(self._watches),
            behind=sum(each.is_behind for each in activities),
            events_per_second={name: round(total, 1) for name, total in totals.items()},
            items=[_build_row(each, self._watches[each.number]) for each in listed],
        )

    def _add_new_watches(self) -> None:
        for number in sorted(takewhile(lambda each: each > self._last_number, reversed(self._watches))):
            self._last_number = number
            watch = self._watches[number]
            if watch.unread is not None or _classify_receiver(watch) != "kubelets":
                self._activities[number] = _create_activity(number, watch)

    def _update_activities(self, seconds: float) -> None:
        backlogs: dict[int, SocketBacklog] = {}
        for activity in list(self._activities.values()):
            watch = self._watches.get(activity.number)
            if watch is None:
                del self._activities[activity.number]
                continue
            was_sending = activity.is_sending
            _update_activity(activity, watch, seconds)
            if activity.backlog and (activity.is_sending or was_sending or activity.backlog.unread):
                backlogs[activity.number] = activity.backlog
        sample_backlogs(backlogs.values())
        for number, backlog in backlogs.items():
            self._activities[number].is_behind |= backlog.is_behind

    def _sample_kubelet_watches(self) -> None:
        activities: list[_Activity] = []
        for number, watch in self._watches.items():
            # Idle ones are needed only to fill the list.
            is_needed = watch.handle.delivered != watch.reported or len(activities) < MAX_WATCHES
            if is_needed and number not in self._activities:
                activity = _create_activity(number, watch)
                _update_activity(activity, watch, self._kubelets_age)
                activities.append(activity)
        self._kubelet_activities = activities
        self._kubelets_age = 0.0


def _create_activity(number: int, watch: OpenWatch) -> _Activity:
    backlog = (
        SocketBacklog(watch.addresses[0], watch.addresses[1], watch.measure_unread)
        if watch.addresses
        else None
    )
    return _Activity(number, _classify_receiver(watch), backlog)


def _update_activity(activity: _Activity, watch: OpenWatch, seconds: float) -> None:
    events = watch.handle.delivered - watch.reported
    watch.reported += events
    activity.events_per_second = events / seconds
    # If more events are unread than have arrived, some have waited since the previous sample.
    activity.is_behind = len(watch.unread or ()) > events or watch.handle.revisions_behind > 0
    activity.is_sending = bool(events or watch.unread)


def _classify_receiver(watch: OpenWatch) -> str:
    return "kubelets" if NODES in watch.user.groups else _RECEIVER_BY_USER.get(watch.user.username, "clients")


def _build_row(activity: _Activity, watch: OpenWatch) -> WatchRow:
    name = f"metadata.name={watch.name}" if watch.name else ""
    selectors = dict.fromkeys((watch.options.label_selector, watch.options.field_selector, name))
    return WatchRow(
        user=shorten(watch.user.username),
        user_agent=shorten(watch.user_agent),
        receiver=activity.receiver,
        resource=".".join(filter(None, (watch.resource.plural, watch.resource.group))),
        namespace=shorten(watch.namespace),
        selector=shorten(",".join(filter(None, selectors))),
        events_per_second=round(activity.events_per_second, 1),
        unread_bytes=0 if activity.backlog is None else activity.backlog.unread,
        unread_events=len(watch.unread or ()),
        revisions_behind=watch.handle.revisions_behind,
        is_behind=activity.is_behind,
    )
