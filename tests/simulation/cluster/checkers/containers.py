"""Checks every pod that disappears: its containers have stopped, so a new pod of the same name never runs beside it."""

from collections.abc import Callable
from typing import Any

from kube.api.types.core_v1 import Pod
from kube.client.keys import meta_namespace_key
from tests.simulation.store.checkers.violation import ViolationError


class ContainerChecker:
    """``is_running`` tells whether the machine of the pod's node runs a container of the pod right now."""

    def __init__(self, is_running: Callable[[Pod], bool]) -> None:
        self._is_running = is_running
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError. Pods without a grace period disappear at once."""
        if new is not None or not isinstance(old, Pod) or not old.spec.node_name:
            return
        if old.spec.termination_grace_period_seconds == 0:
            return
        self.checked += 1
        if self._is_running(old):
            raise ViolationError(
                "a pod stays until its containers have stopped",
                f"{meta_namespace_key(old)} is gone at revision {revision} and still runs on {old.spec.node_name}",
            )
