"""One scheduling cycle: chooses a node for a pod and assumes the pod there, or explains why no node fits.

All nodes are evaluated, as with percentageOfNodesToScore 100. Semantics: pkg/scheduler/schedule_one.go.
"""

import random
from collections.abc import Callable, Sequence
from typing import Any, Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.base.cache import LruCache
from kube.scheduler.cache.cache import SchedulerCache
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.evaluation import NodeFilterScoreResults
from kube.scheduler.explain import Explanation, explain_node_evaluation, summarize_node_choice
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.diagnosis import NO_NODES, Diagnosis, FitError, NodeRejection
from kube.scheduler.framework.failures import describe_plugin_error
from kube.scheduler.framework.runtime import Framework
from kube.scheduler.framework.status import Code, Status, unresolvable
from kube.scheduler.trial import PreemptionDryRun

EXPLAIN_ANNOTATION: Final = "scheduler.kube-actors.dev/explain"
"""If a pod has this annotation, the scheduler explains its choice of node in the pod's ``DECISION_ANNOTATION``
annotation.
"""
DECISION_ANNOTATION: Final = "scheduler.kube-actors.dev/decision"
_CACHE_SIZE: Final = 64
"""The size of each scheduler profile's cache of filter and score results. Equivalent pods share one entry."""


class PlacementResult(Struct, frozen=True):
    """The pod was assumed on a node. ``waits`` maps Permit plugins to their timeouts in seconds."""

    node_name: str
    state: CycleState
    waits: dict[str, float]


class RejectionResult(Struct, frozen=True):
    """The result of a scheduling cycle that found no node. ``plugins`` names the plugins that rejected the
    pod, and is empty if the cycle ended with an error.
    """

    status: Status
    message: str
    plugins: frozenset[str]
    pending: frozenset[str] = frozenset()
    """The plugins that returned Pending. When their queueing hints requeue the pod, it skips the back-off."""
    diagnosis: Diagnosis | None = None
    nominated: str | None = None
    """The node that preemption nominated for the pod. An empty string clears the nomination, and None leaves
    it unchanged.
    """


def rejection_from_error(error: Exception, framework: Framework) -> RejectionResult:
    """The result of an attempt in which ``error`` was raised."""
    text = describe_plugin_error(error, framework.weights)
    return RejectionResult(Status(Code.ERROR, (text,)), text, frozenset(), nominated="")


def build_chosen_node_rejection(status: Status) -> RejectionResult:
    """Builds the result for a pod that a plugin rejects after its node was chosen. The message says "0/1
    nodes are available", because only that node was tried.
    """
    if not status.is_rejected:
        return RejectionResult(status, status.message, frozenset(), nominated="")
    plugins = frozenset({status.plugin})
    diagnosis = Diagnosis([NodeRejection(status, np.zeros(1, np.int64))], unschedulable_plugins=plugins)
    message = str(FitError(1, diagnosis))
    return RejectionResult(status, message, plugins, diagnosis.pending_plugins(), nominated="")


