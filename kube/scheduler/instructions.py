"""The instructions that the scheduler core returns to the actor that performs I/O."""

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
MAX_EVENT_MESSAGE_LENGTH: Final = 1024
"""The maximum length of an event message, in characters."""


class BindPodInstruction(Struct, frozen=True):
    """An instruction to run the binding cycle (Permit, PreBind, Bind) and then call ``on_bound`` or
    ``on_bind_failed``.

    ``again`` is true when retrying a Bind whose result is unknown. Permit and PreBind are then skipped.
    """

    queued: QueuedPod
    pod: Pod
    node_name: str
    state: CycleState
    waits: Mapping[str, float]
    framework: Framework
    again: bool = False


class SchedulingFailureReport(Struct, frozen=True):
    """An instruction to record a FailedScheduling event with the message ``note``. If ``condition`` is not
    None, it is also written to the pod's status.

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
    """The pods to delete from the nominated node. The actor calls ``on_victims_deleted`` or
    ``on_preemption_failed`` afterwards.
    """
    displaced: tuple[Pod, ...] = ()
    """The lower-priority pods that lose their nomination for the nominated node."""
    group: str = ""
    """The UID of the preempting PodGroup, or "" if a single pod preempts. A group's victims may be on several nodes."""
    waiting: tuple[str, ...] = ()
    """The UIDs of the group's pods that are waiting for this preemption."""


class ConsultExtendersInstruction(Struct, frozen=True):
    """An instruction to await ``Scheduler.schedule_with_extenders``. No other pod is scheduled until that
    call returns.
    """

    queued: QueuedPod
    pod: Pod


Decision = BindPodInstruction | SchedulingFailureReport
Instruction = Decision | ConsultExtendersInstruction


def build_unscheduled_condition(pod: Pod, message: str, *, is_error: bool) -> PodCondition | None:
    """Returns the PodScheduled=False condition, or None if the pod already has it. The caller fills in the times."""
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


def truncate_event_message(note: str) -> str:
    return note if len(note) <= MAX_EVENT_MESSAGE_LENGTH else f"{note[: MAX_EVENT_MESSAGE_LENGTH - 4]} ..."
