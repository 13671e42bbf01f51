"""Admission metrics, with upstream's names (k8s.io/apiserver/pkg/admission/metrics)."""

from itertools import cycle, pairwise
from operator import sub
from typing import Final, Literal

from kube.base.metrics import MAX_BUFFERED_OBSERVATIONS, Metrics

Step = Literal["admit", "validate"]

_LATENCY_BUCKETS: Final = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5)


class AdmissionLatencyRecorder:
    """Records the latency of one admission phase (mutating or validating) and of each of its plugins.

    The ``record_*`` methods take timestamps: ``[start, after plugin 1, after plugin 2, ...]``.
    """

    def __init__(
        self, metrics: Metrics, step: Step, operation: str, called: tuple[str, ...], idle: tuple[str, ...]
    ) -> None:
        labels = ("type", "operation", "rejected")
        self._steps = metrics.histogram(
            "apiserver_admission_step_admission_duration_seconds",
            "Time that all mutating or all validating plugins took for a request.",
            labels,
            _LATENCY_BUCKETS,
        )
        self._plugins = metrics.histogram(
            "apiserver_admission_controller_admission_duration_seconds",
            "Time that a plugin took for a request.",
            ("name", *labels),
            _LATENCY_BUCKETS,
        )
        self._labels = step, operation
        self._called = called
        """The names of the plugins that run."""
        self._idle = idle
        """The names of the skipped plugins. Their latency is recorded as zero."""
        self._width = len(called) + 1
        self._recent: list[float] = []
        """Timestamps taken around the plugin calls of recent requests, in one flat list. They have not been
        added to the latency histograms yet.
        """
        metrics.collect(f"admission {step} {operation} {called} {idle}", self._flush_to_histograms)

    def record_admitted_request(self, readings: list[float]) -> None:
        """Records the latencies of a request that no plugin rejected."""
        # Reinvoked plugins add extra timestamps. The buffer needs a fixed number per request, so bypass it.
        if len(readings) != self._width:
            self._observe_plugin_latencies(readings, "false")
            return
        self._recent += readings
        if len(self._recent) >= MAX_BUFFERED_OBSERVATIONS * self._width:
            self._flush_to_histograms()

    def record_rejected_admission(self, readings: list[float]) -> None:
        """Records the latencies of a rejected request. The last plugin that ran is the one that rejected
        it.
        """
        self._observe_plugin_latencies(readings, "true")

    def _observe_plugin_latencies(self, readings: list[float], rejected: str) -> None:
        *passed, last = zip(cycle(self._called), map(sub, readings[1:], readings), strict=False)
        for name, seconds in passed:
            self._plugins.get_or_create_series(name, *self._labels, "false").observe(seconds)
        name, seconds = last
        self._plugins.get_or_create_series(name, *self._labels, rejected).observe(seconds)
        self._steps.get_or_create_series(*self._labels, rejected).observe(readings[-1] - readings[0])
        if rejected == "false":
            for name in self._idle:
                self._plugins.get_or_create_series(name, *self._labels, "false").observe(0.0)

    def _flush_to_histograms(self) -> None:
        """Moves the buffered latencies into the histograms."""
        recent, self._recent = self._recent, []
        if not recent:
            return
        columns = [recent[at :: self._width] for at in range(self._width)]
        labels = *self._labels, "false"
        for name, (began, ended) in zip(self._called, pairwise(columns), strict=True):
            self._plugins.get_or_create_series(name, *labels).observe_all(list(map(sub, ended, began)))
        self._steps.get_or_create_series(*labels).observe_all(list(map(sub, columns[-1], columns[0])))
        for name in self._idle:
            self._plugins.get_or_create_series(name, *labels).observe_all([0.0] * len(columns[0]))
