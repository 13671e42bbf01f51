"""The metrics of plugins that are reported even before the plugins have been imported."""

from kube.base.metrics import Counter, Metrics


def register_preemption_attempts(metrics: Metrics) -> Counter:
    text = "Total preemption attempts in the cluster till now."
    return metrics.counter("scheduler_preemption_attempts_total", text).get_or_create_series()
