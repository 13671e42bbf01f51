"""The extension points (KEP-624): a plugin is an object with a ``name`` and the methods of its points.

Filter and Score have two forms. The per-node form is upstream's: one node at a time, and all that an
out-of-tree plugin needs. The vector form answers for all rows of a ``View`` at once, and states with
``reads_pods`` whether the answer for a row depends on the pods there.

Answers are cached and reused for pods that are alike. So a plugin in vector form promises that they
depend on nothing but the pod's facts and the row. If they depend on more of the pod, it has ``sign_pod``; if
they depend on the pods of other rows, ``add_pod`` and ``remove_pod``. A plugin in per-node form promises
nothing unless it has ``sign_pod``. Source of the semantics: k8s.io/kube-scheduler/framework/interface.go.
"""

from collections.abc import Callable, Sequence
from typing import Any, Protocol

import numpy as np

from kube.api.types.core_v1 import Node, Pod
from kube.scheduler.cache.columns import AnyArray, Columns, Ints, View
from kube.scheduler.cache.pod_facts import PodInfo
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ClusterEventWithHint
from kube.scheduler.framework.status import MAX_NODE_SCORE, MIN_NODE_SCORE, Status


class NodeInfo:
    """One row, for plugins in per-node form."""

    __slots__ = ("_columns", "_row")

    def __init__(self, columns: Columns, row: int) -> None:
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
        return self._columns.resources.cells(resource)[0][self._row]

    def requested(self, resource: str) -> int:
        """Return the sum of its pods' requests for a resource. CPU is in millicores."""
        return self._columns.resources.cells(resource)[1][self._row]


class Plugin(Protocol):
    """All extension points. A plugin has a ``name`` and the methods of its own points, and no others. As in
    kube-scheduler, None is as good as success.
    """

    @property
    def name(self) -> str: ...

    # The queue

    def pre_enqueue(self, pod: Pod) -> Status | None:
        """Unless this succeeds, the pod stays out of the active queue until it is updated."""

    def sort_key(self, pod: Pod, timestamp: float) -> Any:
        """QueueSort: the pod with the smallest key is scheduled first. All profiles use the same plugin."""

    def events_to_register(self) -> Sequence[ClusterEventWithHint]:
        """The events that may help a rejected pod. Without this method, every event may."""

    # Which nodes fit

    def sign_pod(self, pod: PodInfo) -> Any:
        """The properties beside the pod's facts that the answers depend on (KEP-5598), hashable.

        Pods with an equal result share answers. ``()`` means that the facts are enough, None that the answers
        for this pod must not be reused.
        """

    def pre_filter(self, state: CycleState, pod: PodInfo) -> tuple[frozenset[str] | None, Status] | None:
        """Returns the names of the only nodes that may fit, or None for all.

        Skip leaves the plugin's Filter out. A rejection ends the cycle.
        """

    def add_pod(self, state: CycleState, pod: PodInfo, added: Pod, row: int) -> bool:
        """For plugins whose answers depend on pods on other nodes, which PreFilter has counted into the
        state.

        Every pod that is placed later is reported here, every pod that leaves to ``remove_pod``, and the
        plugin updates the state. Both return whether the answers for other rows than the pod's own may
        change. Filter is then asked about all rows again. After any change, Score is asked about all rows
        that fit.

        If PreFilter says Skip, the plugin gets no pods and must not score. Skip is reused for pods with the
        same signature, so the signature must change when a later pod can matter.
        """

    def remove_pod(self, state: CycleState, pod: PodInfo, removed: Pod, row: int) -> bool: ...

    def filter(self, state: CycleState, pod: Pod, node: NodeInfo) -> Status | None: ...

    def post_filter(self, state: CycleState, pod: Pod, rejected: Any) -> tuple[str | None, Status]:
        """Called with the Diagnosis if no node fits. Returns the name of a node to nominate, or None."""

    # Which node is best

    def pre_score(self, state: CycleState, pod: PodInfo) -> Status | None:
        """Skip leaves the plugin's Score out."""

    def score(self, state: CycleState, pod: Pod, node: NodeInfo) -> int:
        """From 0 to 100, or any number if the plugin has ``normalize_score``."""

    def normalize_score(self, scores: Ints) -> Ints:
        """Turns the scores of the nodes that fit into scores from 0 to 100."""

    # Binding

    def reserve(self, state: CycleState, pod: Pod, node_name: str) -> Status | None: ...

    def unreserve(self, state: CycleState, pod: Pod, node_name: str) -> None:
        """Called for every plugin, in reverse order, if anything fails after ``reserve``."""

    def permit(self, state: CycleState, pod: Pod, node_name: str) -> tuple[Status, float] | None:
        """With Wait, also the seconds after which the pod is rejected."""

    async def pre_bind(self, state: CycleState, pod: Pod, node_name: str) -> Status | None:
        """With Wait, the pod is in ``Handle.waiting_pods`` until the plugin allows or rejects it."""

    def object_changed(self, old: Any, new: Any) -> None:
        """Called for each change of a volume, a claim or a storage class, after the cache has it."""

    async def bind(self, state: CycleState, pod: Pod, node_name: str) -> Status:
        """Skip leaves it to the next plugin."""

    def post_bind(self, state: CycleState, pod: Pod, node_name: str) -> None: ...


