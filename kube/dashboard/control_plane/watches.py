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


class _Activity(Struct, frozen=True, gc=False):
    """What a watch did between two samples."""

    position: int
    watch: OpenWatch
    receiver: str
    events: int
    is_behind: bool


def sample_watches(watches: Collection[OpenWatch], seconds: float) -> Watches:
    """Compares the watches with their previous sample, which was taken ``seconds`` ago."""
    totals = dict.fromkeys((*_RECEIVER_BY_USER.values(), "kubelets", "clients"), 0)
    activities = []
    for position, watch in enumerate(watches):
        events = watch.handle.delivered - watch.reported
        if not events and watch.unread is None and position >= MAX_WATCHES:
            continue  # an idle informer, of which a large cluster has thousands
        watch.reported += events
        receiver = _classify_receiver(watch)
        totals[receiver] += events
        # If more events are unread than have arrived, some have waited since the previous sample.
        is_behind = len(watch.unread or ()) > events or watch.handle.revisions_behind > 0
        activities.append(_Activity(position, watch, receiver, events, is_behind))
    listed = nlargest(
        MAX_WATCHES, activities, key=lambda each: (each.is_behind, each.events, each.receiver == "clients")
    )
    return Watches(
        count=len(watches),
        behind=sum(each.is_behind for each in activities),
        events_per_second={name: round(total / seconds, 1) for name, total in totals.items()},
        items=[_build_row(each, seconds) for each in sorted(listed, key=lambda each: each.position)],
    )


def _classify_receiver(watch: OpenWatch) -> str:
    return "kubelets" if NODES in watch.user.groups else _RECEIVER_BY_USER.get(watch.user.username, "clients")


def _build_row(activity: _Activity, seconds: float) -> WatchRow:
    watch = activity.watch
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
        unread_events=len(watch.unread or ()),
        revisions_behind=watch.handle.revisions_behind,
        is_behind=activity.is_behind,
    )