class SchedulingCycle:
    """The scheduling algorithm of one profile."""

    def __init__(self, framework: Framework, cache: SchedulerCache, rng: random.Random) -> None:
        self.framework = framework
        self.cache = cache
        self._rng = rng
        self.evaluations: LruCache[Any, NodeFilterScoreResults] = LruCache(_CACHE_SIZE)
        """Cached evaluations, by the signature of the pods."""

    @property
    def _filter_plugin_names(self) -> frozenset[str]:
        return frozenset(plugin.name for plugin in self.framework.filters)

    def run(self, pod: Pod, nominated: str = "") -> PlacementResult | RejectionResult:
        """Schedules one pod. If the pod fits on the ``nominated`` node, that node is chosen regardless of scores."""
        info = PodInfo(pod, self.cache.facts.get_scheduling_properties(pod))
        columns = self.cache.columns
        if not columns.count:
            return RejectionResult(unresolvable(NO_NODES), NO_NODES, self._filter_plugin_names, nominated="")
        evaluation = self.evaluate_nodes_for_pod(info)
        if isinstance(evaluation, RejectionResult):
            diagnosis = evaluation.diagnosis
            return evaluation if diagnosis is None else self.post_filter(info, diagnosis.state, diagnosis)
        chosen = self.choose_node(info, evaluation, nominated)
        return self.post_filter(info, evaluation.state, evaluation.diagnose()) if chosen is None else chosen

    def choose_node(
        self, info: PodInfo, evaluation: NodeFilterScoreResults, nominated: str
    ) -> PlacementResult | RejectionResult | None:
        """Chooses the nominated node if the pod fits there, or else one of the best nodes. Returns None if
        the pod fits nowhere.
        """
        if nominated and evaluation.pod_fits_node(nominated):
            return self.assume_and_reserve(info, evaluation.state, nominated)
        row = evaluation.pick_best_node(self._rng)
        if row is None:
            return None
        return self.assume_and_reserve(info, evaluation.state, self.cache.columns.names[row])

    def evaluate_nodes_for_pod(self, info: PodInfo) -> NodeFilterScoreResults | RejectionResult:
        """Returns the plugins' results for all nodes, from the cache if possible. Returns a RejectionResult
        if a PreFilter plugin rejects the pod.
        """
        signature = self.framework.pod_signature(info)
        if signature is None:
            return self.evaluate_uncached(info)
        known = self.evaluations.get(signature)
        if known is None or not known.try_apply_cache_changes():
            found = self.evaluate_uncached(info)
            if isinstance(found, RejectionResult) or found.is_limited_to_node_subset:
                return found
            known = self.evaluations[signature] = found
        self.evaluations.move_to_end(signature)
        return known

    def evaluate_uncached(
        self, info: PodInfo, among: frozenset[str] | None = None
    ) -> NodeFilterScoreResults | RejectionResult:
        """Evaluates the pod without using cached results. ``among`` restricts the evaluation to these node names."""
        state = CycleState()
        names, status, narrowing = self.framework.run_pre_filter(state, info)
        if not status.is_success:
            return self._pre_filter_rejection(state, status, narrowing)
        if among is not None:
            names = among if names is None else among & names
        only = None
        if names is not None:
            row_of = self.cache.columns.row_of
            only = np.array(sorted(row_of[name] for name in names if name in row_of), np.int64)
        return NodeFilterScoreResults(
            self.framework, self.cache.columns, info, state, only=only, narrowing=narrowing
        )

    def _pre_filter_rejection(
        self, state: CycleState, status: Status, narrowing: Sequence[str]
    ) -> RejectionResult:
        """Builds the result for a PreFilter failure, whose status applies to every node."""
        if not status.is_rejected:
            text = f'running PreFilter plugin "{status.plugin}": {status.message}'
            return RejectionResult(status, text, frozenset(), nominated="")
        plugins = frozenset((*narrowing, status.plugin)) - {""}
        diagnosis = Diagnosis(
            absent=status, unschedulable_plugins=plugins, pre_filter_message=status.message, state=state
        )
        return self._build_rejection(diagnosis)

    def post_filter(self, info: PodInfo, state: CycleState, diagnosis: Diagnosis) -> RejectionResult:
        diagnosis.trial = PreemptionDryRun(self.framework, self.cache, state, info)
        nominated = None if self.framework.post_filter else ""
        reasons = list(self.framework.idle_reasons)
        for plugin in self.framework.post_filter:
            node, status = plugin.post_filter(state, info.pod, diagnosis)
            nominated = nominated if node is None else node
            if status.code is not Code.UNSCHEDULABLE:
                reasons = list(status.reasons)
                break
            reasons += status.reasons
        diagnosis.post_filter_message = ", ".join(reasons)
        return replace(self._build_rejection(diagnosis), nominated=nominated)

    def _build_rejection(self, diagnosis: Diagnosis) -> RejectionResult:
        message = str(FitError(self.cache.columns.count, diagnosis))
        status = Status(Code.UNSCHEDULABLE, (message,))
        plugins = diagnosis.unschedulable_plugins or self._filter_plugin_names
        return RejectionResult(status, message, plugins, diagnosis.pending_plugins(), diagnosis)

    def explain(self, pod: Pod) -> Explanation:
        """Runs the plugins for the pod and explains the result, without changing any state."""
        weights = {scorer.plugin.name: scorer.weight for scorer in self.framework.scorers}
        if not self.cache.columns.count:
            return Explanation((), (), weights, NO_NODES)
        evaluation = self.evaluate_nodes_for_pod(
            PodInfo(pod, self.cache.facts.get_scheduling_properties(pod))
        )
        if isinstance(evaluation, RejectionResult):
            return Explanation((), (), weights, evaluation.message)
        return explain_node_evaluation(evaluation, self.cache.columns, weights)

    def assume_and_reserve(
        self,
        info: PodInfo,
        state: CycleState,
        node_name: str,
        extend: Callable[[Explanation], Explanation] | None = None,
    ) -> PlacementResult | RejectionResult:
        """Assumes the pod on the node and runs the Reserve and Permit plugins.

        A pod can request an explanation of the node choice with ``EXPLAIN_ANNOTATION``. The ``extend``
        callback then adds the scheduler extenders' results to that explanation.
        """
        pod, framework = info.pod, self.framework
        if EXPLAIN_ANNOTATION in pod.metadata.annotations:
            reasons = self.explain(pod)
            if extend is not None:
                reasons = extend(reasons)
            state = replace(
                state, annotations={DECISION_ANNOTATION: summarize_node_choice(reasons, node_name)}
            )
        self.cache.assume(pod, info.facts, node_name)
        if not framework.reserve and not framework.permit:
            return PlacementResult(node_name, state, {})
        try:
            status, waits = self._run_reserve_and_permit(pod, state, node_name)
        except Exception:
            self.unreserve(pod, state, node_name)
            raise
        if status.is_success:
            return PlacementResult(node_name, state, waits)
        self.unreserve(pod, state, node_name)
        return build_chosen_node_rejection(status)

    def _run_reserve_and_permit(
        self, pod: Pod, state: CycleState, node_name: str
    ) -> tuple[Status, dict[str, float]]:
        status = self.framework.run_reserve(state, pod, node_name)
        return self.framework.run_permit(state, pod, node_name) if status.is_success else (status, {})

    def unreserve(self, pod: Pod, state: CycleState, node_name: str) -> None:
        self.framework.run_unreserve(state, pod, node_name)
        self.cache.forget(pod.metadata.uid)