class VectorPlugin:
    """The base of plugins in vector form. A subclass has ``filter_all``, ``score_all`` or both."""

    name: str
    reads_pods: bool = False
    """Whether the answer for a row depends on the pods there."""
    reads_only_amounts: bool = False
    """Whether rows get the same answer if they are equal in ``Columns.amounts``."""
    rejection: Status
    """The status of rejected rows, for a plugin with only one."""
    filter_all: Callable[[CycleState, PodInfo, View], AnyArray | None]
    """For each row a code, which is 0 or false if the pod fits. None if it fits everywhere."""
    score_all: Callable[[CycleState, PodInfo, View], Ints | None]
    """A score for each row; None if all are 0."""

    def filter_row(self, state: CycleState, pod: PodInfo, columns: Columns, row: int) -> int:
        """Return the result of ``filter_all`` for one node."""
        rejected = self.filter_all(state, pod, View(columns, np.array([row])))
        return 0 if rejected is None else int(rejected[0])

    def score_row(self, state: CycleState, pod: PodInfo, columns: Columns, row: int) -> int:
        """Return the result of ``score_all`` for one node."""
        scores = self.score_all(state, pod, View(columns, np.array([row])))
        return 0 if scores is None else int(scores[0])

    def codes_of(self, state: CycleState, pod: PodInfo, view: View) -> AnyArray:  # noqa: ARG002  # for subclasses
        """The codes of rejected rows, for ``status_of``. Only used if no node fits."""
        return np.ones(view.size, np.int64)

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # for subclasses
        """Return the status for a code of ``codes_of``."""
        return self.rejection


def default_normalize_score(scores: Ints, *, reverse: bool) -> Ints:
    """Scale the scores so that the highest is 100, or 0 with ``reverse`` (helper.DefaultNormalizeScore)."""
    highest = int(scores.max()) if len(scores) else 0
    if highest == 0:
        return scores + 100 if reverse else scores
    scaled = scores * 100 // highest
    return 100 - scaled if reverse else scaled


def check_score(plugin: str, lowest: int, highest: int) -> None:
    """Raises ValueError unless the normalized scores are between 0 and 100."""
    if lowest < MIN_NODE_SCORE or highest > MAX_NODE_SCORE:
        wrong = lowest if lowest < MIN_NODE_SCORE else highest
        raise ValueError(
            f'plugin "{plugin}" returns an invalid score {wrong}, it should in the range of '
            f"[{MIN_NODE_SCORE}, {MAX_NODE_SCORE}] after normalizing"
        )
