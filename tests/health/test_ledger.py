"""Only evidence makes a part healthy."""

import json
from contextlib import closing
from itertools import permutations

import pytest

from kube.health.evidence import Evidence, record_end
from kube.health.ledger import BACKLOG_SECONDS, BacklogTrend, Ledger, Recurrence, WaitTracker
from tests.clock import FakeClock


def test_a_part_without_evidence_keeps_the_result_from_being_healthy():
    ledger = Ledger()
    assert ledger.summarize().status == "not checked"
    ledger.open_entry("host", "memory").record("healthy", "enough")
    assert ledger.summarize()
    ledger.open_entry("host", "disk")
    assert not ledger.summarize()
    assert str(ledger.summarize()) == "[not checked] disk: there is no evidence"


def test_the_worst_evidence_decides_in_any_order():
    for order in permutations(("healthy", "not checked", "unhealthy")):
        ledger = Ledger()
        for status in order:
            ledger.open_entry("host", "disk").record(status, f"seen {status}")
        check = {"area": "host", "name": "disk", "status": "unhealthy", "detail": "seen unhealthy"}
        assert json.loads(json.dumps(ledger.summarize().to_dict())) == {
            "status": "unhealthy",
            "checks": [check],
        }


def test_a_wait_grows_only_while_the_same_item_waits():
    waits, seen = WaitTracker(), []
    for now in range(5):
        waits.begin_check(now)
        seen.append(
            (waits.measure("fast", done=3 * now, waiting=3), waits.measure("slow", done=now, waiting=3))
        )
    assert seen == [(0, 0), (0, 1), (0, 2), (0, 0), (0, 1)]


@pytest.mark.parametrize(
    ("failures", "now", "is_ongoing"),
    [
        ([0], 1, False),
        ([0, 0.1, 0.2, 0.3], 1, False),
        ([0, 4, 8], 17, True),
        ([0, 4, 8], 19, False),
        ([0, 90, 180], 269, True),
        ([0, 90, 180], 280, False),
        ([0, 10, 30], 69, True),
        ([0, 1000, 2000], 2001, False),
    ],
    ids=["once", "burst", "steady", "repaired", "slow", "slow repaired", "backoff", "unrelated"],
)
def test_a_failure_is_ongoing_until_its_next_repetition_is_overdue(failures, now, is_ongoing):
    assert Recurrence(failures).is_ongoing(now) == is_ongoing


def test_a_symptom_is_unhealthy_only_without_another_cause():
    ledger = Ledger()
    ledger.open_entry("log", "symptom").record_failure("writes fail", is_current=True, is_symptom=True)
    assert str(ledger.summarize()) == "[unhealthy] symptom: writes fail"
    ledger.open_entry("store", "cause").record("unhealthy", "no quorum")
    assert str(ledger.summarize()) == "[unhealthy] cause: no quorum\n[not checked] symptom: writes fail"


def test_a_queue_that_has_stopped_shrinking_is_not_draining():
    trend = BacklogTrend()
    checks = (0, 100), (1, 50), (2, 50), (2 + BACKLOG_SECONDS, 50)
    assert [trend.is_draining(*each) for each in checks] == [False, True, True, False]


async def test_the_failure_of_a_part_is_not_reported_for_its_successor():
    ledger = Ledger()
    ledger.open_entry("your code", "informer").record("not checked", "it has not synced yet")
    with closing(Evidence(FakeClock())) as evidence:
        record_end("informer", OSError("broken"), evidence.clock)
        evidence.check_parts(ledger)
    assert str(ledger.summarize()) == "[not checked] informer: it has not synced yet"
