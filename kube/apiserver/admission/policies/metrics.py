"""Admission policy metrics, with upstream's names (k8s.io/apiserver/pkg/admission/plugin/policy)."""

from typing import Final

from kube.base.metrics import Metrics

_LATENCY_BUCKETS: Final = (0.0000005, 0.001, 0.01, 0.1, 1.0)
_ERROR_TYPE_BY_PREFIX: Final = frozendict(
    {
        "compilation": "compile_error",
        "validation failed due to running out of cost budget": "out_of_budget",
    }
)
"""Maps error message prefixes to values of the error_type label."""


class PolicyMetrics:
    """Records the number and duration of policy checks. ``kind`` is ``validating`` or ``mutating``."""

    def __init__(self, metrics: Metrics, kind: str, *labels: str) -> None:
        names = ("policy", "policy_binding", "error_type", *labels)
        prefix, what = f"apiserver_{kind}_admission_policy", f"Checks of {kind} admission policies"
        self._total = metrics.counter(f"{prefix}_check_total", what, names)
        self._seconds = metrics.histogram(
            f"{prefix}_check_duration_seconds", f"{what} in seconds", names, _LATENCY_BUCKETS
        )

    def observe(self, policy: str, binding: str, seconds: float, fault: str, *labels: str) -> None:
        """Records one policy check. ``fault`` is the error message if the check failed, or empty if it passed."""
        error = "no_error"
        if fault:
            found = (kind for start, kind in _ERROR_TYPE_BY_PREFIX.items() if fault.startswith(start))
            error = next(found, "invalid_error")
        self._total.get_or_create_series(policy, binding, error, *labels).inc()
        self._seconds.get_or_create_series(policy, binding, error, *labels).observe(seconds)
