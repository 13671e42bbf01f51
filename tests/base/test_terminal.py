"""The output of other programs, on a terminal that may stall and in the report of a failed test."""

import os
import sys
import threading
from contextlib import closing
from queue import SimpleQueue
from types import SimpleNamespace

import pytest

from kube.base.recent_output import RecentOutput
from kube.base.terminal import BackgroundStderr, to_printable
from tests.work import count_calls


def test_a_stalled_terminal_drops_lines_and_reports_how_many(monkeypatch):
    written, resumed = SimpleQueue(), threading.Event()
    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=written.put))
    with closing(BackgroundStderr()) as terminal:
        terminal.write("first")
        terminal.submit(resumed.wait, 1 << 30)
        terminal.write("lost")
        resumed.set()
        assert written.get(timeout=60) == "first"
        assert written.get(timeout=60).startswith("1 lines were left out")


@pytest.mark.parametrize(("system", "is_terminal"), [("posix", True), ("nt", False)])
def test_the_buffer_is_bypassed_except_on_a_console_of_windows(system, is_terminal, monkeypatch, tmp_path):
    monkeypatch.setattr("kube.base.terminal.os", SimpleNamespace(name=system, write=os.write))
    done = threading.Event()
    with (tmp_path / "terminal").open("wb") as file, closing(BackgroundStderr()) as terminal:
        stream = SimpleNamespace(isatty=lambda: is_terminal, fileno=file.fileno, encoding="ascii")
        monkeypatch.setattr(sys, "stderr", stream)
        monkeypatch.setattr(sys, "__stderr__", stream)
        terminal.write("ä")
        terminal.submit(done.set, 0)
        assert done.wait(60)
    assert (tmp_path / "terminal").read_bytes() == rb"\xe4"


def test_only_the_containers_that_wrote_last_are_remembered():
    output = RecentOutput()
    for number in range(20):
        output.add(f"c{number}", b"\x1b[H\n")
    assert output.format().splitlines() == [rf"c{number} | \x1b[H" for number in range(8, 20)]


def test_a_printable_line_is_not_escaped_character_by_character():
    assert count_calls(to_printable, b"a" * 1000) == count_calls(to_printable, b"a" * 10)
