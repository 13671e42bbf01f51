"""Detects runs whose pods compete for too few nodes. Which of them stay pending is a race, not the operator's
choice.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from kube.shake.core.records import ObjectRef, RecordedRun

LOST_RACE_REASON: Final = "other pods got the nodes than in the expected state; use more --nodes"


def has_other_pods_pending(expected: Sequence[RecordedRun], reached: RecordedRun) -> bool:
    """Returns whether, compared with each expected state, one unschedulable pod has taken the place of another."""
    pending = _unschedulable_pods(reached)
    return all(pending - usual and usual - pending for usual in map(_unschedulable_pods, expected))


def describe_unschedulable_pods(baseline: Sequence[RecordedRun]) -> list[str]:
    """Returns a note if pods fit on no node at the end of every baseline run."""
    pending = [_unschedulable_pods(run) for run in baseline]
    if not (pending and all(pending)):
        return []
    return [
        f"Even without faults, {min(pending[0])} fits on no node. More --nodes may let the operator get further."
    ]


def _unschedulable_pods(run: RecordedRun) -> set[ObjectRef]:
    return {
        ref
        for ref, encoded in run.objects
        if ref.kind == "Pod"
        for condition in msgspec.json.decode(encoded).get("status", {}).get("conditions", ())
        if condition.get("reason") == "Unschedulable"
    }


def describe_waiting_containers(baseline: Sequence[RecordedRun]) -> list[str]:
    """Returns a note for each image whose container does not run at the end of the last baseline run."""
    reasons = {}
    for encoded in sorted(
        encoded for run in baseline[-1:] for ref, encoded in run.objects if ref.kind == "Pod"
    ):
        status = msgspec.json.decode(encoded).get("status", {})
        for container in (*status.get("containerStatuses", ()), *status.get("initContainerStatuses", ())):
            if waiting := container.get("state", {}).get("waiting"):
                reasons[container["image"]] = waiting.get("message") or waiting.get("reason")
    return [
        f"A container of {image} does not run, so the operator was tested without it: {reason}. "
        f"--program {image}=COMMAND runs a host program in its place."
        for image, reason in reasons.items()
    ]
