"""Annotates nodes with the TTL for which kubelets may cache Secrets and ConfigMaps. The TTL grows with the
cluster size. Modelled on pkg/controller/ttl.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kube.api.helpers.nodes import TTL_ANNOTATION
from kube.api.types.core_v1 import Node
from kube.controllers.framework.interface import Environment, Result, Watch

UPDATES_PER_SECOND: Final = 20.0
"""The average rate at which the nodes of a large cluster are updated: kube-controller-manager's ``--kube-api-qps``."""
_STEPS: Final = ((0, 100, 0), (90, 500, 15), (450, 1000, 30), (900, 2000, 60), (1800, 2**31 - 1, 300))
"""Tuples of (minimum nodes, maximum nodes, TTL in seconds). The ranges overlap, so that one flapping node
does not change the TTL.
"""


def select_ttl_boundary_index(step: int, nodes: int) -> int:
    """Returns the index of the ``_STEPS`` entry for this many nodes. ``step`` is the current index.

    For example, 95 nodes fit entries 0 and 1, so a cluster at either entry stays there.
    """
    while nodes > _STEPS[step][1]:
        step += 1
    while nodes < _STEPS[step][0]:
        step -= 1
    return step


class TTLController:
    """Maintains the TTL annotation. Work queue keys are node names."""

    name = "ttl"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._nodes = environment.listers.lister(Node)
        self._step = 0

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Node, self._queue_keys_for_node_change),)

    def _queue_keys_for_node_change(self, _: Node | None, new: Node | None) -> Iterable[str]:
        before, self._step = self._step, select_ttl_boundary_index(self._step, len(self._nodes))
        changed = self._nodes if self._step != before else () if new is None else (new,)
        names = [node.metadata.name for node in changed if not self._has_correct_ttl(node)]
        if self._step == 0:
            return names
        spread = len(self._nodes) / UPDATES_PER_SECOND
        for name in names:
            self._environment.enqueue_after(name, self._environment.rng.uniform(0, spread))
        return ()

    def _has_correct_ttl(self, node: Node) -> bool:
        return node.metadata.annotations.get(TTL_ANNOTATION) == str(_STEPS[self._step][2])

    async def reconcile(self, key: str) -> Result:
        node = self._nodes.get("", key)
        if node is not None and not self._has_correct_ttl(node):
            patch = {"metadata": {"annotations": {TTL_ANNOTATION: str(_STEPS[self._step][2])}}}
            await self._environment.client.patch(Node, key, patch)
        return Result()
