"""Dashboards for controller-runtime depend on the names and buckets of these metrics."""

import re

import pytest

from kube.base.metrics import Metrics
from kube.sdk.reconcile_metrics import ReconcileMetrics


async def test_a_failed_reconcile_is_counted_and_timed_in_the_buckets_of_controller_runtime():
    async def fail():
        raise KeyError

    metrics = Metrics()
    with pytest.raises(KeyError):
        await ReconcileMetrics(metrics, "a", 1, iter((13, 43)).__next__).measure(fail)
    page = metrics.render().decode()
    assert 'controller_runtime_reconcile_errors_total{controller="a"} 1' in page
    assert 'controller_runtime_reconcile_time_seconds_sum{controller="a"} 30.0\n' in page
    milliseconds = [round(1000 * float(each)) for each in re.findall(r'le="([\d.]+)"', page)]
    steps = (
        (50, 500, 50),
        (500, 1000, 100),
        (1000, 2000, 250),
        (2000, 5000, 500),
        (5000, 10_000, 1000),
        (10_000, 30_000, 5000),
        (30_000, 70_000, 10_000),
    )
    assert milliseconds == [5, 10, 25, *(bound for step in steps for bound in range(*step))]
