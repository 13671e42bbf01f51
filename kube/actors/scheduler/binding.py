"""Binds pods to the nodes that the scheduler has chosen: Permit, PreBind and Bind. Many bindings run at a time."""

from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Any, Final

from kube.actors.runtime.context import Context
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.time import duration_from_seconds
from kube.base.cause import CURRENT, Cause, Tracer
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient
from kube.scheduler.framework.status import SUCCESS, Code, Status
from kube.scheduler.instructions import BindPodInstruction, SchedulingFailureReport
from kube.scheduler.queue.queued_pod import ACTIVE
from kube.scheduler.schedule_one import rejection_from_error
from kube.scheduler.scheduler import Scheduler

MAX_CONCURRENT_BINDINGS: Final = 512
_MAX_IDLE_TASKS: Final = 128
"""The maximum number of idle binding tasks to keep. Creating a task costs three times as much as waking one."""
_NAMESPACE_TERMINATING_MESSAGE: Final = "because it is being terminated"
"""A fragment of the API server's error for a terminating namespace. It is matched as a string because plugins
only pass on error messages.
"""


class BindingCycleRunner:
    """Runs binding cycles concurrently, and reports through these callbacks:
    - ``bound`` and ``failed`` get a binding's result and its duration in seconds. The last argument of
      ``failed`` is true if the pod or its namespace is being deleted.
    - ``permitted`` gets the result and duration of a Permit wait.
    - ``wake`` is called when scheduling can resume.
    - ``nominate`` writes a waiting pod's nominated node.
    """

    def __init__(
        self,
        context: Context[Any],
        client: TypedClient,
        core: Scheduler,
        *,
        nominate: Callable[[Pod, str], Awaitable[None]],
        bound: Callable[[BindPodInstruction, float], None],
        failed: Callable[[SchedulingFailureReport, float, Cause | None, bool], None],
        permitted: Callable[[Code, float], None],
        wake: Callable[[], None],
    ) -> None:
        self._context = context
        self._loop = asyncio.get_running_loop()
        self._client = client
        self._core = core
        self._nominate = nominate
        self._bound = bound
        self._failed = failed
        self._permitted = permitted
        self._wake = wake
        self.waiting: deque[tuple[BindPodInstruction, Cause | None]] = deque()
        """The scheduled pods that wait to be bound. When too many are waiting, scheduling pauses until a
        binding finishes.
        """
        self._binding = 0
        self._idle: list[asyncio.Future[tuple[BindPodInstruction, Cause | None]]] = []
        """The futures on which idle binding tasks wait for their next pod."""
        self._cycle: Callable[[BindPodInstruction], Awaitable[Status]] = self._run_binding_cycle
        if (tracer := context.system.causes.tracer) is not None:
            self._cycle = partial(_bind_with_span, tracer, self._run_binding_cycle)

    def start(self) -> None:
        while self.waiting and self._binding < MAX_CONCURRENT_BINDINGS:
            self._binding += 1
            following = self.waiting.popleft()
            if self._idle:
                self._idle.pop().set_result(following)
            else:
                self._context.tasks.start(self._run_bind_worker(*following), name="bind")

    async def _run_bind_worker(self, bind: BindPodInstruction, cause: Cause | None) -> None:
        """Binds this pod, then keeps binding queued pods."""
        stopwatch = self._context.system.stopwatch
        while True:
            CURRENT.set(cause)
            began = stopwatch()
            raised: Exception | None = None
            try:
                status = await self._cycle(bind)
            except Exception as error:  # noqa: BLE001  # a plugin error only fails this pod
                status, raised = rejection_from_error(error, bind.framework).status, error
            is_leaving = False
            if not status.is_success and not status.is_rejected:
                status, is_leaving = await self._recheck_failed_binding(bind, status)
            seconds = stopwatch() - began
            if status.is_success:
                bind.framework.run_post_bind(bind.state, bind.pod, bind.node_name)
                self._core.on_bound(bind)
                self._bound(bind, seconds)
            else:
                failed = self._core.on_bind_failed(bind, status, self._context.clock.monotonic(), raised)
                if failed is not None:
                    self._failed(failed, seconds, cause, is_leaving)
                self._wake()
            if self.waiting:
                bind, cause = self.waiting.popleft()
                continue
            self._binding -= 1
            if self._core.queue.counts[ACTIVE]:
                self._wake()
            if len(self._idle) >= _MAX_IDLE_TASKS:
                return
            idle = self._loop.create_future()
            self._idle.append(idle)
            del bind, cause  # an idle task must not keep a reference to its last pod
            bind, cause = await idle

    def _run_binding_cycle(self, bind: BindPodInstruction) -> Awaitable[Status]:
        framework = bind.framework
        if bind.waits or framework.pre_bind or self._core.extenders is not None:
            return self._run_full_binding_cycle(bind)
        return framework.run_bind(bind.state, bind.pod, bind.node_name)

    async def _run_full_binding_cycle(self, bind: BindPodInstruction) -> Status:
        """Runs the full binding cycle: Permit, PreBind, extenders and Bind. Most pods only need Bind."""
        framework, state, pod, node = bind.framework, bind.state, bind.pod, bind.node_name
        if bind.waits:
            began = self._context.clock.monotonic()
            status = await self._wait_for_permit(bind, bind.waits)
            self._permitted(status.code, self._context.clock.monotonic() - began)
            if not status.is_success:
                return status
        if framework.pre_bind and not bind.again:
            status = await framework.run_pre_bind(state, pod, node, partial(self._wait_for_permit, bind))
            if not status.is_success:
                return status
        if self._core.extenders is not None and await self._core.extenders.bind(pod, node):
            return SUCCESS
        return await framework.run_bind(state, pod, node)

    async def _recheck_failed_binding(self, bind: BindPodInstruction, status: Status) -> tuple[Status, bool]:
        """Reads the pod after a bind request failed, because the binding may still have succeeded. Returns
        the corrected status, and whether the pod is being deleted.
        """
        metadata = bind.pod.metadata
        try:
            pod = await self._client.get(Pod, metadata.name, namespace=metadata.namespace)
        except ApiError as error:
            return (Status(Code.ERROR, status.reasons), True) if is_not_found(error) else (status, False)
        if pod.metadata.uid != metadata.uid:
            return Status(Code.ERROR, status.reasons), True
        if not pod.spec.node_name:
            return (
                status,
                pod.metadata.deletion_timestamp is not None
                or _NAMESPACE_TERMINATING_MESSAGE in status.message,
            )
        self._core.pod_changed(None, pod, self._context.clock.monotonic())
        return SUCCESS if pod.spec.node_name == bind.node_name else Status(Code.ERROR, status.reasons), False

    async def _wait_for_permit(
        self, bind: BindPodInstruction, waits: Mapping[str, float], timeout_error: str = ""
    ) -> Status:
        """Waits until the Permit plugins in ``waits`` allow the pod, or until one of them rejects it or times
        out. A timeout rejects the pod, or fails with ``timeout_error`` if that is given. A waiting pod does not
        count against the limit on concurrent bindings.
        """
        answer: asyncio.Future[Status] = self._loop.create_future()
        waiting = bind.framework.add_waiting_pod(bind.pod, bind.node_name, waits, answer.set_result)
        seconds, plugin = min((seconds, name) for name, seconds in waits.items())
        rejection = (
            f"rejected due to timeout after waiting {duration_from_seconds(seconds)} at plugin {plugin}"
        )
        end = waiting.fail if timeout_error else waiting.reject
        timer = self._context.system.timers.call_later(
            seconds, partial(end, plugin, timeout_error or rejection)
        )
        self._binding -= 1
        self.start()
        if self._core.queue.counts[ACTIVE]:
            self._wake()
        try:
            await self._nominate(bind.pod, bind.node_name)
            status = await answer
            if not status.is_success:
                await self._nominate(bind.pod, "")
            return status
        finally:
            self._binding += 1
            timer.cancel()
            bind.framework.waiting_pods.pop(bind.pod.metadata.uid, None)


async def _bind_with_span(
    tracer: Tracer, cycle: Callable[[BindPodInstruction], Awaitable[Status]], bind: BindPodInstruction
) -> Status:
    metadata = bind.pod.metadata
    attributes = {
        "k8s.pod.name": metadata.name,
        "k8s.namespace.name": metadata.namespace,
        "k8s.node.name": bind.node_name,
    }
    with tracer.span("kube-scheduler", "Scheduling", attributes):
        return await cycle(bind)
