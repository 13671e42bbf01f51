"""Runs the lifecycle of one pod on a node. A worker is not an actor but a small object of its kubelet.

Semantics: pkg/kubelet/pod_workers.go. A pod is synced, then terminating, then terminated, and never goes back.
"""

import asyncio
from collections.abc import Coroutine, Iterator
from enum import Enum
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_phase_terminal
from kube.api.types.core_v1 import Pod, PodStatus
from kube.base.checkpoints import checkpoint
from kube.base.timers import Timer
from kube.kubelet import events
from kube.kubelet.containers.prober import Prober
from kube.kubelet.host import WorkerHost
from kube.kubelet.node.admission import Rejection
from kube.kubelet.node.eviction import disrupted_status
from kube.kubelet.node.state import NodeState
from kube.kubelet.node.status import NETWORK_NOT_READY
from kube.kubelet.pods.kuberuntime import PodRuntime, start_time_of
from kube.kubelet.pods.preemptor import Preemptor
from kube.kubelet.pods.retries import Retries
from kube.kubelet.pods.status import generate_pod_status, rejected_status, terminated_status
from kube.kubelet.pods.status_manager import StatusManager, own_part

EVICTION_GRACE: Final = 1.0
"""Seconds that an evicted pod has to stop."""


class Stage(Enum):
    ADMISSION = "Admission"
    SYNC = "SyncPod"
    TERMINATING = "TerminatingPod"
    TERMINATED = "TerminatedPod"


