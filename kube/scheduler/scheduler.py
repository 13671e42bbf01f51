"""The scheduler's logic, without I/O. It receives node and pod changes, and returns the actions for its
caller to perform, such as binding a pod.

``now`` is in seconds on a monotonic clock. Semantics: pkg/scheduler (scheduler.go, eventhandlers.go,
schedule_one.go).
"""

import random
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, cast

from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.types.core_v1 import Namespace, Pod
from kube.client.cache.lister import Lister
from kube.client.typed import TypedClient
from kube.scheduler import beside_nominated
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.event_handlers import EventHandlers, collect_queueing_hints
from kube.scheduler.explain import Explanation
from kube.scheduler.framework.events import ASSIGNED_POD_DELETE
from kube.scheduler.framework.failures import PluginError, describe_plugin_error
from kube.scheduler.framework.handle import FrameworkHandle, ListerOf, PluginFactory
from kube.scheduler.framework.profile import Profile
from kube.scheduler.framework.runtime import Framework
from kube.scheduler.framework.status import Code, Status
from kube.scheduler.gang_cycle import GangSchedulingCycle
from kube.scheduler.instructions import (
    BindPodInstruction,
    ConsultExtendersInstruction,
    Decision,
    Instruction,
    SchedulingFailureReport,
    build_unscheduled_condition,
    truncate_event_message,
)
from kube.scheduler.nominations import Nominations
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS
from kube.scheduler.queue.queued_pod import QueuedPod
from kube.scheduler.queue.scheduling_queue import INITIAL_BACKOFF, MAX_BACKOFF, SchedulingQueue
from kube.scheduler.schedule_one import (
    PlacementResult,
    RejectionResult,
    SchedulingCycle,
    build_chosen_node_rejection,
    rejection_from_error,
)
lazy from kube.scheduler.extended_cycle import ExtenderSchedulingCycle
lazy from kube.scheduler.extenders import SchedulerExtenderClients


