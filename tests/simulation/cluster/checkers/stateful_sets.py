"""Checks every pod of a StatefulSet that starts its pods in order: all earlier ones have been ready."""

from typing import Any

from kube.api.helpers.pods import is_pod_ready
from kube.api.types.apps_v1 import StatefulSet
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import controller_of
from kube.client.keys import meta_namespace_key
from tests.simulation.store.checkers.violation import ViolationError


class StatefulSetChecker:
    """The controller knows all pods that it has made, so what counts is the newest pod of each number."""

    def __init__(self) -> None:
        self._in_order: dict[str, bool] = {}
        """By the uid of the StatefulSet."""
        self._was_ready: dict[tuple[str, str], bool] = {}
        """Whether the newest pod was ever ready, by the uid of its StatefulSet and its own name."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        if isinstance(new, StatefulSet):
            self._in_order[new.metadata.uid] = new.spec.pod_management_policy != "Parallel"
        elif isinstance(new, Pod):
            owner = controller_of(new.metadata)
            if owner is not None and self._in_order.get(owner.uid, False):
                if old is None:
                    self._check(revision, owner.uid, new)
                    self._was_ready[owner.uid, new.metadata.name] = False
                if is_pod_ready(new):
                    self._was_ready[owner.uid, new.metadata.name] = True

    def _check(self, revision: int, owner: str, pod: Pod) -> None:
        base, _, number = pod.metadata.name.rpartition("-")
        self.checked += 1
        for earlier in range(int(number)):
            if not self._was_ready.get((owner, f"{base}-{earlier}"), False):
                raise ViolationError(
                    "pods of a StatefulSet start in order",
                    f"{meta_namespace_key(pod)} was created at revision {revision}, and {base}-{earlier} was never ready",
                )
