"""The pods whose binding waits for Permit or PreBind plugins.

Semantics: pkg/scheduler/framework/runtime/waiting_pods_map.go.
"""

from collections.abc import Callable, Iterable

from kube.api.types.core_v1 import Pod
from kube.scheduler.framework.status import SUCCESS, Code, Status


class WaitingPod:
    """A pod whose binding waits for Permit or PreBind plugins."""

    def __init__(
        self, pod: Pod, node_name: str, plugins: Iterable[str], done: Callable[[Status], None]
    ) -> None:
        self.pod = pod
        self.node_name = node_name
        self._pending = dict.fromkeys(plugins)
        self._done: Callable[[Status], None] | None = done

    @property
    def pending_plugins(self) -> tuple[str, ...]:
        return tuple(self._pending)

    def allow(self, plugin: str) -> None:
        """Records the plugin's approval. The pod continues once all plugins have allowed it."""
        self._pending.pop(plugin, None)
        if not self._pending:
            self._finish_waiting(SUCCESS)

    def reject(self, plugin: str, message: str) -> None:
        self._finish_waiting(Status(Code.UNSCHEDULABLE, (message,), plugin))

    def fail(self, plugin: str, message: str) -> None:
        """Ends the wait with an error. The pod is retried after a full back-off."""
        self._finish_waiting(Status(Code.ERROR, (message,), plugin))

    def preempt(self, plugin: str) -> None:
        """Fails the wait because a higher-priority pod has preempted this pod."""
        self.fail(plugin, "waiting on permit for pod: preempted")

    def _finish_waiting(self, status: Status) -> None:
        done, self._done = self._done, None
        if done is not None:
            done(status)
