"""The scheduler's API writes: pod conditions, nominated nodes, and the deletion of preemption victims."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.actors.runtime.context import Context
from kube.api.helpers.pods import DISRUPTION_TARGET
from kube.api.types.core_v1 import Pod, PodCondition
from kube.apimachinery.errors import ApiError, is_not_found, is_uid_mismatch
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.time import time_from_unix_seconds
from kube.base.unpatched import asyncio
from kube.client.event_broadcaster import SourceEventRecorder
from kube.client.events import NORMAL
from kube.client.keys import meta_namespace_key
from kube.client.typed import TypedClient
from kube.scheduler.instructions import SchedulingFailureReport
from kube.scheduler.plugins.default_preemption import DefaultPreemption
from kube.scheduler.preemption.candidates import REASON_PREEMPTION_BY_SCHEDULER
from kube.scheduler.scheduler import Scheduler

MAX_CONCURRENT_STATUS_WRITES: Final = 64
"""The maximum number of concurrent pod status writes."""


class SchedulerWriter:
    """Writes pod statuses and carries out preemptions.

    The ``preempted`` callback receives the outcome of each preemption and its duration in seconds. The
    ``wake`` callback is called when a pod can be retried.
    """

    def __init__(
        self,
        context: Context[Any],
        client: TypedClient,
        core: Scheduler,
        recorders: Mapping[str, SourceEventRecorder],
        *,
        preempted: Callable[[str, float], None],
        wake: Callable[[], None],
    ) -> None:
        self._context = context
        self._client = client
        self._core = core
        self._recorders = recorders
        self._preempted = preempted
        self._wake = wake
        self._statuses: dict[str, SchedulingFailureReport] = {}
        """The latest condition to write for each pod."""
        self._writing = 0

    # Statuses

    def write_unschedulable_status(self, failed: SchedulingFailureReport) -> None:
        """Queues a write of the pod's scheduling failure condition. If the pod fails again before the write,
        only the latest condition is written.
        """
        waiting = self._statuses.get(failed.pod.metadata.uid)
        if waiting is not None and failed.nominated is None:
            failed = replace(failed, nominated=waiting.nominated)
        self._statuses[failed.pod.metadata.uid] = failed
        if self._writing < MAX_CONCURRENT_STATUS_WRITES:
            self._writing += 1
            self._context.tasks.start(self._write_pending_pod_statuses(), name="status")

    async def _write_pending_pod_statuses(self) -> None:
        while self._statuses:
            uid = next(iter(self._statuses))
            failed = self._statuses.pop(uid)
            if self._core.queue.get(uid) is None:
                continue  # the pod was deleted or bound
            status: dict[str, Any] = {}
            if failed.condition is not None:
                status["conditions"] = [self._build_pod_condition_patch(failed.pod, failed.condition)]
            if failed.nominated is not None:
                status["nominatedNodeName"] = failed.nominated or None
            await self._try_patch(failed.pod, status)
        self._writing -= 1

    async def nominate(self, pod: Pod, node: str) -> None:
        """Write the pod's nominated node; "" clears it."""
        await self._try_patch(pod, {"nominatedNodeName": node or None})

    async def _try_patch(self, pod: Pod, status: dict[str, Any]) -> None:
        try:
            await self._patch_status(pod, status)
        except ApiError as error:
            if not is_not_found(error) and not is_uid_mismatch(error):
                self._context.log.warning(
                    "pod status could not be written", pod=meta_namespace_key(pod), error=str(error)
                )

    async def _patch_status(self, pod: Pod, status: dict[str, Any]) -> None:
        """Patches the pod's status. The patch includes the UID, so it can't affect a recreated pod with the
        same name. Raises ApiError.
        """
        metadata = pod.metadata
        await self._client.patch(
            Pod,
            metadata.name,
            {"metadata": {"uid": metadata.uid}, "status": status},
            type="strategic",
            namespace=metadata.namespace,
            subresource="status",
        )

    def _build_pod_condition_patch(self, pod: Pod, condition: PodCondition) -> dict[str, Any]:
        """Returns the patch for a condition, keeping its lastTransitionTime if the status is unchanged."""
        since = time_from_unix_seconds(self._context.clock.now())
        known = find_condition(pod.status.conditions, condition.type)
        if known is not None and known.status == condition.status:
            since = known.last_transition_time or since
        return {
            "type": condition.type,
            "status": condition.status,
            "reason": condition.reason,
            "message": condition.message,
            "observedGeneration": condition.observed_generation or pod.metadata.generation,
            "lastTransitionTime": since,
        }

    # Preemption

    async def preempt(self, failed: SchedulingFailureReport) -> None:
        """Deletes the preemption victims."""
        core, now = self._core, self._context.clock.monotonic
        began, outcome = now(), "success"
        for pod in failed.displaced:
            await self.nominate(pod, "")
        victims = [victim for victim in failed.victims if victim.metadata.deletion_timestamp is None]
        try:
            # Delete all but the last victim concurrently. Then delete the last.
            evictions = (self._evict(victim, failed) for victim in victims[:-1])
            for result in await asyncio.gather(*evictions, return_exceptions=True):
                if isinstance(result, BaseException):
                    raise result
            for victim in victims[-1:]:
                await self._evict(victim, failed)
        except ApiError as error:
            self._context.log.warning(
                "preemption failed", pod=meta_namespace_key(failed.pod), error=str(error)
            )
            outcome = "error"
            core.on_preemption_failed(failed, now())
        else:
            core.on_victims_deleted(failed, now())
        self._preempted(outcome, now() - began)
        self._wake()

    async def _evict(self, victim: Pod, failed: SchedulingFailureReport) -> None:
        """Deletes a preempted pod, and records the reason in a pod condition and an Event. A pod that is
        still waiting to be bound is requeued instead.

        Raises ApiError.
        """
        metadata = victim.metadata
        text = f"Preempted by pod {failed.pod.metadata.uid} on node {failed.nominated}"
        if failed.group:
            text = f"Preempted by podgroup {failed.group} on node cluster"
        waiting = self._core.cycles[failed.scheduler_name].framework.waiting_pods.get(metadata.uid)
        if waiting is not None:
            waiting.preempt(DefaultPreemption.name)
            text += " (in kube-scheduler memory)."
        else:
            try:
                await self._delete_victim(victim, failed)
            except ApiError as error:
                if is_not_found(error) or is_uid_mismatch(error):
                    return
                raise
        self._recorders[failed.scheduler_name].event(victim, NORMAL, "Preempted", text)

    async def _delete_victim(self, victim: Pod, failed: SchedulingFailureReport) -> None:
        metadata, preemptor = victim.metadata, "podgroup" if failed.group else "pod"
        condition = PodCondition(
            type=DISRUPTION_TARGET,
            status="True",
            reason=REASON_PREEMPTION_BY_SCHEDULER,
            message=f"{failed.scheduler_name}: preempting to accommodate a higher priority {preemptor}",
        )
        await self._patch_status(victim, {"conditions": [self._build_pod_condition_patch(victim, condition)]})
        await self._client.delete(
            Pod,
            metadata.name,
            namespace=metadata.namespace,
            preconditions=Preconditions(uid=metadata.uid),
        )
