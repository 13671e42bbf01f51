"""Files of known findings, with the findings of real runs."""

import codecs
from pathlib import Path

import pytest

from kube.shake.core import differences
from kube.shake.core.known import encode_known_findings, mark_known_findings, parse_known_findings
from kube.shake.core.report import exit_status
from tests.shake import test_planted_bugs, test_samples
from tests.shake.planted import BUGS

SENTENCES = (Path(__file__).parent / "testdata/known-with-sentences.json").read_bytes()
"""Written by ``--accept`` at the commit fc3259a0."""


@pytest.mark.long
def test_old_and_new_files_do_not_depend_on_the_wording_of_the_report(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for table in (differences._SENTENCE_BY_TYPE, differences._PREFIX_BY_STEP):
        for name, text in table.items():
            monkeypatch.setitem(table, name, text.replace(" ", "_"))
    bug = BUGS["an error that is only logged"]
    for result in (
        test_planted_bugs.shaken(bug, only=bug.trial, runs=2, jobs=1),
        test_samples.shaken("only adds", only="change:* add spec.hosts.1"),
    ):
        assert (exit_status(result), "_" in result.findings[0].differences[0].what) == (1, True)
        new = encode_known_findings({}, result)
        assert b"_" not in new
        for content in (SENTENCES, new):
            mark_known_findings(parse_known_findings(content), result)
            assert exit_status(result) == 0


@pytest.mark.parametrize(
    "content",
    [codecs.BOM_UTF8 + SENTENCES.replace(b"\n", b"\r\n"), SENTENCES.decode().encode("utf-16")],
    ids=["UTF-8", "UTF-16"],
)
def test_a_file_may_have_a_byte_order_mark(content: bytes) -> None:
    assert parse_known_findings(content) == parse_known_findings(SENTENCES) != {}