class Scheduler:
    """The scheduler core. Raises ValueError for profiles with different QueueSort plugins, or LookupError for
    unknown plugins.
    """

    def __init__(
        self,
        rng: random.Random,
        *,
        profiles: Sequence[Profile] = (Profile(),),
        registry: Mapping[str, PluginFactory] = IN_TREE_PLUGINS,
        client: TypedClient | None = None,
        lister: ListerOf = lambda _: Lister(),
        extenders: SchedulerExtenderClients | None = None,
        backoff: tuple[float, float] = (INITIAL_BACKOFF, MAX_BACKOFF),
        **environment: Any,
    ) -> None:
        """``lister(Node)`` must return the cached Nodes, and likewise for other kinds. ``backoff`` is
        (initial, maximum) in seconds. Other keyword arguments go to ``FrameworkHandle``.
        """
        self.cache = SchedulerCache(lambda: lister(Namespace))
        self.nominations = Nominations(self.cache)
        handle = FrameworkHandle(self.cache.columns, client, lister, rng, **environment)
        self._preempting = handle.preempting
        self.cycles: dict[str, SchedulingCycle] = {}
        for profile in profiles:
            framework = Framework(profile, registry, handle)
            self.cycles[profile.scheduler_name] = SchedulingCycle(framework, self.cache, rng)
        frameworks = [cycle.framework for cycle in self.cycles.values()]
        if len({framework.queue_sort[0].name for framework in frameworks}) != 1:
            raise ValueError("profiles need the same queue sort plugin")
        self.queue = SchedulingQueue(
            frameworks[0].queue_sort[0].sort_key,
            self._pre_enqueue,
            {framework.name: collect_queueing_hints(framework) for framework in frameworks},
            initial_backoff=backoff[0],
            max_backoff=backoff[1],
        )
        self._pending_decisions: deque[Decision] = deque()
        """Decisions for the remaining pods of a PodGroup, which have not been returned yet."""
        self.extenders = extenders
        self._rng = rng
        handlers = EventHandlers(self.cache, self.queue, self.nominations, self.cycles, handle.gangs)
        self.node_changed = handlers.on_node_changed
        self.pod_changed = handlers.pod_changed
        self.object_changed = handlers.object_changed
        self._admit = handlers.load_plugins_for_pod

    def _pre_enqueue(self, pod: Pod) -> Status:
        return self.cycles[pod.spec.scheduler_name].framework.run_pre_enqueue(pod)

    # Scheduling

    def schedule_one(self, now: float) -> Instruction | None:
        """Schedule the next pod and assume it on its node. Returns None if no pod is ready."""
        if self._pending_decisions:
            return self._pending_decisions.popleft()
        queued = self.queue.pop(now)
        if queued is None:
            return None
        pod, binding = queued.pod, queued.binding
        cycle = self.cycles[pod.spec.scheduler_name]
        if binding is not None:
            queued.binding = None
            return cast("BindPodInstruction", binding)
        try:
            if queued.error is not None:
                raise queued.error
            if pod.spec.scheduling_group is not None and cycle.framework.is_gang_member(pod):
                return self._schedule_gang(queued, cycle, now)
            if self.extenders is not None and self.extenders.extenders_for_pod(pod):
                return ConsultExtendersInstruction(queued, pod)
            result = (
                cycle.run(pod) if not self.nominations else self._schedule_with_nominated_pods(cycle, pod)
            )
        except Exception as error:  # noqa: BLE001  # a plugin error fails only this pod
            return self._handle_plugin_error(queued, cycle, error, now)
        return self._to_bind_or_failure_decision(queued, pod, cycle, result, now)

    def _schedule_gang(self, queued: QueuedPod, cycle: SchedulingCycle, now: float) -> Decision:
        """Schedules all pending pods of a group and returns the first decision. Later calls of
        ``schedule_one`` return the rest.
        """
        if self.extenders is not None and self.extenders.extenders_for_pod(queued.pod):
            raise PluginError("extenders can't take part in the scheduling of a pod group")
        run_one = partial(self._schedule_with_nominated_pods, cycle)
        found = GangSchedulingCycle(cycle.framework.gangs, cycle, self.queue, self.nominations, run_one).run(
            queued
        )
        waiting = tuple(each.queued.pod.metadata.uid for each in found.of_pods)
        if any(victim.metadata.deletion_timestamp is None for victim in found.victims):
            self._preempting.update(waiting)
        for each in found.of_pods:
            if isinstance(each.result, Exception):
                decision: Decision = self._handle_plugin_error(each.queued, cycle, each.result, now)
            else:
                decision = self._to_bind_or_failure_decision(
                    each.queued, each.queued.pod, cycle, each.result, now
                )
            self._pending_decisions.append(decision)
        first = self._pending_decisions.popleft()
        if found.victims and isinstance(first, SchedulingFailureReport):
            group = cycle.framework.gangs.group_of(queued.pod)
            first = replace(first, victims=found.victims, group=group.metadata.uid, waiting=waiting)
        return first

    async def schedule_with_extenders(
        self, asked: ConsultExtendersInstruction, clock: Callable[[], float]
    ) -> Decision | None:
        """Schedules a pod with the extenders. Returns None if the pod left the queue in the meantime."""
        assert self.extenders is not None
        queued, pod, uid = asked.queued, asked.pod, asked.pod.metadata.uid
        cycle = self.cycles[pod.spec.scheduler_name]
        extended = ExtenderSchedulingCycle(cycle, self.extenders, self._rng)
        try:
            nominated = self.nominations.nominated_node(uid)
            result = await extended.run(
                pod, nominated, lambda: self.nominations.assume_nominations_pod_must_respect(pod)
            )
        except Exception as error:  # noqa: BLE001  # a plugin error fails only this pod
            return self._handle_plugin_error(queued, cycle, error, clock())
        is_gone = self.queue.get(uid) is not queued
        if isinstance(result, PlacementResult):
            self.nominations.remove_nomination(uid)
            if is_gone:
                cycle.unreserve(pod, result.state, result.node_name)
        return None if is_gone else self._to_bind_or_failure_decision(queued, pod, cycle, result, clock())

    def _to_bind_or_failure_decision(
        self,
        queued: QueuedPod,
        pod: Pod,
        cycle: SchedulingCycle,
        result: PlacementResult | RejectionResult,
        now: float,
    ) -> Decision:
        if isinstance(result, PlacementResult):
            return BindPodInstruction(
                queued, pod, result.node_name, result.state, result.waits, cycle.framework
            )
        return self._handle_failure(queued, result, now)

    def _handle_plugin_error(
        self, queued: QueuedPod, cycle: SchedulingCycle, error: Exception, now: float
    ) -> SchedulingFailureReport:
        # Invalidates the cached evaluations, which the error may have left incomplete.
        self.cache.columns.structure += 1
        return self._handle_failure(queued, rejection_from_error(error, cycle.framework), now, error)

    def _schedule_with_nominated_pods(
        self, cycle: SchedulingCycle, pod: Pod
    ) -> PlacementResult | RejectionResult:
        result = beside_nominated.schedule_with_nominated_pods(cycle, self.nominations, pod)
        if isinstance(result, PlacementResult):
            self.nominations.remove_nomination(pod.metadata.uid)
        return result

    def on_bound(self, bind: BindPodInstruction) -> None:
        """Handles a successful binding. The pod stays assumed until the informer shows it on its node."""
        self.queue.delete(bind.pod.metadata.uid)

    def on_bind_failed(
        self, bind: BindPodInstruction, status: Status, now: float, error: Exception | None = None
    ) -> SchedulingFailureReport | None:
        """Handles a failed binding: removes the assumed pod from the cache and requeues it. Returns None if
        the pod was deleted or is already bound.

        If it is unknown whether the binding took effect, the pod stays in the cache, and the next attempt
        repeats the binding.
        """
        uid, queued = bind.pod.metadata.uid, bind.queued
        known = self.cache.get(uid)
        if known is not None and not known.assumed and known.node == bind.node_name:
            return None  # the pod was bound even though the bind request failed
        is_waiting = self.queue.get(uid) is queued
        if status.code is Code.UNKNOWN and is_waiting and known is not None:
            queued.binding = replace(bind, waits={}, again=True)
            unknown = self._handle_failure(queued, RejectionResult(status, status.message, frozenset()), now)
            return replace(unknown, condition=None)
        bind.framework.run_unreserve(bind.state, bind.pod, bind.node_name)
        failed: SchedulingFailureReport | None = None
        forgotten = self.cache.forget(uid)
        if is_waiting:
            failed = self._handle_failure(queued, build_chosen_node_rejection(status), now, error)
        if forgotten:
            self._requeue_pods_helped_by_removal(bind.pod, queued, now)
        return failed

    def prepare_pod_for_explain(self, pod: Pod) -> Pod:
        """Returns the pod with API defaults applied. Call this before ``explain``.

        Raises LookupError for a pod of another scheduler.
        """
        pod = apply_defaults(pod)
        if not pod.metadata.namespace:
            pod = replace(pod, metadata=replace(pod.metadata, namespace="default"))
        # Let the plugins request the listers that they need for this pod.
        self._admit(pod)
        with suppress(Exception):  # a plugin failure is reported later, by the ``explain`` method
            self._pre_enqueue(pod)
        return pod

    def explain(self, pod: Pod) -> Explanation:
        """Explains where the pod fits and why. Raises LookupError for a pod of another scheduler."""
        cycle = self.cycles[pod.spec.scheduler_name]
        self.nominations.assume_nominations_pod_must_respect(pod)
        try:
            # Ignore the PreEnqueue result, because a scheduling gate does not change which nodes fit.
            self._pre_enqueue(pod)
            return cycle.explain(pod)
        except Exception as error:  # noqa: BLE001  # a plugin error becomes the explanation
            weights = cycle.framework.weights
            return Explanation((), (), weights, describe_plugin_error(error, weights))

    def _handle_failure(
        self, queued: QueuedPod, rejected: RejectionResult, now: float, error: Exception | None = None
    ) -> SchedulingFailureReport:
        pod = queued.pod
        victims = () if rejected.diagnosis is None else rejected.diagnosis.victims
        if any(victim.metadata.deletion_timestamp is None for victim in victims):
            self._preempting.add(pod.metadata.uid)
        self.queue.add_unschedulable(queued, rejected.plugins, now, pending=rejected.pending)
        is_error = not rejected.status.is_rejected
        return SchedulingFailureReport(
            queued,
            pod,
            truncate_event_message(rejected.message),
            build_unscheduled_condition(pod, rejected.message, is_error=is_error),
            pod.spec.scheduler_name,
            is_error,
            error,
            self._update_nomination(pod, rejected.nominated),
            victims,
            tuple(self._displaced_nominated_pods(pod, rejected.nominated)) if rejected.nominated else (),
        )

    def _displaced_nominated_pods(self, pod: Pod, node: str) -> Iterator[Pod]:
        for uid in self.nominations.lower_priority_nominated_pod_uids(pod.spec.priority or 0, node):
            queued = self.queue.get(uid)
            if queued is not None:
                yield queued.pod

    def _update_nomination(self, pod: Pod, node: str | None) -> str | None:
        """Nominates ``node`` for the pod. An empty string clears the nomination, and None leaves it
        unchanged. Returns the ``nominatedNodeName`` to write to the pod, or None if no write is needed.
        """
        if node:
            self.nominations.put(pod, node)
            return node
        if node is None or (pod.metadata.uid not in self.nominations and not pod.status.nominated_node_name):
            return None
        self.nominations.remove_nomination(pod.metadata.uid)
        return ""

    def on_victims_deleted(self, failed: SchedulingFailureReport, now: float) -> None:
        """Lets the preempting pod be scheduled again, now that all its victims are being deleted."""
        for uid in failed.waiting or (failed.pod.metadata.uid,):
            self._preempting.discard(uid)
            self.queue.retry_gated_pod(uid, now)

    def on_preemption_failed(self, failed: SchedulingFailureReport, now: float) -> None:
        """Handles a failure to delete a victim. The preempting pod is retried after its back-off, and loses
        its nomination so that other pods can use the node.
        """
        for uid in failed.waiting or (failed.pod.metadata.uid,):
            self._preempting.discard(uid)
            self.nominations.remove_nomination(uid)
            if (queued := self.queue.get(uid)) is not None:
                self.queue.back_off(queued, now)
        for victim in failed.victims[:1]:
            self._requeue_pods_helped_by_removal(victim, failed.queued, now)

    def _requeue_pods_helped_by_removal(self, gone: Pod, besides: QueuedPod, now: float) -> None:
        """Requeues the pods that may fit now that ``gone`` has been removed. The pod ``besides`` is not
        requeued.
        """
        uid = besides.pod.metadata.uid
        self.queue.requeue_pods_for_event(
            ASSIGNED_POD_DELETE, gone, None, now, only=lambda pod: pod.metadata.uid != uid
        )
