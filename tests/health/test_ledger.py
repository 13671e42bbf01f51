"""Only evidence makes a part healthy."""

import json
from itertools import permutations

from kube.health.ledger import Ledger, WaitTracker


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