class PodWorker:
    """Has a task only while there is something to do. A failure affects only this pod, and is retried with back-off."""

    def __init__(self, pod: Pod, node: NodeState, manager: StatusManager, host: WorkerHost) -> None:
        self.pod = pod
        """The newest known version, from the watch or from the answer to a write."""
        self.stage = Stage.ADMISSION
        self.removed = False
        """The pod no longer exists in the API."""
        self._node = node
        self._manager = manager
        self._host = host
        self._runtime = PodRuntime(pod, node)
        self._written: PodStatus | None = None
        """The status that was last written, or is being written."""
        self._dirty = False
        """Another pass has to follow."""
        self._running = False
        self._timer: Timer | None = None
        self._retries: Retries | None = None
        self._rejection: Rejection | None = None
        self._preemptor: Preemptor | None = None
        self._kill: asyncio.Task[None] | None = None
        self._grace = float("inf")
        self._is_deleted = False
        """The worker has sent the final delete."""
        self._disruption = ""
        """The message of the condition DisruptionTarget, if the kubelet has evicted the pod."""

    # The pod's lifecycle

    def wake(self) -> None:
        """Schedule a pass. Passes run one at a time."""
        self._dirty = True
        if not self._running and not self._host.stopping:
            self._running = True
            self._host.start(self._run(), self.pod.metadata.name)

    async def _run(self) -> None:
        while self._dirty:
            await checkpoint(queue="pods")
            self._dirty = False
            self.cancel_timer()
            try:
                with self._node.helper.measure_pass(self.pod):
                    await self._pass()
            except Exception as error:  # noqa: BLE001  # any failure affects only this pod
                self._failed(events.FAILED_SYNC, "error syncing pod", error)
        self._running = False

    async def _pass(self) -> None:
        """Do all that can be done now."""
        if self.stage is Stage.ADMISSION:
            await self._admit()
        if self.stage is Stage.SYNC:
            await self._sync()
        if self.stage is Stage.TERMINATING:
            self._terminate()
            await self._follow_readiness()
        elif self.stage is Stage.TERMINATED:
            await self._finish()

    async def _admit(self) -> None:
        """Decide once whether the pod may run here. One with a start time was admitted by an earlier kubelet."""
        node = self._node
        if self._rejection is None and self.pod.status.start_time is None and not self._is_over():
            rejection = node.admit(self.pod)
            if rejection is not None:
                await self._host.read_node()  # the known Node may be outdated
                rejection = node.admit(self.pod)
            if rejection is not None:
                self._preemptor = self._preemptor or Preemptor(node, self._host)
                rejection = self._preemptor.make_room(self.pod, rejection)
                if rejection is None:
                    return
            if rejection is None:
                node.deferred.pop(self.pod.metadata.uid, None)
                node.usage.add(self.pod)
            else:
                self._event(rejection.reason, rejection.message)
            self._rejection = rejection
        if self._rejection is None:
            self.stage = Stage.SYNC
            return
        reason, message = self._rejection.reason, self._rejection.message
        await self._write(rejected_status(self.pod, reason, message, node.clock.now()))
        self.stage = Stage.TERMINATED

    def _is_over(self) -> bool:
        """Whether the pod has ended or was deleted, so that its containers must not run."""
        pod = self.pod
        return (
            self.removed or pod.metadata.deletion_timestamp is not None or is_phase_terminal(pod.status.phase)
        )

    async def _sync(self) -> None:
        """Start the containers that should run, and write the status."""
        taken_over = self._written is None and self.pod.status.container_statuses
        if self._is_over() or (taken_over and await self._is_lost()):
            self.stage = Stage.TERMINATING
            return
        node = self._node
        if node.network_error and not self.pod.spec.host_network:
            why = f"{NETWORK_NOT_READY}{node.network_error}"
            # The kubelet wakes the worker when the network is ready.
            self._event(events.NETWORK_NOT_READY, f"network is not ready: {why}")
        else:
            self._runtime.pod = self._runtime.allocation.grant(self.pod, self._runtime.status)
            await self._runtime.sync(start_time_of(self.pod, node.clock.now()), self._background)
            if self._runtime.finished:
                self.stage = Stage.TERMINATING
                return
        status = self._status(terminal=False)
        if is_phase_terminal(status.phase):  # its resources count as free, so its containers must stop
            self.stage = Stage.TERMINATING
            return
        await self._write(status)
        self._runtime.rest()
        if self._runtime.wake_at is not None and not self._dirty:
            self._sleep(self._runtime.wake_at - node.clock.now())

    async def _is_lost(self) -> bool:
        """Whether the containers of an earlier kubelet have vanished and the restart policy forbids to start
        them again.
        """
        await self._runtime.read()
        return is_phase_terminal(self._status(terminal=False).phase)

    def _terminate(self) -> None:
        """Stop all containers within the pod's present grace period. A shorter one restarts the stop."""
        grace = self._wanted_grace()
        if self._kill is not None:
            if grace >= self._grace:
                return
            self._kill.cancel()
        self._grace = grace
        self._runtime.probes.end()
        self._kill = self._host.start(self._kill_pod(grace), f"kill {self.pod.metadata.name}")

    async def _follow_readiness(self) -> None:
        """Write the status when the readiness of a container changes while it is being stopped."""
        runtime = self._runtime
        if self.removed or not runtime.probes.is_needed(self.pod):
            return
        await runtime.read()
        due = await runtime.probes.run(runtime.pod, runtime.status, self._background)
        if due is None:  # nothing with a probe runs any more, or a result will follow
            return
        status, old = self._status(terminal=False), self.reported.status
        if _readiness(status) != _readiness(old):
            # The resources of a pod count as free once its phase is terminal, so that has to wait for all containers.
            await self._write(replace(status, phase=old.phase, reason=old.reason, message=old.message))
        if self._kill is not None:  # else the stop has failed, and a retry is scheduled
            self._sleep(due - self._node.clock.now())

    def _wanted_grace(self) -> float:
        if self._is_evicted:
            return EVICTION_GRACE
        metadata, spec = self.pod.metadata, self.pod.spec
        for seconds in (metadata.deletion_grace_period_seconds, spec.termination_grace_period_seconds):
            if seconds is not None:
                return float(seconds)
        return 0.0

    async def _kill_pod(self, grace: float) -> None:
        try:
            await self._runtime.read()
            await self._runtime.kill_pod(grace)
        except Exception as error:  # noqa: BLE001  # as in _run
            self._kill = None
            self._grace = float("inf")
            self._failed(events.FAILED_KILL_POD, "error killing pod", error)
            return
        self.stage = Stage.TERMINATED
        self.wake()

    async def _finish(self) -> None:
        """All containers have ended: write the last status, and delete the pod if that was requested."""
        uid = self.pod.metadata.uid
        self._node.release(uid)
        self._node.helper.ended(self.pod)
        for waiting in self._node.next_for_room():
            self._host.wake(waiting)
        if not self.removed:
            await self._write_terminal_status()
            if self.pod.metadata.deletion_timestamp is None:
                return
            if not self._is_deleted:
                await self._manager.delete(self.pod)
                self._is_deleted = True
            if self.pod.metadata.finalizers:
                return
            self.removed = True
        await self._runtime.remove()
        self._node.forget(uid)
        self._host.gone(uid)

    async def _write_terminal_status(self) -> None:
        """Write the terminal status, unless the pod was rejected or had ended before this kubelet saw it."""
        known = self._runtime.status.sandbox is not None
        if self._kill is not None and (known or not is_phase_terminal(self.pod.status.phase)):
            await self._write(terminated_status(self._status(terminal=True)))

    # The status

    def _status(self, *, terminal: bool) -> PodStatus:
        old, now = self.pod.status if self._written is None else self._written, self._node.clock.now()
        status = generate_pod_status(self._runtime.pod, old, self._runtime.facts(terminal=terminal), now)
        if terminal and self._disruption:
            return disrupted_status(status, self._disruption, self.pod.metadata.generation, now)
        return status

    @property
    def _is_evicted(self) -> bool:
        ended = self._runtime.ended
        return ended is not None and ended[1] == events.EVICTED

    async def _write(self, status: PodStatus) -> None:
        pod = self.pod
        self._node.helper.count_status(pod, self._written or pod.status, status)
        self._written = status
        written = await self._manager.write(pod, status)
        if written is None:
            self.removed = True
            self._dirty = True
            return
        version = written.metadata.resource_version
        if version and version == self.pod.metadata.resource_version:  # static pods have none
            written = self.pod  # the watch was faster
        self._written = written.status
        if self.pod is pod or _revision(written) > _revision(self.pod):
            before = self.pod
            self._take_over(written)
            if _needs_sync(written, before) or written.status.phase != status.phase:
                self._dirty = True  # the watch will deliver this version too late to be noticed

    # Changes that the kubelet reports

    def update(self, pod: Pod) -> None:
        """Handle a new version of the pod. The worker's own writes need no reaction."""
        old = self.pod
        if pod.metadata.resource_version == old.metadata.resource_version:
            self._share(pod)
            return
        if _revision(pod) < _revision(old):
            return
        self._take_over(pod)
        after, before = pod.metadata, old.metadata
        if after.labels != before.labels or after.annotations != before.annotations:
            self._follow_metadata()
        if _needs_sync(pod, old) or pod.status != self._written:
            self.wake()

    def _follow_metadata(self) -> None:
        """Annotations control simulated containers, and volumes can show labels and annotations."""
        helper = self._node.helper
        try:
            if helper.rescript(self.pod):
                self._runtime.probes.reset()
                self.wake()
        except ValueError as error:
            self._event(events.FAILED_SYNC, str(error))
        if helper.has_files():
            self.release()

    def _take_over(self, pod: Pod) -> None:
        """Set the newest version. Containers keep their resources until the node has granted others."""
        if self.stage is Stage.SYNC:
            self._runtime.allocation.follow(self.pod, pod)
        self.pod = pod
        self._runtime.pod = self.as_granted(pod)

    def _share(self, same: Pod) -> None:
        """Over HTTP, the answer to a write and the watch are two copies of one version. Keep only that of the watch."""
        old, self.pod = self.pod, same
        if self._written is old.status:
            self._written = same.status
        if self._runtime.pod is old:
            self._runtime.pod = same

    def remove(self, pod: Pod) -> None:
        """The pod was deleted; ``pod`` is its last version. Its resources are free now, because the scheduler
        counts them so.
        """
        self._take_over(pod)
        self.removed = True
        self._node.usage.remove(pod.metadata.uid)
        self.wake()

    def release(self) -> None:
        """An object that the pod waits for has changed."""
        self._runtime.release()
        self.wake()

    def evict(self, reason: str, message: str, disruption: str) -> None:
        """See ``WorkerHost.evict``."""
        self._disruption = disruption
        self._runtime.evict(reason, message)
        self.wake()

    # What others read

    @property
    def busy(self) -> bool:
        """Whether the worker is changing the pod, so that its data may differ from the API for now."""
        return self._dirty or self._running or (self.stage is Stage.TERMINATING)

    @property
    def reported(self) -> Pod:
        """The pod with the status that was last written, or is being written."""
        return self.pod if self._written is None else replace(self.pod, status=self._written)

    def probers(self) -> Iterator[tuple[Pod, str, Prober]]:
        """The probes that run, with the ids of their containers."""
        for container_id, probes in self._runtime.probes.probes.items():
            for each in probes.probers:
                yield self.reported, container_id, each

    def as_granted(self, pod: Pod) -> Pod:
        """A version of the pod with the resources that the node has granted."""
        return self._runtime.allocation.as_granted(pod)

    def differences(self, pod: Pod) -> list[str]:
        """How the worker's data differs from the pod in the API."""
        uid = pod.metadata.uid
        if _revision(self.pod) < _revision(pod):
            mine, newest = self.pod.metadata.resource_version, pod.metadata.resource_version
            return [f"pod {uid} is known at version {mine}, and is at {newest}"]
        if self._written is not None and own_part(self._written) != own_part(self.pod.status):
            return [f"pod {uid} has another status than the one that was written"]
        return []

    # Background work, retries and timers

    def _background(self, work: Coroutine[Any, Any, None], name: str) -> None:
        """Run work in the background, and another pass when it is done."""
        task = self._host.start(self._then_wake(work), name)
        task.add_done_callback(lambda _: work.close())  # the kubelet may stop before the task's first step

    async def _then_wake(self, work: Coroutine[Any, Any, None]) -> None:
        try:
            await work
        except Exception as error:  # noqa: BLE001  # as in _run
            self._failed(events.FAILED_SYNC, "error syncing pod", error)
        else:
            self.wake()

    def _failed(self, reason: str, what: str, error: Exception) -> None:
        self._retries = self._retries or Retries(self._node, self._host.log)
        self._sleep(self._retries.failed(self.pod, reason, what, error))

    def _event(self, reason: str, message: str) -> None:
        self._node.warn(events.reference(self.pod), reason, message)

    def _sleep(self, seconds: float) -> None:
        self.cancel_timer()
        self._timer = self._host.after(max(seconds, 0.0), self.wake)

    def cancel_timer(self) -> None:
        timer, self._timer = self._timer, None
        if timer is not None:
            timer.cancel()


def _readiness(status: PodStatus) -> list[bool]:
    return [each.ready for each in (*status.init_container_statuses, *status.container_statuses)]


def _revision(pod: Pod) -> int:
    return int(pod.metadata.resource_version or 0)


def _needs_sync(new: Pod, old: Pod) -> bool:
    """Whether the spec has changed, or the pod has to stop, or to stop earlier."""
    after, before = new.metadata, old.metadata
    return (
        after.generation != before.generation
        or after.deletion_timestamp != before.deletion_timestamp
        or after.deletion_grace_period_seconds != before.deletion_grace_period_seconds
    )
