"""The report's open watches."""

from collections.abc import Collection
from heapq import nlargest
from typing import Final

from msgspec import Struct

from kube.apiserver.authentication.interface import APISERVER, CONTROLLER_MANAGER, NODES, SCHEDULER
from kube.apiserver.backend.watch import OpenWatch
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
    unread_events: int
    revisions_behind: int
    is_behind: bool


class Watches(Struct, frozen=True, rename="camel"):
    count: int
    behind: int
    events_per_second: dict[str, float]
    items: list[WatchRow]


class _Activity(Struct, frozen=True, order=True, gc=False):
    """What a watch did between two samples. Watches with greater values are listed first."""

    is_behind: bool
    events: int
    is_from_client: bool


class WatchSampler:
    """Compares the watches of one API server with their previous sample."""

    def __init__(self) -> None:
        self._previous: dict[int, int] = {}
        """The delivered events by watch number. The watches themselves would keep closed streams alive."""

    def sample(self, open_watches: Collection[OpenWatch], seconds: float) -> Watches:
        """The previous call was ``seconds`` ago."""
        watches = list(open_watches)
        previous, self._previous = self._previous, {}
        totals = dict.fromkeys((*_RECEIVER_BY_USER.values(), "kubelets", "clients"), 0)
        activities = []
        for watch in watches:
            delivered = self._previous[watch.number] = watch.handle.delivered
            events = delivered - previous.get(watch.number, 0)
            receiver = _classify_receiver(watch)
            totals[receiver] += events
            # If more events are unread than have arrived, some have waited since the previous sample.
            is_behind = len(watch.unread) > events or watch.handle.revisions_behind > 0
            activities.append(_Activity(is_behind, events, receiver == "clients"))
        listed = sorted(nlargest(MAX_WATCHES, range(len(watches)), key=activities.__getitem__))
        return Watches(
            count=len(watches),
            behind=sum(each.is_behind for each in activities),
            events_per_second={name: round(total / seconds, 1) for name, total in totals.items()},
            items=[_build_row(watches[index], activities[index], seconds) for index in listed],
        )


def _classify_receiver(watch: OpenWatch) -> str:
    return "kubelets" if NODES in watch.user.groups else _RECEIVER_BY_USER.get(watch.user.username, "clients")


def _build_row(watch: OpenWatch, activity: _Activity, seconds: float) -> WatchRow:
    name = f"metadata.name={watch.name}" if watch.name else ""
    selectors = dict.fromkeys((watch.options.label_selector, watch.options.field_selector, name))
    return WatchRow(
        user=shorten(watch.user.username),
        user_agent=shorten(watch.user_agent),
        receiver=_classify_receiver(watch),
        resource=".".join(filter(None, (watch.resource.plural, watch.resource.group))),
        namespace=shorten(watch.namespace),
        selector=shorten(",".join(filter(None, selectors))),
        events_per_second=round(activity.events / seconds, 1),
        unread_events=len(watch.unread),
        revisions_behind=watch.handle.revisions_behind,
        is_behind=activity.is_behind,
    )
