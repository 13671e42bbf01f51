"""The report's open watches."""

from collections.abc import Mapping
from heapq import nlargest
from itertools import islice
from typing import Final

from msgspec import Struct

from kube.apiserver.authentication.interface import APISERVER, CONTROLLER_MANAGER, NODES, SCHEDULER
from kube.apiserver.backend.watch import OpenWatch
from kube.dashboard.control_plane.sockets import SocketBacklog, sample_backlogs
from kube.dashboard.control_plane.text import shorten

MAX_WATCHES: Final = 50
_RECEIVER_BY_USER: Final = {SCHEDULER: "scheduler", CONTROLLER_MANAGER: "controllers", APISERVER: "apiServer"}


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
    events: int = 0
    is_behind: bool = False
    is_sending: bool = True
    """Whether events may reach the socket after this sample, even if no new ones arrive."""


class WatchSampler:
    """Compares the watches with their previous sample."""

    def __init__(self, watches: Mapping[int, OpenWatch]) -> None:
        self._watches = watches
        self._activities: dict[int, _Activity] = {}

    def sample(self, seconds: float) -> Watches:
        """The previous call was ``seconds`` ago."""
        # A large cluster has thousands of idle informers, which are needed only to fill the list.
        chosen = {
            number: watch
            for number, watch in self._watches.items()
            if watch.unread is not None or watch.handle.delivered != watch.reported
        }
        chosen.update(islice(self._watches.items(), MAX_WATCHES))
        totals = dict.fromkeys((*_RECEIVER_BY_USER.values(), "kubelets", "clients"), 0)
        activities = {}
        backlogs: dict[int, SocketBacklog] = {}
        for number, watch in chosen.items():
            activity = self._activities.get(number) or _create_activity(number, watch)
            activities[number] = activity
            was_sending = activity.is_sending
            _update_activity(activity, watch)
            totals[activity.receiver] += activity.events
            if activity.backlog and (activity.events or was_sending or activity.backlog.unread):
                backlogs[number] = activity.backlog
        sample_backlogs(backlogs.values())
        for number, backlog in backlogs.items():
            activities[number].is_behind |= backlog.is_behind
        self._activities = activities
        listed = nlargest(
            MAX_WATCHES,
            activities.values(),
            key=lambda each: (each.is_behind, each.events, each.receiver == "clients"),
        )
        return Watches(
            count=len(self._watches),
            behind=sum(each.is_behind for each in activities.values()),
            events_per_second={name: round(total / seconds, 1) for name, total in totals.items()},
            items=[_build_row(each, chosen[each.number], seconds) for each in listed],
        )


def _create_activity(number: int, watch: OpenWatch) -> _Activity:
    backlog = SocketBacklog(*watch.addresses) if watch.addresses else None
    return _Activity(number, _classify_receiver(watch), backlog)


def _update_activity(activity: _Activity, watch: OpenWatch) -> None:
    events = watch.handle.delivered - watch.reported
    watch.reported += events
    activity.events = events
    # If more events are unread than have arrived, some have waited since the previous sample.
    activity.is_behind = len(watch.unread or ()) > events or watch.handle.revisions_behind > 0
    activity.is_sending = bool(events or watch.unread)


def _classify_receiver(watch: OpenWatch) -> str:
    return "kubelets" if NODES in watch.user.groups else _RECEIVER_BY_USER.get(watch.user.username, "clients")


def _build_row(activity: _Activity, watch: OpenWatch, seconds: float) -> WatchRow:
    name = f"metadata.name={watch.name}" if watch.name else ""
    selectors = dict.fromkeys((watch.options.label_selector, watch.options.field_selector, name))
    return WatchRow(
        user=shorten(watch.user.username),
        user_agent=shorten(watch.user_agent),
        receiver=activity.receiver,
        resource=".".join(filter(None, (watch.resource.plural, watch.resource.group))),
        namespace=shorten(watch.namespace),
        selector=shorten(",".join(filter(None, selectors))),
        events_per_second=round(activity.events / seconds, 1),
        unread_bytes=0 if activity.backlog is None else activity.backlog.unread,
        unread_events=len(watch.unread or ()),
        revisions_behind=watch.handle.revisions_behind,
        is_behind=activity.is_behind,
    )
