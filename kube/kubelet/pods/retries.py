"""Reports the failures of one pod's worker, and computes the back-off before the next attempt."""

from typing import Final

from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.base.logging import Logger
from kube.cri.interface import RuntimeServiceError
from kube.kubelet import events
from kube.kubelet.backoff import PerKeyBackoff
from kube.kubelet.node.state import NodeState

RETRY_SECONDS: Final = 1.0
MAX_RETRY_SECONDS: Final = 10.0
"""The maximum retry delay. Upstream uses this value (backOffPeriod) as a fixed delay for every retry."""


class SyncRetryTracker:
    def __init__(self, node: NodeState, log: Logger) -> None:
        self._node = node
        self._log = log
        self._backoff = PerKeyBackoff(RETRY_SECONDS, MAX_RETRY_SECONDS)
        self._last_error = ""

    def record_failure(self, pod: Pod, reason: str, what: str, error: Exception) -> float:
        """Reports a failure and returns the seconds until the next attempt. A repeated error gets only one
        log line and one event.
        """
        now = self._node.steady.now()
        self._backoff.next("", now, now)
        delay = self._backoff.get("")
        expected = isinstance(error, (ApiError, RuntimeServiceError))
        why = str(error) if expected else f"{type(error).__name__}: {error}"
        if why != self._last_error or delay == RETRY_SECONDS:
            self._last_error = why
            if expected:
                self._log.warning(what, pod=pod.metadata.name, error=why)
            else:
                self._log.error(what, pod=pod.metadata.name, exc_info=error)
            self._node.record_warning(events.pod_reference(pod), reason, f"{what}: {why}")
        return delay
