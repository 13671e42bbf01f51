"""The hot paths stay fast: none makes 10 % more calls than ``hot_paths.tsv`` says. ``REWRITE=1`` records the counts."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

RECORD = Path(__file__).with_name("hot_paths.tsv")
MOST = 1.1
LEAST = 0.8
"""A larger gain has to be recorded, or it could be lost again unnoticed."""


def counts(table: str) -> dict[str, int]:
    return {name: int(calls) for name, calls in (line.split("\t") for line in table.splitlines())}


@pytest.mark.long
def test_the_hot_paths_make_about_as_many_calls_as_recorded():
    # A process of its own, because other tests leave results in caches.
    command = [sys.executable, "-m", "tests.integration.hot_paths"]
    table = subprocess.run(
        command, cwd=RECORD.parents[2], stdout=subprocess.PIPE, text=True, check=True
    ).stdout
    if os.environ.get("REWRITE"):
        RECORD.write_text(table, encoding="utf-8")
    found, recorded = counts(table), counts(RECORD.read_text(encoding="utf-8"))
    assert found.keys() == recorded.keys()
    changed = [
        f"{name}: {calls} calls instead of {recorded[name]}"
        for name, calls in found.items()
        if not LEAST <= calls / recorded[name] < MOST
    ]
    assert not changed, "if this is intended, run the test with REWRITE=1 and commit hot_paths.tsv"
