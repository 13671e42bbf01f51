"""The scheduling framework's extension points (KEP-624). A plugin is an object with a ``name`` and a method
for each extension point that it implements.

Filter and Score have two forms. The per-node form handles one node at a time, as in upstream, and is enough
for an out-of-tree plugin. The vector form handles all nodes of a ``RowView`` at once. A vector plugin sets
``reads_pods`` if a node's result depends on the node's pods.

Results are cached and reused for equivalent pods. By default, a vector plugin may therefore read only the
node and the pod's ``PodSchedulingProperties``. To read other pod fields, implement ``sign_pod``. To depend on
pods on other nodes, implement ``add_pod`` and ``remove_pod``. A per-node plugin's results are reused only if
it implements ``sign_pod``. Semantics: k8s.io/kube-scheduler/framework/interface.go.
"""

from collections.abc import Callable, Sequence
from typing import Any, Protocol

import numpy as np

from kube.api.types.core_v1 import Node, Pod
from kube.scheduler.cache.columns import AnyArray, Ints, NodeColumns, RowView
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ClusterEventWithHint
from kube.scheduler.framework.status import MAX_NODE_SCORE, MIN_NODE_SCORE, Status


class NodeInfo:
    """One node and its pods, as passed to per-node plugins."""

    __slots__ = ("_columns", "_row")

    def __init__(self, columns: NodeColumns, row: int) -> None:
        self._columns = columns
        self._row = row

    @property
    def node(self) -> Node:
        """The Node object."""
        node = self._columns.nodes[self._row]
        assert node is not None
        return node

    @property
    def pods(self) -> Sequence[Pod]:
        """The pods on the node, including those that are being bound to it."""
        return tuple(self._columns.pods[self._row].values())

    @property
    def allowed_pods(self) -> int:
        """The number of pods that the node allows."""
        return self._columns.allowed_pods.item(self._row)

    def allocatable(self, resource: str) -> int:
        """Return the node's allocatable amount of a resource. CPU is in millicores."""
        return self._columns.resources.allocatable_and_requested_views(resource)[0][self._row]

    def requested(self, resource: str) -> int:
        """Return the total that the node's pods request of a resource. CPU is in millicores."""
        return self._columns.resources.allocatable_and_requested_views(resource)[1][self._row]


