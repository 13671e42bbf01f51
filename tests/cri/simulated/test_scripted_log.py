"""Scripted logs write their lines over time, and end with their container."""

import asyncio

import pytest

from kube.cri.simulated.scripted_log import MAX_LINES
from tests.cri.conftest import Rig


def read(log):
    return b"".join(log.read_line(number).text for number in log.available_line_range()).decode().split()


@pytest.mark.parametrize(
    ("script", "after", "expected"),
    [
        ({}, 0, "a b c"),
        ({"log_interval": "2s"}, 0, "a"),
        ({"log_interval": "2s"}, 3, "a b"),
        ({"log_interval": "2s"}, 90, "a b c"),
        ({"log_interval": "1s", "log_repeat": "2"}, 90, "a b c a b c"),
        ({"log_repeat": "forever"}, 3, "a b c a"),
        ({"log_interval": "1s", "run_time": "1s"}, 1, "a b"),
    ],
)
async def test_log_lines_appear_over_time(rig: Rig, script, after, expected):
    container = await rig.container(await rig.sandbox(logs="a\nb\nc", **script))
    await rig.advance(after)
    log = rig.streams.container_log(container)
    assert read(log) == expected.split()
    assert [log.read_line(number).time for number in log.available_line_range()] == sorted(
        log.read_line(number).time for number in log.available_line_range()
    )


async def test_old_log_lines_are_dropped(rig: Rig):
    container = await rig.container(await rig.sandbox(logs="a", log_interval="1ms", log_repeat="forever"))
    await rig.advance(3600)
    lines = rig.streams.container_log(container).available_line_range()
    assert len(lines) == MAX_LINES
    assert lines.stop == 3_600_001


async def test_a_reader_waits_for_the_next_line_or_the_end(rig: Rig):
    container = await rig.container(await rig.sandbox(logs="a\nb", log_interval="1s"))
    log = rig.streams.container_log(container)
    second, third = asyncio.ensure_future(log.wait_for_line(1)), asyncio.ensure_future(log.wait_for_line(2))
    await rig.advance(0.9)
    assert not second.done()
    await rig.advance(0.2)
    assert await second
    assert not third.done()
    await rig.runtime.stop_container(container, 1)
    assert not await third
