"""Schedules the pending pods of a PodGroup together: either enough of them get nodes at once, or no pod does.

If too few pods fit, plugins may preempt other pods for the whole group. Semantics:
pkg/scheduler/schedule_one_podgroup.go; KEP-4671, KEP-5710.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.status import Code, Status
from kube.scheduler.nominations import Nominations
from kube.scheduler.plugins.gang_scheduling import GangScheduling
from kube.scheduler.preemption.gang import GangPreemptionInput, GangPreemptionResult
from kube.scheduler.queue.queued_pod import QueuedPod
from kube.scheduler.queue.scheduling_queue import SchedulingQueue
from kube.scheduler.schedule_one import PlacementResult, RejectionResult, SchedulingCycle

_UNSCHEDULABLE: Final = "pod group is unschedulable"


class PodSchedulingAttempt(Struct):
    queued: QueuedPod
    result: PlacementResult | RejectionResult | Exception
    """The outcome, or the exception that a plugin raised."""


class GangSchedulingOutcome(Struct):
    """The outcome for a whole group. ``why`` explains why too few pods got a node, and is empty on success.
    ``victims`` must be preempted for the group to fit.
    """

    of_pods: list[PodSchedulingAttempt] = field(default_factory=list)
    why: str = ""
    victims: tuple[Pod, ...] = ()


class GangSchedulingCycle:
    def __init__(
        self,
        gangs: GangScheduling,
        cycle: SchedulingCycle,
        queue: SchedulingQueue,
        nominations: Nominations,
        run_one: Callable[[Pod], PlacementResult | RejectionResult],
    ) -> None:
        self._gangs = gangs
        self._cycle = cycle
        self._queue = queue
        self._nominations = nominations
        self._run_one = run_one

    def run(self, first: QueuedPod) -> GangSchedulingOutcome:
        """Schedules the PodGroup of the pod ``first``, which the caller has just popped from the queue. This
        method pops the group's other pods.
        """
        status = self._gangs.pre_enqueue(first.pod)
        if not status.is_success:  # the PodGroup or some of its pods were deleted after this pod was queued
            return GangSchedulingOutcome([PodSchedulingAttempt(first, _gang_rejection(status.message))])
        members = self._gangs.members(first.pod)
        taken = (first if uid == first.pod.metadata.uid else self._queue.pop_by_uid(uid) for uid in members)
        waiting = [queued for queued in taken if queued is not None]
        fault = self._gangs.validate_group(first.pod)
        if fault:
            self._gangs.record_attempt(first.pod, "error", fault)
            return GangSchedulingOutcome(
                [PodSchedulingAttempt(queued, PluginError(fault)) for queued in waiting]
            )
        held = {uid: node for uid in members if (node := self._nominations.nominated_node(uid))}
        found = self._try_schedule_gang_members(waiting)
        if not found.why:
            self._gangs.record_attempt(first.pod, "scheduled")
            return found
        self._unreserve_all(found.of_pods)
        error = next((each.result for each in found.of_pods if isinstance(each.result, Exception)), None)
        if error is not None:
            why = f"failed to schedule other pod from a pod group: {error}"
            self._gangs.record_attempt(first.pod, "error", why)
            return self._fail_all_pods(found, waiting, PluginError(why), {})
        room = self._preempt_for_group(first.pod, waiting, found, held)
        if room is not None and not room.victims and room.nodes != held:
            # Placing the pods one by one failed, but the preemption search found a placement that needs no
            # victims. Nominate those nodes and try again.
            self._nominate(waiting, room.nodes)
            placed = self._try_schedule_gang_members(waiting)
            if not placed.why:
                self._gangs.record_attempt(first.pod, "scheduled")
                return placed
            self._unreserve_all(placed.of_pods)
        result = "unschedulable" if room is None else "waiting_on_preemption"
        self._gangs.record_attempt(first.pod, result, found.why)
        return self._fail_all_pods(found, waiting, None, {} if room is None else room.nodes)

    def _nominate(self, waiting: Sequence[QueuedPod], nodes: Mapping[str, str]) -> None:
        """Nominates each pod for its node in ``nodes``, which is keyed by pod UID."""
        for queued in waiting:
            if node := nodes.get(queued.pod.metadata.uid):
                self._nominations.put(queued.pod, node)

    def _try_schedule_gang_members(self, waiting: Sequence[QueuedPod]) -> GangSchedulingOutcome:
        """Schedules the pods one by one, stopping early once minCount can no longer be reached."""
        found = GangSchedulingOutcome()
        pod = waiting[0].pod
        minimum, members = self._gangs.min_count(pod), self._gangs.members(pod)
        scheduled = sum(self._cycle.cache.get(uid) is not None for uid in members)
        before, remaining = scheduled, len(waiting)
        for queued in waiting:
            if scheduled + remaining < minimum:
                break
            result = self._try_schedule_pod(queued)
            found.of_pods.append(PodSchedulingAttempt(queued, result))
            if isinstance(result, Exception):
                found.why = str(result) or type(result).__name__
                return found
            remaining -= 1
            scheduled += isinstance(result, PlacementResult)
        if scheduled < minimum:
            found.why = (
                f"minCount ({minimum}) cannot be satisfied: {scheduled} scheduled, {remaining} remaining"
            )
        elif scheduled == before:
            found.why = _UNSCHEDULABLE
        return found

    def _try_schedule_pod(self, queued: QueuedPod) -> PlacementResult | RejectionResult | Exception:
        try:
            if queued.error is not None:
                raise queued.error
            return self._run_one(queued.pod)
        except Exception as error:  # noqa: BLE001  # a plugin error fails only this group
            return error

    def _unreserve_all(self, attempts: Sequence[PodSchedulingAttempt]) -> None:
        for attempt in reversed(attempts):
            result = attempt.result
            if isinstance(result, PlacementResult):
                self._cycle.unreserve(attempt.queued.pod, result.state, result.node_name)

    # Preemption

    def _preempt_for_group(
        self, pod: Pod, waiting: Sequence[QueuedPod], found: GangSchedulingOutcome, held: Mapping[str, str]
    ) -> GangPreemptionResult | None:
        """Asks the plugins which pods to preempt so that the PodGroup fits. If that fails, appends their
        reason to ``found.why``.
        """
        for uid in held:
            self._nominations.remove_nomination(uid)
        pods = [queued.pod for queued in waiting]

        def try_scheduling_group() -> tuple[list[tuple[Pod, PlacementResult]], str]:
            tried = self._try_schedule_gang_members(waiting)
            # The attempt may have removed the nominated pods from the cache, so add them back.
            self._nominations.assume_nominations_pod_must_respect(pod)
            placed = [
                (each.queued.pod, each.result)
                for each in tried.of_pods
                if isinstance(each.result, PlacementResult)
            ]
            return placed, tried.why

        self._nominations.assume_nominations_pod_must_respect(pod)
        trial = GangPreemptionInput(
            self._cycle, pods, self._gangs.group_priority(pod), held, try_scheduling_group
        )
        for plugin in self._cycle.framework.post_filter:
            if not hasattr(plugin, "post_filter_group"):
                continue
            room, status = plugin.post_filter_group(trial)
            if status.reasons:
                found.why = f"{found.why}, {status.message}"
            if room is not None:
                found.victims = room.victims
                return room  # type: ignore[no-any-return]  # the result of a user's plugin is untyped
        # Preemption failed, so restore the earlier nominations. Without a nomination, the failure handler
        # would not clear the pod's nominatedNodeName.
        self._nominate(waiting, held)
        return None

    def _fail_all_pods(
        self,
        found: GangSchedulingOutcome,
        waiting: Sequence[QueuedPod],
        error: Exception | None,
        nodes: Mapping[str, str],
    ) -> GangSchedulingOutcome:
        """Marks every pod of the group as failed. ``nodes`` maps pod UIDs to the nodes nominated by preemption."""
        tried = {attempt.queued.pod.metadata.uid: attempt.result for attempt in found.of_pods}
        failures: list[PodSchedulingAttempt] = []
        for queued in waiting:
            uid = queued.pod.metadata.uid
            result = tried.get(uid)
            if error is not None:
                failure: RejectionResult | Exception = result if isinstance(result, Exception) else error
            elif isinstance(result, RejectionResult):
                failure = replace(result, nominated=nodes.get(uid, ""))
            else:
                is_alone = isinstance(result, PlacementResult) and not nodes
                text = f"{_UNSCHEDULABLE}, {found.why}" if is_alone else found.why
                failure = _gang_rejection(text, nodes.get(uid, ""))
            failures.append(PodSchedulingAttempt(queued, failure))
        return replace(found, of_pods=failures)


def _gang_rejection(message: str, nominated: str = "") -> RejectionResult:
    status = Status(Code.UNSCHEDULABLE, (message,), GangScheduling.name)
    return RejectionResult(status, message, frozenset({GangScheduling.name}), nominated=nominated)
