"""What the scheduler wants to be done for a pod, for the actor that does I/O."""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from kube.api.helpers.pods import POD_SCHEDULED
from kube.api.types.core_v1 import Pod, PodCondition
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.runtime import Framework
from kube.scheduler.queue.queued_pod import QueuedPod

REASON_UNSCHEDULABLE: Final = "Unschedulable"
REASON_SCHEDULER_ERROR: Final = "SchedulerError"
NOTE_LIMIT: Final = 1024
"""The longest message of an event, in characters."""


class Bind(Struct, frozen=True):
    """Run the binding cycle (Permit, PreBind, Bind), then call ``bound`` or ``bind_failed``.

    ``again``: run only Bind, because the result of the first attempt is unknown.
    """

    queued: QueuedPod
    pod: Pod
    node_name: str
    state: CycleState
    waits: Mapping[str, float]
    framework: Framework
    again: bool = False


class Failed(Struct, frozen=True):
    """Write ``note`` as a FailedScheduling event and, unless it is None, the condition into the pod's status.

    ``error`` is the error that a plugin raised.
    """

    queued: QueuedPod
    pod: Pod
    note: str
    condition: PodCondition | None
    scheduler_name: str
    is_error: bool
    error: Exception | None = None
    nominated: str | None = None
    """The new ``nominatedNodeName`` of the pod, or None if it does not change."""
    victims: tuple[Pod, ...] = ()
    """The pods to delete from that node. Call ``preempted`` or ``preemption_failed`` afterwards."""
    displaced: tuple[Pod, ...] = ()
    """The less important pods that lose their nomination for that node."""
    group: str = ""
    """The uid of the PodGroup for which the victims must go, on whichever nodes; "" if it is only for the pod."""
    waiting: tuple[str, ...] = ()
    """The uids of the group's pods that wait for this."""


class Consult(Struct, frozen=True):
    """Await ``Scheduler.consult``, since extenders take part in the decision. Meanwhile no other pod is scheduled."""

    queued: QueuedPod
    pod: Pod


Decision = Bind | Failed
Instruction = Decision | Consult


def new_condition(pod: Pod, message: str, *, is_error: bool) -> PodCondition | None:
    """The condition PodScheduled, or None if the pod has it already. The caller fills in the times."""
    reason = REASON_SCHEDULER_ERROR if is_error else REASON_UNSCHEDULABLE
    wanted = POD_SCHEDULED, "False", reason, message
    if any((each.type, each.status, each.reason, each.message) == wanted for each in pod.status.conditions):
        return None
    return PodCondition(
        type=POD_SCHEDULED,
        status="False",
        reason=reason,
        message=message,
        observed_generation=pod.metadata.generation,
    )


def truncated(note: str) -> str:
    return note if len(note) <= NOTE_LIMIT else f"{note[: NOTE_LIMIT - 4]} ..."
