"""The verdicts in the text, in the exit status, in JUnit XML and in the file of known findings."""

from xml.etree import ElementTree as ET

import pytest

from kube.shake.core import known
from kube.shake.core.judge import Difference
from kube.shake.core.junit import junit
from kube.shake.core.report import (
    Finding,
    Outcome,
    ShakeResult,
    add_outcome,
    exit_status,
    text,
    without_stack_traces,
)

LONG_LINE = f'\x1b[31m{{"controller": "{"x" * 400}", "error": "no luck"}}'


def result_of(*outcomes: Outcome) -> ShakeResult:
    result = ShakeResult(planned=len(outcomes))
    for outcome in outcomes:
        add_outcome(result, outcome)
    if trials := [each.trial for each in outcomes if each.verdict == "finding"]:
        finding = Finding(
            trial=trials[0],
            fault="",
            differences=[Difference("the test fails")],
            writes=[],
            log=[LONG_LINE],
            replay="",
            also=trials[1:],
        )
        result.findings.append(finding)
    return result


CLEAN, FOUND = Outcome("kill:a", "clean"), Outcome("kill:b", "finding", "the test fails")
UNDECIDED = (
    Outcome("fail:c", "not confirmed", "once"),
    Outcome("fail:d", "not reached", "no write"),
    Outcome("fail:e", "not run", "interrupted"),
)


def test_undecided_trials_are_named() -> None:
    result = result_of(CLEAN, *UNDECIDED)
    assert text(result).splitlines() == [
        *("Not confirmed:", "  fail:c (once)", "Not reached:", "  fail:d (no write)"),
        *("Not run:", "  fail:e (interrupted)"),
        "No findings in 3 of 4 trials, 1 not confirmed, 1 not reached, 1 not run, 0 s.",
    ]
    assert [exit_status(each) for each in (result_of(CLEAN), result, result_of(FOUND, *UNDECIDED))] == [
        0,
        3,
        1,
    ]


def test_a_log_line_is_not_cut() -> None:
    assert LONG_LINE in text(result_of(FOUND))


def test_junit_has_a_case_for_each_trial_and_one_for_an_error() -> None:
    suite = ET.fromstring(junit(result_of(CLEAN, FOUND, *UNDECIDED), "no cluster"))
    tags = [[each.tag for each in case] for case in suite]
    assert tags == [[], ["failure"], ["error"], ["error"], ["skipped"], ["error"]]
    assert [suite.get(each) for each in ("tests", "failures", "errors", "skipped")] == ["6", "1", "3", "1"]
    assert "no luck" in (suite[1][0].text or "")


@pytest.mark.parametrize(
    ("accepted", "status"),
    [
        ({"kill:b": ["the test fails"], "kill:f": ["the test fails", "more"]}, 0),
        ({"kill:b": ["the test fails"]}, 1),
        ({"kill:b": ["the test fails"], "kill:f": ["another"]}, 1),
    ],
)
def test_only_new_findings_fail(accepted: known.Known, status: int) -> None:
    result = result_of(FOUND, Outcome("kill:f", "finding", "the test fails"))
    known.mark(accepted, result)
    assert exit_status(result) == status


def test_accepting_forgets_only_the_trials_that_are_clean() -> None:
    old = {"kill:a": ["x"], "fail:d": ["y"], "hold:Other": ["z"]}
    new = known.parse(known.with_findings(old, result_of(CLEAN, FOUND, *UNDECIDED)))
    assert new == {"kill:b": ["the test fails"], "fail:d": ["y"], "hold:Other": ["z"]}


def test_the_stack_traces_of_go_do_not_push_the_error_out_of_a_log() -> None:
    frame = "main.main()\n\t/src/main.go:12 +0x1c\n"
    error = f"panic: no luck\n\ngoroutine 1 [running]:\n{frame}"
    others = f"{frame}\ngoroutine 2 [select]:\n{frame * 3}"
    assert without_stack_traces(f"{error}{others * 9}started\n") == f"{error}started\n"