class Plugin(Protocol):
    """A scheduler plugin. It must have a ``name``, but defines methods only for the extension points that it
    implements. As in kube-scheduler, returning None means success.
    """

    @property
    def name(self) -> str: ...

    # Queueing

    def pre_enqueue(self, pod: Pod) -> Status | None:
        """Decides whether the pod may enter the active queue. A rejected pod stays out until it is updated."""

    def sort_key(self, pod: Pod, timestamp: float) -> Any:
        """QueueSort: the pod with the smallest key is scheduled first. All profiles use the same plugin."""

    def events_to_register(self) -> Sequence[ClusterEventWithHint]:
        """Returns the events that may make a rejected pod schedulable. Without this method, every event
        requeues the pod.
        """

    # Filtering

    def sign_pod(self, pod: PodInfo) -> Any:
        """Returns a hashable key of the pod fields that the plugin reads (KEP-5598). Pods with equal keys
        share cached results.

        - The fields in ``PodSchedulingProperties`` are already covered. Return ``()`` if the plugin reads no
          others.
        - Return None to disable caching for this pod.
        """

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[frozenset[str] | None, Status] | None:
        """Returns the names of the only nodes that may fit, or None for all.

        Returning Skip skips the plugin's Filter. A rejection ends the cycle.
        """

    def add_pod(self, state: CycleState, pod: PodInfo, added: Pod, row: int) -> bool:
        """Updates the cycle state after the pod ``added`` was placed on the node at index ``row``.

        Implement ``add_pod`` and ``remove_pod`` if PreFilter counts pods on other nodes.

        Return True to run Filter again on all nodes. Score always runs again on all feasible nodes.

        Neither method is called if PreFilter returned Skip, so the plugin must not score in that case. A Skip
        is reused for all pods with the same ``sign_pod`` key.
        """

    def remove_pod(self, state: CycleState, pod: PodInfo, removed: Pod, row: int) -> bool: ...

    def filter(self, state: CycleState, pod: Pod, node: NodeInfo) -> Status | None: ...

    def post_filter(self, state: CycleState, pod: Pod, rejected: Any) -> tuple[str | None, Status]:
        """Called with the Diagnosis if no node fits. Returns the name of a node to nominate, or None."""

    # Scoring

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status | None:
        """Prepares for scoring. If this returns the status Skip, the plugin's ``score`` method is not called."""

    def score(self, state: CycleState, pod: Pod, node: NodeInfo) -> int:
        """Returns a score from 0 to 100, or any number if the plugin has ``normalize_score``."""

    def normalize_score(self, scores: Ints) -> Ints:
        """Scales the scores of the feasible nodes to the range 0 to 100."""

    # Binding

    def reserve(self, state: CycleState, pod: Pod, node_name: str) -> Status | None: ...

    def unreserve(self, state: CycleState, pod: Pod, node_name: str) -> None:
        """Called for every plugin, in reverse order, if anything fails after ``reserve``."""

    def permit(self, state: CycleState, pod: Pod, node_name: str) -> tuple[Status, float] | None:
        """Returns a status and a timeout. If the status is Wait, the pod is rejected after that many seconds."""

    async def pre_bind(self, state: CycleState, pod: Pod, node_name: str) -> Status | None:
        """Prepares the binding. If it returns Wait, the pod stays in ``FrameworkHandle.waiting_pods`` until
        the plugin allows or rejects it.
        """

    def object_changed(self, old: Any, new: Any) -> None:
        """Called for each change to a PersistentVolume, PVC or StorageClass, after the cache is updated."""

    async def bind(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        """Binds the pod, or returns Skip to leave it to the next plugin."""

    def post_bind(self, state: CycleState, pod: Pod, node_name: str) -> None: ...


class VectorPlugin:
    """The base class of vector plugins, which evaluate many nodes at once. A subclass implements
    ``filter_all``, ``score_all`` or both.
    """

    name: str
    """The plugin's name in the scheduler configuration."""
    reads_pods: bool = False
    """Whether a node's result depends on the pods on that node."""
    reads_only_amounts: bool = False
    """Whether a node's result depends only on its resource amounts (``NodeColumns.amounts``)."""
    rejection: Status
    """The status of rejected nodes, for a plugin that has only one rejection reason."""
    filter_all: Callable[[CycleState, PodInfo, RowView], AnyArray | None]
    """Returns an array with a rejection code for each node, where 0 or False means that the pod fits. Returns
    None if the pod fits on all nodes.
    """
    score_all: Callable[[CycleState, PodInfo, RowView], Ints | None]
    """Returns a score for each node, or None if all scores are 0."""

    def filter_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        """Return the result of ``filter_all`` for one node."""
        rejected = self.filter_all(state, pod, RowView(columns, np.array([row])))
        return 0 if rejected is None else int(rejected[0])

    def score_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        """Returns the score of the node at index ``row``, as ``score_all`` would compute it."""
        scores = self.score_all(state, pod, RowView(columns, np.array([row])))
        return 0 if scores is None else int(scores[0])

    def codes_of(self, state: CycleState, pod: PodInfo, view: RowView) -> AnyArray:  # noqa: ARG002  # used by subclasses
        """Returns a number for each node that identifies why it was rejected. ``status_of`` converts that
        number to a Status. Called only if no node fits.
        """
        return np.ones(view.size, np.int64)

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # used by subclasses
        """Converts a rejection code from ``codes_of`` to a status."""
        return self.rejection


def default_normalize_score(scores: Ints, *, reverse: bool) -> Ints:
    """Scales the scores so that the highest becomes 100. With ``reverse``, the highest becomes 0 instead
    (helper.DefaultNormalizeScore).
    """
    highest = int(scores.max()) if len(scores) else 0
    if highest == 0:
        return scores + 100 if reverse else scores
    scaled = scores * 100 // highest
    return 100 - scaled if reverse else scaled


def require_scores_in_range(plugin: str, lowest: int, highest: int) -> None:
    """Raises ValueError unless the normalized scores are between 0 and 100."""
    if lowest < MIN_NODE_SCORE or highest > MAX_NODE_SCORE:
        wrong = lowest if lowest < MIN_NODE_SCORE else highest
        raise ValueError(
            f'plugin "{plugin}" returns an invalid score {wrong}, it should in the range of '
            f"[{MIN_NODE_SCORE}, {MAX_NODE_SCORE}] after normalizing"
        )
