"""Formats the result as JUnit XML, with one test case per planned trial."""

import re
from collections import Counter
from typing import Final
from xml.etree.ElementTree import Element, SubElement, indent, tostring

from kube.shake.core.report import (
    Outcome,
    ShakeResult,
    Verdict,
    describe_coverage_gap,
    format_finding,
    get_fault_kind,
)

_XML_TAG_BY_VERDICT: Final[dict[Verdict, str]] = {
    "not confirmed": "error",
    "not reached": "error",
    "not run": "skipped",
}
_INVALID_XML_CHARS: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
"""Control characters that XML forbids. They occur in the ANSI color codes of logs."""


def to_junit_xml(result: ShakeResult, error: str = "") -> bytes:
    """Returns the JUnit XML. ``error`` is the error that aborted the trials; it becomes a test case so that
    the report does not look like a success.
    """
    suite = Element("testsuite", name="kube shake", time=str(result.seconds))
    findings = {trial: pair for pair in enumerate(result.findings, 1) for trial in pair[1].trials}
    outcomes = {each.trial: each for each in result.outcomes}
    # A finding of the runs without faults counts even if its trial was not selected or not run.
    for trial, (_, finding) in findings.items():
        if trial not in outcomes or outcomes[trial].verdict != "finding":
            outcomes[trial] = Outcome(trial, "finding", finding.differences[0].what)
    for outcome in outcomes.values():
        action = get_fault_kind(outcome.trial)
        case = SubElement(suite, "testcase", classname=action, name=outcome.trial, time=str(outcome.seconds))
        if outcome.verdict == "finding":
            number, finding = findings[outcome.trial]
            tag, prefix = ("skipped", "known finding: ") if finding.is_known else ("failure", "")
            SubElement(case, tag, message=prefix + outcome.reason).text = format_finding(number, finding)
        elif outcome.verdict != "clean":
            SubElement(
                case, _XML_TAG_BY_VERDICT[outcome.verdict], message=f"{outcome.verdict}: {outcome.reason}"
            )
    if error := error or describe_coverage_gap(result):
        case = SubElement(suite, "testcase", classname="shake", name="all trials")
        SubElement(case, "error", message=error.splitlines()[0]).text = error
    counts = Counter(each.tag for each in suite.iter())
    for name, tag in {
        "tests": "testcase",
        "failures": "failure",
        "errors": "error",
        "skipped": "skipped",
    }.items():
        suite.set(name, str(counts[tag]))
    indent(suite)
    return _INVALID_XML_CHARS.sub("", tostring(suite, encoding="unicode")).encode() + b"\n"
