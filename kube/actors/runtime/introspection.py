"""Exposes the state of a system's actors as a snapshot, as metrics and as a text tree."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from kube.actors.runtime.supervision import ActorState
from kube.base.metrics import Metrics


@dataclass(slots=True)
class ActorInfo:
    """A snapshot of one actor's statistics."""

    path: str
    """The actor's path in the actor tree."""
    kind: str
    """The name of the actor's class."""
    capacity: int
    """The maximum number of messages in the mailbox."""
    state: str = ActorState.STARTING.value
    """One of `starting`, `running`, `restarting`, `stopping` and `stopped`."""
    depth: int = 0
    """The number of queued messages."""
    high_water: int = 0
    """The largest number of messages that were queued at once."""
    handled: int = 0
    """The number of messages that the actor has handled."""
    restarts: int = 0
    """The number of times that the actor was restarted."""
    dead_letters: int = 0
    """The number of messages that were dropped without being handled."""
    slowest: float = 0.0
    """The longest handling time, in seconds."""
    slowest_message: str = ""
    """The type of the message that took longest."""
    busy: float = 0.0
    """The total seconds in message handlers, including the time that they await something."""
    queued: int = 0
    """The number of ready items in the work queue of a controller or the scheduler."""
    last_failure: str = ""
    """The type and text of the last exception that failed the actor."""
    failed_at: float = 0.0
    """The monotonic time of that failure, on the system's clock."""
    requests: int | None = None
    """The API server's reads and writes of objects since its last start. None for all other actors."""
    coalesced: int = 0
    """The number of messages that a newer one has replaced, and of ticks that `Context.every` has skipped."""

    @property
    def is_alive(self) -> bool:
        return self.state != ActorState.STOPPED.value


def format_tree(actors: Iterable[ActorInfo]) -> str:
    lines = []
    for info in actors:
        *parents, name = info.path[1:].split("/")
        work = f"{info.handled} handled" if info.requests is None else f"{info.requests} requests"
        line = f"{'  ' * len(parents)}{name} ({info.kind}) {info.state}, {work}"
        if info.depth:
            line += f", {info.depth} of {info.capacity} waiting"
        if info.restarts:
            line += f", {info.restarts} restarts"
        lines.append(line)
    return "\n".join(lines)


_METRICS: Final = (
    ("kube_actors", "is_alive", "Running actors"),
    ("kube_actor_mailbox_depth", "depth", "Queued messages"),
    ("kube_actor_mailbox_high_water", "high_water", "The most messages that ever waited in one mailbox"),
    ("kube_actor_messages_handled_total", "handled", "Messages handled"),
    ("kube_actor_restarts_total", "restarts", "Restarts after failures"),
    ("kube_actor_dead_letters_total", "dead_letters", "Messages that were dropped without being handled"),
    ("kube_actor_messages_coalesced_total", "coalesced", "Messages that were merged with a queued one"),
    ("kube_actor_slowest_handler_seconds", "slowest", "The longest that one message or batch took"),
)
"""The name, `ActorInfo` attribute and help text of each metric. Values are aggregated by actor class, to keep
the number of series small.
"""

_AGGREGATED_AS_MAXIMUM: Final = ("high_water", "slowest")


class ActorMetrics:
    """The metrics of all actors, including those that have stopped."""

    def __init__(self, metrics: Metrics, describe: Callable[[], Iterable[ActorInfo]]) -> None:
        self._describe = describe
        self._stopped: dict[str, dict[str, float]] = {attribute: {} for _, attribute, _ in _METRICS}
        """The statistics of stopped actors, as ``{ActorInfo attribute: {actor class: total}}``."""
        for name, attribute, help_ in _METRICS:
            kind = "counter" if name.endswith("_total") else "gauge"
            metrics.register_callback(
                name,
                help_,
                partial(self._collect_samples_by_actor_class, attribute),
                labels=("actor",),
                kind=kind,
            )

    def record_stopped(self, info: ActorInfo) -> None:
        """Adds a stopped actor's statistics to the totals."""
        for attribute, values in self._stopped.items():
            _aggregate_by_actor_class(values, info, attribute)

    def count_dead_letter(self, kind: str) -> None:
        """Counts a message for an actor that `record_stopped` has recorded."""
        self._stopped["dead_letters"][kind] += 1

    def _collect_samples_by_actor_class(self, attribute: str) -> Iterator[tuple[tuple[str, ...], float]]:
        values = dict(self._stopped[attribute])
        for info in self._describe():
            _aggregate_by_actor_class(values, info, attribute)
        return (((kind,), value) for kind, value in values.items())


def _aggregate_by_actor_class(values: dict[str, float], info: ActorInfo, attribute: str) -> None:
    before, value = values.get(info.kind, 0), getattr(info, attribute)
    values[info.kind] = max(before, value) if attribute in _AGGREGATED_AS_MAXIMUM else before + value
