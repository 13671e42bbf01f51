"""How many pods a metric asks for."""

import pytest
from msgspec.structs import replace
from objects import meta

from kube.api.types.core_v1 import (
    Container,
    Pod,
    PodCondition,
    PodSpec,
    PodStatus,
    ResourceRequirements,
)
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import time_from_unix_seconds
from kube.controllers.podautoscaler.metrics import MetricError, PodMetricSample
from kube.controllers.podautoscaler.replicas import MetricTargetWithTolerance, propose_replicas

NOW = 1_700_000_000.0
HALF = MetricTargetWithTolerance("cpu", utilization=50)


def pods(count, phase="Running", ready="True", age=3600):
    started = time_from_unix_seconds(NOW - age)
    requests = ResourceRequirements(requests={"cpu": Quantity("1")})
    condition = PodCondition(type="Ready", status=ready, last_transition_time=started)
    return [
        Pod(
            metadata=meta(f"{phase}-{ready}-{number}"),
            spec=PodSpec(containers=(Container(name="main", resources=requests),)),
            status=PodStatus(phase=phase, start_time=started, conditions=(condition,)),
        )
        for number in range(count)
    ]


def used(found, value):
    return {pod.metadata.name: PodMetricSample(value, NOW) for pod in found}


READY = pods(4)
PROPOSALS = {
    "as wanted": (READY, used(READY, 520), HALF, 4),
    "more": (READY, used(READY, 1000), HALF, 8),
    "fewer": (READY, used(READY, 250), HALF, 2),
    "an average": (READY, used(READY, 300), MetricTargetWithTolerance("cpu", average=100), 12),
    "a smaller tolerance": (
        READY,
        used(READY, 520),
        MetricTargetWithTolerance("cpu", utilization=50, up=0.01),
        5,
    ),
    "starting pods will help": (READY + pods(4, "Pending"), used(READY, 1000), HALF, 4),
    "unready pods will help": (
        READY + pods(4, ready="False"),
        used(READY + pods(4, ready="False"), 1000),
        HALF,
        4,
    ),
    "unknown pods need all": (READY, used(READY[:3], 250), HALF, 4),
    "unknown pods need nothing": (READY, used(READY[:2], 700), HALF, 4),
    "failed pods are left out": (READY + pods(4, "Failed"), used(READY, 1000), HALF, 8),
}


@pytest.mark.parametrize(("found", "usage", "target", "expected"), PROPOSALS.values(), ids=PROPOSALS)
def test_a_replica_count_is_proposed(found, usage, target, expected):
    assert propose_replicas(found, usage, 4, target, NOW).replicas == expected


def test_the_proposal_reports_the_current_usage():
    found = propose_replicas(READY, used(READY, 250), 4, HALF, NOW)
    assert (found.average, found.utilization) == (250, 25)


BARE = replace(READY[0], spec=PodSpec(containers=(Container(name="main"),)))
REFUSALS = {
    "no pods returned by selector": ([], {}, HALF),
    "pods might be unready": (READY, {}, HALF),
    "missing request for cpu in container main of Pod": ([BARE], used([BARE], 1), HALF),
    "container other not found in Pod": (READY, used(READY, 1), replace(HALF, container="other")),
}


@pytest.mark.parametrize(("message", "case"), REFUSALS.items(), ids=REFUSALS)
def test_a_metric_may_give_no_proposal(message, case):
    found, usage, target = case
    with pytest.raises(MetricError, match=message):
        propose_replicas(found, usage, 4, target, NOW)
