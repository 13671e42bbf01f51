"""The scheduler actor: watches pods and nodes, chooses nodes with ``kube.scheduler``, and binds the pods.

Each batch of messages first updates the core's cache and queue. Then the core decides on pods until the queue is
empty, the time slice ends, or too many pods wait to be bound. If the slice has ended, the actor sends itself a
message, so it sees new changes before it continues. It decides nothing while an informer is syncing, and a plugin
may start one at any time.

A decision never waits for the API. The core assumes that the pod is on its node, and ``binding`` and ``writes`` send
the requests in other tasks. If a binding fails, the core forgets the assumption and queues the pod again. Only a call
to an extender holds up the following pods. After a restart, all unbound pods are scheduled again.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from socket import gethostname
from typing import Any, Final

import msgspec

from kube.actors.informer import InformerFactory, Tell
from kube.actors.object_changes import ObjectChanged
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Reply, Request
from kube.actors.runtime.errors import MailboxFullError
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.scheduler.binding import MAX_CONCURRENT_BINDINGS, BindingCycleRunner
from kube.actors.scheduler.metrics import SchedulerMetrics
from kube.actors.scheduler.writes import SchedulerWriter
from kube.api.resources import ResourceTable
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ApiError, is_conflict, is_not_found
from kube.apimachinery.labels import SelectorError
from kube.base.cause import Cause
from kube.base.concurrency.backpressure import POD_CREATIONS, Backlog
from kube.base.concurrency.timers import Timer
from kube.client.cache.lister import Lister
from kube.client.cache.mutation_detector import MutationDetector
from kube.client.event_broadcaster import EventBroadcaster, SourceEventRecorder
from kube.client.events import NORMAL, WARNING
from kube.client.interface import Transport
from kube.client.keys import meta_namespace_key
from kube.client.typed import TypedClient
from kube.scheduler.explain import Explanation
from kube.scheduler.framework.failures import PluginError
from kube.scheduler.framework.handle import PluginFactory
from kube.scheduler.framework.profile import Profile
from kube.scheduler.instructions import (
    BindPodInstruction,
    ConsultExtendersInstruction,
    Decision,
    SchedulingFailureReport,
)
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.queue.queued_pod import SubQueueName
from kube.scheduler.queue.scheduling_queue import INITIAL_BACKOFF, MAX_BACKOFF
from kube.scheduler.scheduler import Scheduler
lazy from kube.actors.scheduler.extender_client import ExtenderClient
lazy from kube.scheduler.extenders import Extender, SchedulerExtenderClients

MIN_DECISION_MICROSECONDS: Final = 8
"""The minimum CPU time charged to the scheduler's time slice for one scheduling decision."""
EVENT_ACTIONS_BY_REASON: Final = {
    "Scheduled": "Binding",
    "FailedScheduling": "Scheduling",
    "BindingConditionsPending": "Scheduling",
    "Preempted": "Preempting",
}
"""Maps an Event's reason to its ``action``."""
MAX_QUEUED_EVENTS: Final = 100_000
"""The capacity of the Event queue. It is large because pods are scheduled faster than their Events are written."""


class WaitSchedulerSynced(Request[None]):
    """A request that is answered once all informer caches have synced."""


class Explain(Request[Explanation]):
    """A request to explain which node the scheduler would currently choose for a pod, and why. The pod need
    not exist.
    """

    def __init__(self, pod: Pod) -> None:
        self.pod = pod


class _ContinueScheduling(msgspec.Struct, frozen=True):
    """A message that the scheduler sends to itself when there are more pods to schedule."""


class _BackoffExpired(msgspec.Struct, frozen=True):
    """A timer message indicating that a pod's backoff has expired."""


Message = WaitSchedulerSynced | Explain | ObjectChanged | _ContinueScheduling | _BackoffExpired

_CONTINUE_SCHEDULING: Final = _ContinueScheduling()
_ALWAYS_DELIVERED_KINDS: Final = frozenset({"Node", "Pod"})


