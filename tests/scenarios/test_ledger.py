"""Only evidence gives a yes."""

import pytest

from kube.scenarios.ledger import (
    NOT_ASKED,
    EvidenceLedger,
    Omission,
    compute_verdict,
    parse_accepted_reasons,
)
from kube.scenarios.reporting.unchecked import describe_unchecked


def test_an_empty_ledger_and_a_subject_without_evidence_are_no_yes() -> None:
    ledger = EvidenceLedger()
    assert compute_verdict(ledger.close()) == "unchecked"
    ledger.hold("pod/a")
    assert compute_verdict(ledger.close()) == "holds"
    ledger.open("pod/forgotten")
    assert compute_verdict(ledger.close()) == "unchecked"


def test_a_failure_outweighs_an_omission_and_cannot_be_accepted() -> None:
    ledger = EvidenceLedger()
    ledger.fail("pod/a", "too-few-ready")
    ledger.leave_unchecked("pod/a", Omission("volume"))
    ledger.hold("pod/a")
    assert compute_verdict(ledger.close({"volume", "too-few-ready"})) == "fails"


def test_every_reason_of_an_entry_must_be_accepted() -> None:
    ledger = EvidenceLedger()
    ledger.leave_unchecked("pod/irrelevant", Omission(NOT_ASKED))
    for name in ("pod/db-0", "pod/db-1"):
        ledger.open(name, "statefulset/db")
        ledger.hold(name)
        ledger.leave_unchecked(
            name, Omission("volume", "the dump lacks the PVC data"), Omission("no-requests")
        )
    assert compute_verdict(ledger.close({"volume"})) == "unchecked"
    assert compute_verdict(ledger.close({"volume", "no-requests"})) == "holds"
    assert describe_unchecked(ledger.close()) == [
        "Not checked [volume]: their volumes are not modelled: statefulset/db (the dump lacks the PVC data)",
        "Not checked [no-requests]: they request neither cpu nor memory, so they fit anywhere: statefulset/db",
        "To get a verdict on the rest, add --accept volume,no-requests",
    ]


def test_reasons_are_listed_with_commas_and_a_lack_of_evidence_is_none() -> None:
    assert parse_accepted_reasons(["volume, job", "no-zone"]) == {"volume", "job", "no-zone"}
    with pytest.raises(ValueError, match="not-tried is not a reason: the choices are absent-owner"):
        parse_accepted_reasons("not-tried")
