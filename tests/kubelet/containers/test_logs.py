"""The options of ``kubectl logs``, as upstream's ReadLogs applies them."""

import asyncio

import pytest

from kube.api.types.core_v1 import PodLogOptions
from kube.apimachinery.time import time_from_unix_seconds
from kube.cri.log_file import ContainerLogFile
from kube.cri.streaming import LogLine
from kube.kubelet.containers.logs import read_log

START = 1_700_000_000.0


class Log:
    """Has a line for each second. The second one continues in the third."""

    texts = (b"one\n", b"two", b"three\n", b"four\n")

    def __init__(self, later: int = 0) -> None:
        self.later = later

    def available_line_range(self):
        return range(len(self.texts) - self.later)

    def read_line(self, number):
        return LogLine(START + number, self.texts[number])

    async def wait_for_line(self, number):
        self.later = max(0, self.later - 1)
        return number in self.available_line_range()


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, "one\ntwothree\nfour\n"),
        ({"tail_lines": 2}, "three\nfour\n"),
        ({"tail_lines": 0}, ""),
        ({"tail_lines": 99}, "one\ntwothree\nfour\n"),
        ({"since_seconds": 7}, "four\n"),
        ({"since_seconds": 1}, ""),
        ({"since_time": time_from_unix_seconds(START + 2)}, "three\nfour\n"),
        ({"tail_lines": 1, "since_time": time_from_unix_seconds(START)}, "four\n"),
        ({"limit_bytes": 6}, "one\ntw"),
        (
            {"timestamps": True, "tail_lines": 3},
            "2023-11-14T22:13:21.000000000Z twothree\n2023-11-14T22:13:23.000000000Z four\n",
        ),
        ({"timestamps": True, "limit_bytes": 4}, "2023"),
    ],
)
async def test_log_options_select_the_lines(options, expected):
    pieces = [piece async for piece in read_log(Log(), PodLogOptions(**options), START + 10)]
    assert b"".join(pieces).decode() == expected


async def test_following_ends_with_the_container():
    log = Log(later=2)
    options = PodLogOptions(follow=True, tail_lines=1)
    pieces = [piece async for piece in read_log(log, options, START)]
    assert pieces == [b"two", b"three\n", b"four\n"]


class GrowingLog(Log):
    """The container writes a line whenever the reader has looked at the log."""

    def available_line_range(self):
        lines = super().available_line_range()
        self.later = max(0, self.later - 1)
        return lines


@pytest.mark.parametrize(("tail_lines", "expected"), [(1, b"one\n"), (0, b"")])
async def test_a_tail_has_no_more_lines_while_the_container_writes(tail_lines, expected):
    pieces = [
        piece async for piece in read_log(GrowingLog(later=3), PodLogOptions(tail_lines=tail_lines), START)
    ]
    assert b"".join(pieces) == expected


@pytest.mark.parametrize(
    ("records", "expected"),
    [(["F one", "P t", "P wo", "F "], b"two\n"), (["P one", "F "], b"one\n"), (["F one", "F "], b"\n")],
)
async def test_a_tail_includes_the_text_of_a_newline_that_was_written_separately(tmp_path, records, expected):
    path = tmp_path / "0.log"
    path.write_bytes("".join(f"2026-01-01T00:00:00Z stdout {each}\n" for each in records).encode())
    log = ContainerLogFile(path, lambda: False, asyncio.sleep)
    assert [piece async for piece in read_log(log, PodLogOptions(tail_lines=1), START)] == [expected]
