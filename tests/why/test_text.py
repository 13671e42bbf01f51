"""The layout of the output of ``kube why``."""

import pytest

from kube.why.answer import WhyAnswer
from kube.why.evidence import WhyFinding
from kube.why.text import format_answer

COMMAND = "kubectl delete -n default pvc/data-db-0 pod/db-0"


@pytest.mark.parametrize(
    ("finding", "lines"),
    [
        (WhyFinding("Lost", f"Run: {COMMAND}."), ["Lost: Run:", f"  {COMMAND}"]),
        (
            WhyFinding("Lost", "Gone.", f"Run: {COMMAND}"),
            ["Lost: Gone.", "  What to do: Run:", f"    {COMMAND}"],
        ),
        (
            WhyFinding("Lost", "kubectl failed. It has no server."),
            ["Lost: kubectl failed. It has", "  no server."],
        ),
    ],
)
def test_a_final_command_can_be_pasted(finding, lines):
    assert list(format_answer(WhyAnswer(None, deleted=(finding,)), 30)) == lines