class SchedulerActor(Actor[Message]):
    """Schedules pods for all profiles."""

    mailbox = MailboxSpec(capacity=8192)
    refusals = (Exception,)

    def __init__(
        self,
        transport: Transport,
        *,
        profiles: Sequence[Profile] = (Profile(),),
        registry: Mapping[str, PluginFactory] = IN_TREE_PLUGINS,
        extenders: Sequence[Extender] = (),
        backoff: tuple[float, float] = (INITIAL_BACKOFF, MAX_BACKOFF),
        resources: ResourceTable | None = None,
        detector: MutationDetector | None = None,
    ) -> None:
        """``backoff`` is the initial and maximum retry delay for a pod, in seconds. ``resources`` are the
        resources that the API serves, by default the built-in ones.
        """
        self._transport = transport
        self._resources = resources
        self._profiles = profiles
        self._registry = registry
        self._extenders = extenders
        self._backoff = backoff
        self._detector = detector
        self._extender_client: ExtenderClient | None = None
        self._consulting = False
        """Whether a call to the scheduler extenders is in progress."""
        self._broadcaster: EventBroadcaster | None = None
        self._kinds: set[type[Any]] = set()
        """The kinds of objects that the scheduler watches."""
        self._synced: set[type[Any]] = set()
        self._continue_queued = False
        self._timer: Timer | None = None
        self._pending_explains: list[tuple[Pod, Reply[Explanation]]] = []
        """The pending ``Explain`` requests, which wait until the informers that the plugins need have synced."""
        self._causes: dict[str, Cause] = {}
        """For each queued pod, the trace context (``Cause``) of the watch event that queued it."""

    # Start and stop

    def on_start(self) -> None:
        context = self.context
        self._backlog = Backlog(("pods", POD_CREATIONS), stage="scheduler")
        client = TypedClient(self._transport, resources=self._resources)
        self.informers = InformerFactory(context, self._transport, client.resources, detector=self._detector)
        self.core = Scheduler(
            context.rng,
            profiles=self._profiles,
            registry=self._registry,
            client=client,
            lister=self._get_lister,
            extenders=self._create_extenders() if self._extenders else None,
            backoff=self._backoff,
            now=context.clock.now,
            sleep=context.clock.sleep,
            later=self._run_api_write_in_background,
            record=lambda pod, *event: self._recorders[pod.spec.scheduler_name].event(pod, *event),
            metrics=context.metrics,
        )
        context.track_work_queue(lambda: self.core.queue.counts[SubQueueName.ACTIVE])
        self._broadcaster = EventBroadcaster(
            client,
            context.clock,
            context.rng,
            metrics=context.metrics,
            max_queued=MAX_QUEUED_EVENTS,
        )
        self._recorders: dict[str, SourceEventRecorder] = {
            name: self._broadcaster.recorder(name, gethostname(), actions=EVENT_ACTIONS_BY_REASON)
            for name in self.core.cycles
        }
        self._metrics = SchedulerMetrics(context.metrics, self.core)
        self._writes = SchedulerWriter(
            context,
            client,
            self.core,
            self._recorders,
            preempted=self._metrics.observe_preemption,
            wake=self._resume_scheduling,
        )
        self._bindings = BindingCycleRunner(
            context,
            client,
            self.core,
            nominate=self._writes.nominate,
            bound=self._report_pod_bound,
            failed=self._handle_scheduling_failure,
            permitted=self._metrics.record_permit_wait_duration,
            wake=self._resume_scheduling,
        )
        self._watch_kind(Node)  # watch nodes first, so that the first pods can be scheduled
        self._watch_kind(Pod)

    def _create_extenders(self) -> SchedulerExtenderClients:
        self._extender_client = ExtenderClient(self._extenders)
        return SchedulerExtenderClients(self._extenders, self._extender_client.send)

    def _get_lister(self, kind: type[Any]) -> Lister[Any]:
        """Returns the lister for a kind that a plugin reads. Raises LookupError if the API does not serve the kind."""
        if kind not in self._kinds:
            self._watch_kind(kind)
        return self.informers.lister(kind)

    def _watch_kind(self, kind: type[Any]) -> None:
        """Starts an informer for a kind, and pauses scheduling until the informer has synced."""
        informer = self.informers.informer(kind)
        self._kinds.add(kind)
        ref = self.context.self_ref

        def on_change(old: Any, new: Any) -> Sequence[Tell]:
            # Forward all Node and Pod changes. Forward other kinds only if a plugin subscribes.
            is_heard = (
                kind.__name__ in _ALWAYS_DELIVERED_KINDS or kind.__name__ in self.core.queue.hints.resources
            )
            return ((ref, ObjectChanged(self, kind, old, new)),) if is_heard else ()

        synced = ((ref, ObjectChanged(self, kind, None, None)),)
        informer.add_handler(self.context.path, on_change, on_synced=synced)

    async def on_stop(self) -> None:
        if self._broadcaster is not None:
            await self._broadcaster.aclose()
        if self._extender_client is not None:
            await self._extender_client.aclose()

    # Messages

    def receive(self, message: Message) -> Reply[None] | Reply[Explanation] | Explanation | list[str] | None:
        """Answer a request. Other messages arrive in ``receive_batch``."""
        match message:
            case WaitSchedulerSynced():
                # Wait in a separate task. Blocking here would deadlock if the informers need room in this
                # actor's mailbox.
                return self.context.answer_later(self.informers.wait_synced(), name="wait synced")
            case Explain():
                return self._explain_pod_scheduling(message.pod)
            case _:
                self.receive_batch([message])
                return None

    def _explain_pod_scheduling(self, pod: Pod) -> Explanation | Reply[Explanation]:
        pod = self.core.prepare_pod_for_explain(pod)
        if self._synced == self._kinds:
            return self.core.explain(pod)
        reply: Reply[Explanation] = self.context.defer()
        self._pending_explains.append((pod, reply))
        return reply

    def _answer_queued_explain_requests(self) -> None:
        questions, self._pending_explains = self._pending_explains, []
        for pod, reply in questions:
            reply.answer(self.core.explain(pod))

    def receive_batch(self, messages: list[Message]) -> None:
        core, now = self.core, self.context.clock.monotonic()
        causes = self.context.causes
        for i, message in enumerate(messages):
            match message:
                case ObjectChanged(to, kind, old, new):
                    if to is not self:
                        continue
                    if old is new is None:
                        self._synced.add(kind)
                    elif kind is Node:
                        core.node_changed(old, new, now)
                    elif kind is Pod:
                        self._track_pod_trace_parent(old, new, causes[i] if i < len(causes) else None)
                        core.pod_changed(old, new, now)
                    else:
                        core.object_changed(old, new, now)
                case _ContinueScheduling():
                    self._continue_queued = False
                case _BackoffExpired():
                    self._timer = None
                    core.queue.flush_unschedulable(now)
                case _:
                    raise TypeError(f"unexpected message for the scheduler: {message!r}")
        if self._synced == self._kinds:
            if self._pending_explains:
                self._answer_queued_explain_requests()
            self._schedule_pods_for_time_slice()

    def _track_pod_trace_parent(self, old: Pod | None, new: Pod | None, cause: Cause | None) -> None:
        if new is None or new.spec.node_name:
            gone = old if new is None else new
            if gone is not None:
                self._causes.pop(gone.metadata.uid, None)
        elif cause is not None and new.spec.scheduler_name in self.core.cycles:
            self._causes[new.metadata.uid] = cause

    # Scheduling

    def _schedule_pods_for_time_slice(self) -> None:
        """Schedules pods until the time slice is used up, then lets other tasks run."""
        if self._consulting:
            return
        is_out_of_time = self._schedule_pods()
        self._backlog.report(is_out_of_time)
        self._metrics.flush_observations()
        self._bindings.start()
        if is_out_of_time:
            self._resume_scheduling()
        self._set_backoff_timer()

    def _schedule_pods(self) -> bool:
        """Returns True if it stopped because the time slice ended. Otherwise scheduling resumes when a pod is
        queued, a binding finishes or the extenders respond.
        """
        loop_scheduler = self.context.system.loop_scheduler
        for instruction, seconds in self._iter_scheduling_cycles():
            cause = self._causes.pop(instruction.pod.metadata.uid, None)
            if isinstance(instruction, ConsultExtendersInstruction):
                self._consulting = True
                self.context.tasks.start(self._call_extenders(instruction, cause), name="extenders")
                return False
            self._queue_bind_or_report_failure(instruction, seconds, cause)
            if not loop_scheduler.may_continue_without_yielding(MIN_DECISION_MICROSECONDS, "scheduler"):
                return True
        return False

    def _iter_scheduling_cycles(self) -> Iterator[tuple[Decision | ConsultExtendersInstruction, float]]:
        """Yields each cycle's result and duration, until the queue is empty or too many pods wait to be bound."""
        stopwatch = self.context.system.stopwatch
        now = self.context.clock.monotonic()
        started = stopwatch()
        while len(self._bindings.waiting) < MAX_CONCURRENT_BINDINGS:
            instruction = self.core.schedule_one(now)
            if instruction is None:
                return
            finished = stopwatch()
            self._metrics.algorithm.recent.append(finished - started)
            yield instruction, finished - started
            started = finished

    def _queue_bind_or_report_failure(self, decision: Decision, seconds: float, cause: Cause | None) -> None:
        if isinstance(decision, BindPodInstruction):
            self._bindings.waiting.append((decision, cause))
        else:
            self._handle_scheduling_failure(decision, seconds, cause)

    async def _call_extenders(self, asked: ConsultExtendersInstruction, cause: Cause | None) -> None:
        clock = self.context.clock
        began = clock.monotonic()
        try:
            decision = await self.core.schedule_with_extenders(asked, clock.monotonic)
        finally:
            self._consulting = False
        if decision is not None:
            self._queue_bind_or_report_failure(decision, clock.monotonic() - began, cause)
        self._bindings.start()
        self._resume_scheduling()

    def _resume_scheduling(self) -> None:
        if not self._continue_queued:
            try:
                self._continue_queued = self.context.self_ref.tell(_CONTINUE_SCHEDULING)
            except MailboxFullError:
                # Scheduling resumes anyway when the next queued message is handled.
                self._continue_queued = False

    def _set_backoff_timer(self) -> None:
        """Arms a single timer for the earliest backoff deadline."""
        deadline = self.core.queue.next_deadline()
        if deadline is not None and self._timer is None:
            seconds = max(deadline - self.context.clock.monotonic(), 0.01)
            self._timer = self.context.after(min(seconds, 1.0), _BackoffExpired())

    def _report_pod_bound(self, bind: BindPodInstruction, seconds: float) -> None:
        metadata, profile = bind.pod.metadata, bind.framework.name
        self._metrics.record_pod_scheduled(bind.queued, profile, seconds, self.context.clock.monotonic())
        text = f"Successfully assigned {metadata.namespace}/{metadata.name} to {bind.node_name}"
        self._recorders[profile].event(bind.pod, NORMAL, "Scheduled", text)

    # Failures

    def _handle_scheduling_failure(
        self, failed: SchedulingFailureReport, seconds: float, cause: Cause | None, is_leaving: bool = False
    ) -> None:
        self._metrics.observe_attempt(
            "error" if failed.is_error else "unschedulable", failed.scheduler_name, seconds
        )
        if failed.is_error and not is_leaving:
            is_known = failed.queued.attempts > 1 or isinstance(failed.error, PluginError | SelectorError)
            self.context.log.error(
                "pod could not be scheduled",
                pod=meta_namespace_key(failed.pod),
                error=failed.note,
                exc_info=None if is_known else failed.error,
            )
        self._recorders[failed.scheduler_name].event(failed.pod, WARNING, "FailedScheduling", failed.note)
        if cause is not None:
            self._causes.setdefault(failed.pod.metadata.uid, cause)
        if failed.victims:
            self._metrics.victims.observe(len(failed.victims))
            self.context.tasks.start(self._writes.preempt(failed), name="preempt")
        if failed.condition is not None or failed.nominated is not None:
            self._writes.write_unschedulable_status(failed)

    def _run_api_write_in_background(self, write: Callable[[], Awaitable[object]]) -> None:
        """Run a plugin's write in the background."""

        async def run() -> None:
            try:
                await write()
            except ApiError as error:
                if not is_not_found(error) and not is_conflict(error):
                    self.context.log.warning("write failed", error=str(error))

        self.context.tasks.start(run(), name="write")
