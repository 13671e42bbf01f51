"""The operator's pauses, and the cluster's timers."""

import json
from typing import Any

import pytest

from kube.shake.core.pace import (
    OperatorTimingMeter,
    drop_runs_that_ended_too_early,
    estimate_pending_timer_seconds,
)
from kube.shake.core.records import ObjectRef, OperatorTiming, RecordedRun


def measured(course: str, known: OperatorTiming | None = None) -> tuple[float, float]:
    """A dot is an idle second, ``r`` a request, ``w`` the operator's change, ``c`` another, and ``!`` a stall of 9 s."""
    meter = OperatorTimingMeter(3.0, known)
    for step in course:
        if step in ".!":
            meter.tick(1, 1 if step == "." else 9)
        if step in "rw":
            meter.record_request()
        if step in "wc":
            meter.record_change(by_operator=step == "w")
    return meter.pace.start, meter.pace.period


@pytest.mark.parametrize(
    ("course", "expected"),
    [
        ("rw.....cw.....c.w", (0, 0)),
        ("rw!w", (0, 0)),
        ("....rw", (4, 0)),
        ("..r...w", (5, 0)),
        ("r..c...w.....r....r", (5, 5)),
        ("rw..r....r...c....r", (0, 0)),  # a back-off, whose third pause is cut in two
        ("rw..r....r........rcw", (0, 0)),
        ("rw..r....r........w", (0, 8)),
    ],
)
def test_pauses_are_measured(course: str, expected: tuple[int, int]) -> None:
    assert measured(course) == expected


def test_a_pause_after_the_known_start_is_a_period() -> None:
    assert measured("r....c....w", OperatorTiming(start=4)) == (0, 4)


@pytest.mark.parametrize(
    ("paces", "kept"),
    [
        ([(0, 0), (1, 2), (0, 1)], [0, 1, 2]),
        ([(0, 9), (0, 28), (0, 25)], [1, 2]),
        ([(8, 0), (8, 1), (8, 0)], [1]),
    ],
    ids=["short pauses", "a missed period", "a pause at the start"],
)
def test_runs_that_have_not_waited_long_enough_are_dropped(
    paces: list[tuple[int, int]], kept: list[int]
) -> None:
    runs = [RecordedRun(pace=OperatorTiming(start=start, period=period)) for start, period in paces]
    assert drop_runs_that_ended_too_early(runs, 2.0) == [runs[at] for at in kept]


PLACED = {"nodeName": "n", "containers": [{"readinessProbe": {"initialDelaySeconds": 20}}]}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}
ENDLESS = {"annotations": {"sim.kube-actors.dev/run-time": "forever"}}
COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}]}


@pytest.mark.parametrize(
    ("kind", "fields", "seconds"),
    [
        ("Pod", {}, 0),
        ("Pod", {"spec": PLACED}, 50),
        ("Pod", {"spec": PLACED, "apiVersion": "example.com/v1"}, 0),
        ("Pod", {"spec": PLACED, "status": READY}, 0),
        ("Pod", {"spec": PLACED, "status": READY, "metadata": {"deletionTimestamp": "now"}}, 30),
        ("Pod", {"spec": PLACED | {"restartPolicy": "Never"}, "status": READY}, 30),
        ("Pod", {"spec": PLACED, "status": {"containerStatuses": [{"restartCount": 1}]}}, 0),
        ("Pod", {"metadata": ENDLESS, "spec": PLACED | {"restartPolicy": "Never"}, "status": READY}, 0),
        ("StatefulSet", {"spec": {"minReadySeconds": 7}, "status": {"readyReplicas": 1}}, 37),
        ("DaemonSet", {"status": {"numberReady": 1, "numberAvailable": 1}}, 0),
        ("Job", {"status": {"failed": 1}}, 30),
        ("Job", {"spec": {"ttlSecondsAfterFinished": 5}, "status": COMPLETE}, 35),
        ("Job", {"spec": {"ttlSecondsAfterFinished": 3600}, "status": COMPLETE}, 0),
    ],
)
def test_short_timers_are_found(kind: str, fields: dict[str, Any], seconds: int) -> None:
    assert (
        estimate_pending_timer_seconds(
            [(ObjectRef(kind, "", "a"), json.dumps({"apiVersion": "v1", **fields}).encode())]
        )
        == seconds
    )
