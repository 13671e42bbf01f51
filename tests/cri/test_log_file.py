"""Reads log files that a runtime writes meanwhile."""

import asyncio
import sys
from pathlib import Path

import pytest

from kube.api.types.core_v1 import PodLogOptions
from kube.cri.log_file import ContainerLogFile
from kube.kubelet.containers.logs import read_log

LINES = (
    "2026-01-02T03:04:05.123456789Z stdout F one\n"
    "2026-01-02T03:04:06.5Z stderr P tw\n"
    "2026-01-02T03:04:06.5Z stderr F o\n"
)


def log_of(path: Path, *, running: bool = False) -> ContainerLogFile:
    return ContainerLogFile(path, lambda: running, asyncio.sleep)


async def read(log: ContainerLogFile, options: PodLogOptions) -> bytes:
    return b"".join([piece async for piece in read_log(log, options, 0.0)])


async def test_lines_are_joined_and_have_their_times(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    path.write_text(LINES + "2026-01-02T03:04:07Z stdout F not yet comp", newline="\n")
    assert await read(log_of(path), PodLogOptions()) == b"one\ntwo\n"
    assert (await read(log_of(path), PodLogOptions(timestamps=True))).startswith(
        b"2026-01-02T03:04:05.123456000Z one\n"
    )
    log = log_of(path)
    assert [log.read_line(number).stream for number in log.available_line_range()] == [
        "stdout",
        "stderr",
        "stderr",
    ]


async def test_a_follower_sees_the_lines_before_and_after_a_rotation(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    running = True
    reading = asyncio.ensure_future(
        read(ContainerLogFile(path, lambda: running, asyncio.sleep), PodLogOptions(follow=True))
    )
    await asyncio.sleep(0)  # it begins before there is a file
    path.write_text(LINES, newline="\n")
    old = path.rename(tmp_path / "0.log.1")
    with old.open("a", newline="\n") as file:
        file.write("2026-01-02T03:04:07Z stdout F three\n")
    path.write_text("2026-01-02T03:04:08Z stdout F four\n", newline="\n")
    running = False
    text = await reading
    assert text.endswith(b"four\n")


async def test_a_container_without_output_has_an_empty_log(tmp_path: Path) -> None:
    assert await read(log_of(tmp_path / "0.log"), PodLogOptions(follow=True)) == b""


@pytest.mark.skipif(not Path("/proc/self/fd").exists(), reason="only Linux names the open files")
async def test_a_follower_that_goes_away_closes_the_file(tmp_path: Path) -> None:
    def is_open() -> bool:
        return any(each.resolve() == path.resolve() for each in Path("/proc/self/fd").iterdir())

    path = tmp_path / "0.log"
    path.write_text(LINES, newline="\n")
    log = log_of(path, running=True)  # it stays, as in the traceback of a cancelled task
    pieces = read_log(log, PodLogOptions(follow=True), 0.0)
    assert not is_open()
    assert await anext(pieces) == b"one\ntwo\n"
    assert is_open()
    await pieces.aclose()
    assert not is_open()


@pytest.mark.skipif(sys.platform == "win32", reason="an open file can't be removed there")
async def test_a_follower_that_misses_a_whole_file_is_notified(tmp_path: Path) -> None:
    path = tmp_path / "0.log"
    path.write_text(LINES, newline="\n")
    reader = read_log(log_of(path), PodLogOptions(follow=True), 0)
    await anext(reader)
    path.unlink()  # the second rotation compresses the first file
    path.write_text("2026-01-02T03:04:08Z stdout F four\n", newline="\n")
    assert b"".join([each async for each in reader]).endswith(b"before they were read]\nfour\n")
