"""An unscheduled pod and its state in the scheduling queue."""

from enum import StrEnum
from typing import Any

from msgspec import Struct

from kube.api.types.core_v1 import Pod


class SubQueueName(StrEnum):
    ACTIVE = "active"
    BACKOFF = "backoff"
    UNSCHEDULABLE = "unschedulable"
    GATED = "gated"
    IN_FLIGHT = "in_flight"


ACTIVE, BACKOFF, UNSCHEDULABLE, GATED, IN_FLIGHT = SubQueueName


class QueuedPod(Struct, eq=False):
    pod: Pod
    timestamp: float
    """The time at which the pod entered its current part of the queue."""
    began: float = 0.0
    """The time at which the pod first became eligible for scheduling."""
    was_flushed: bool = False
    """Whether the pod was requeued by the unschedulable timeout rather than by an event."""
    attempts: int = 0
    rejections: int = 0
    """The number of attempts in which the pod fit on no node."""
    errors: int = 0
    """The number of scheduling attempts that failed with an error since the pod was last found unschedulable.
    After an error, the pod always waits for its full back-off.
    """
    binding: Any = None
    """A binding request whose outcome is unknown. The next attempt sends that request again instead of
    choosing a node.
    """
    error: Exception | None = None
    """An error that a plugin raised while the pod was entering the active queue. The pod's next attempt fails
    with this error.
    """
    events: int = 0
    """The queue's count of cluster events at the start of the pod's scheduling attempt."""
    rejectors: frozenset[str] = frozenset()
    """The plugins that rejected the pod in the last attempt, plus the PreEnqueue plugin that gates the pod, if any."""
    pending: frozenset[str] = frozenset()
    """The plugins that rejected the pod with the status Pending. A cluster event that one of them waits for
    requeues the pod without a back-off.
    """
    gate: str = ""
    """The PreEnqueue plugin that keeps the pod out of the active queue."""
    place: SubQueueName = IN_FLIGHT
    ticket: int = 0
    """A number that identifies the pod's current heap entry. Heap entries for this pod with any other number
    are outdated.
    """
