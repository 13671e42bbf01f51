"""The admission webhook metrics defined upstream in k8s.io/apiserver/pkg/admission/metrics."""

from typing import Final

from kube.base.metrics import Metrics

_LATENCY_BUCKETS: Final = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5, 10.0, 25.0)
_MAX_STATUS_CODE_LABEL: Final = 600
_PREFIX: Final = "apiserver_admission_webhook"

CALLING_ERROR: Final = "calling_webhook_error"
SERVER_ERROR: Final = "apiserver_internal_error"
NO_ERROR: Final = "no_error"


class WebhookMetrics:
    def __init__(self, metrics: Metrics) -> None:
        who = ("name", "type", "operation")
        self._seconds = metrics.histogram(
            f"{_PREFIX}_admission_duration_seconds",
            "Admission webhook latency histogram in seconds",
            (*who, "rejected"),
            _LATENCY_BUCKETS,
        )
        self._requests = metrics.counter(
            f"{_PREFIX}_request_total", "Admission webhook request total", (*who, "code", "rejected")
        )
        self._rejections = metrics.counter(
            f"{_PREFIX}_rejection_count",
            "Admission webhook rejection count",
            (*who, "error_type", "rejection_code"),
        )
        self._failed_open = metrics.counter(
            f"{_PREFIX}_fail_open_count", "Admission webhook fail open count", ("name", "type")
        )

    def observe(self, labels: tuple[str, str, str], seconds: float, code: int, error: str = "") -> None:
        """Records a webhook call. `labels` is (name, type, operation), and `error` is set if the request was
        rejected.
        """
        shown, rejected = str(min(code, _MAX_STATUS_CODE_LABEL)), str(bool(error)).lower()
        self._seconds.get_or_create_series(*labels, rejected).observe(seconds)
        self._requests.get_or_create_series(*labels, shown, rejected).inc()
        if error:
            self._rejections.get_or_create_series(*labels, error, shown).inc()

    def record_fail_open(self, name: str, kind: str) -> None:
        self._failed_open.get_or_create_series(name, kind).inc()
