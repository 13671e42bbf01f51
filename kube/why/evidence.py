"""The data collected about a pod, and the findings derived from it."""

from collections.abc import Mapping

from msgspec import Struct, field

from kube.api.types.core_v1 import Event, Node, PersistentVolumeClaim, Pod
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery.time import to_seconds


class WhyFinding(Struct, frozen=True, rename="camel"):
    """One reason for an object's state, described in a sentence."""

    reason: str
    """The Kubernetes reason string, where a standard one exists."""
    text: str
    """A sentence that describes the reason."""
    advice: str = ""
    """A suggested fix, or empty if the fix is not certain."""
    lines: tuple[str, ...] = ()
    """Related output, such as the tail of a log."""


class PodEvidence(Struct, frozen=True):
    pod: Pod
    now: float
    """The current time as a Unix timestamp."""
    events: tuple[Event, ...] = ()
    """The events of the pod and its PVCs, oldest first."""
    node: Node | None = None
    """The pod's node, or None if the pod is unscheduled or the node does not exist."""
    claims: Mapping[str, PersistentVolumeClaim | None] = field(default_factory=dict)
    """The PVCs that the pod references, by name. The value is None if the PVC does not exist."""
    logs: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The last log lines of each failed container."""
    group: PodGroup | None = None
    """The pod's PodGroup. It is set only for unscheduled pods."""
    held_back: str = ""
    """Why the scheduler does not consider the pod yet."""

    def find_last_event(
        self, *reasons: str, container: str = "", about: str = "", text: str = ""
    ) -> Event | None:
        """Returns the newest event with one of these reasons, or None.

        ``container`` filters by container name, ``about`` by involved object name (the pod by default), and
        ``text`` by a substring of the message.
        """
        for event in reversed(self.events):
            involved = event.involved_object
            if (
                event.reason in reasons
                and involved.name == (about or self.pod.metadata.name)
                and (not container or f"{{{container}}}" in involved.field_path)
                and text in event.message
            ):
                return event
        return None


def event_last_seen_time(event: Event) -> float:
    """Returns the Unix time of the event's last occurrence. The time is truncated to whole seconds, because
    not all events record fractions of a second.
    """
    moment = event.series.last_observed_time if event.series is not None else event.last_timestamp
    moment = moment or event.event_time or event.metadata.creation_timestamp
    return to_seconds(moment) // 1 if moment else 0.0


def event_first_seen_time(event: Event) -> float:
    """Returns the Unix time of the event's first occurrence, in whole seconds."""
    moment = event.first_timestamp or event.event_time or event.metadata.creation_timestamp
    return to_seconds(moment) // 1 if moment else 0.0
