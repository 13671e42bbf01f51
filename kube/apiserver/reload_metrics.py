"""Metrics for configuration file reloads, with upstream's names."""

from typing import Final

from kube.base.clock import Clock
from kube.base.metrics import Metrics

_LABELS: Final = ("status", "apiserver_id_hash")
_EMPTY_APISERVER_ID_HASH: Final = ""
"""The apiserver_id_hash label. As in upstream, it is empty for an API server without an identity."""


class ReloadMetrics:
    def __init__(self, metrics: Metrics, name: str, clock: Clock) -> None:
        """``name`` is ``authentication`` or ``authorization``."""
        prefix = f"apiserver_{name}_config_controller_automatic_reload"
        self._count = metrics.counter(f"{prefix}s_total", f"Reloads of the {name} configuration.", _LABELS)
        self._last = metrics.gauge(
            f"{prefix}_last_timestamp_seconds",
            f"Time of the last reload of the {name} configuration.",
            _LABELS,
        )
        self._clock = clock

    def record_reload(self, *, failed: bool) -> None:
        labels = "failure" if failed else "success", _EMPTY_APISERVER_ID_HASH
        self._count.get_or_create_series(*labels).inc()
        self._last.get_or_create_series(*labels).set(self._clock.now())
