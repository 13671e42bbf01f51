"""Priority and fairness has upstream's metrics."""

import re

from kube.apiserver.flowcontrol.metrics import FlowControlMetrics
from kube.apiserver.flowcontrol.seats import PriorityLevel, SeatLimits
from kube.base.metrics import Metrics


def test_running_requests_and_limits():
    metrics, level = Metrics(), PriorityLevel("low")
    level.limits = SeatLimits(10, 5, 600)
    flows = FlowControlMetrics(metrics, lambda: {"low": level})
    numbers = flows.for_schema("low", "users")
    numbers.dispatched.inc(3)
    numbers.seconds.observe(0.1)
    found = dict(
        re.findall(r"^apiserver_flowcontrol_(\w+)\{.*\} (\S+)$", metrics.render().decode(), re.MULTILINE)
    )
    assert found["request_execution_seconds_count"] == "1.0"
    assert found["current_executing_requests"] == found["current_executing_seats"] == "2.0"
    limits = [found[f"{name}_limit_seats"] for name in ("lower", "nominal", "upper")]
    assert limits == ["5.0", "10.0", "600.0"]
