"""Each bug that is planted in the example operator is found, and the operator itself has no finding.

They run as functions in virtual time, so no result depends on the machine.
"""

from functools import partial
from typing import Any

import pytest

from kube.testing import ShakeResult, shake
from tests.docs.test_documents import blocks, shows
from tests.e2e.harness import REPOSITORY
from tests.shake.planted import BUGS, CRD, SMALL_CLUSTER, Bug, create_scale_delete, operator


def shaken(bug: Bug | None, *, check: bool = False, **options: Any) -> ShakeResult:
    # A site without a finalizer shows that it is being deleted only in the foreground, and only briefly.
    is_brief = bug is None or bug.trial.startswith("hide")
    test = partial(create_scale_delete, propagation="Foreground" if is_brief else "Background")
    planted = operator(*bug.edits if bug else ())
    return shake(planted, test, setup=CRD, virtual_time=True, check=check, **SMALL_CLUSTER, **options)


@pytest.mark.long
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_is_found_by_its_trial(name: str) -> None:
    bug = BUGS[name]
    (finding,) = shaken(bug, only=bug.trial, runs=2, jobs=1).findings
    assert bug.difference in [each.what for each in finding.differences]


@pytest.mark.long
def test_the_guide_shows_a_real_finding() -> None:
    (shown,) = [each.text for each in blocks(REPOSITORY / "docs/guides/shake.md") if each.language == "text"]
    bug = BUGS["a child deleted by name without its uid"]
    with pytest.raises(AssertionError) as raised:
        shaken(bug, only=bug.trial, runs=2, jobs=1, check=True)
    # A function has no log of its own, and is replayed in another way than a command.
    assert shows(str(raised.value), shown.partition("  The operator's log:")[0].splitlines()), raised.value


@pytest.mark.long
def test_the_correct_operator_passes_these_trials() -> None:
    trials = {bug.trial for bug in BUGS.values() if "blog-log" not in bug.trial}
    result = shaken(None, only=sorted(trials))
    assert (result.findings, result.not_reached, result.not_repeated, result.trials) == (
        [],
        [],
        [],
        len(trials),
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", BUGS)
def test_a_bug_is_found_without_a_hint(name: str) -> None:
    findings = shaken(BUGS[name]).findings
    assert BUGS[name].trial in [trial for each in findings for trial in (each.trial, *each.also)]


@pytest.mark.slow
@pytest.mark.parametrize("_", range(20))
def test_the_correct_operator_has_no_finding(_: int) -> None:  # it is no fixture
    result = shake(operator(), create_scale_delete, setup=CRD, **SMALL_CLUSTER)
    assert result.trials > 45
