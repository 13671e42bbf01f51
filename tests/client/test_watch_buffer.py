"""The buffer between a watch's stream and its reader."""

import asyncio
from types import SimpleNamespace

import pytest

from kube.client.errors import WatchFellBehindError
from kube.client.interface import ApiRequest
from kube.client.watch import DEFAULT_BUFFER, ClientWatch
from tests.client.test_watch_state import ADDED
from tests.sdk.test_triggers import CONFIG_MAPS


async def start_watch(buffer):
    """Returns a watch whose events the test delivers, and its flow control."""
    flows = []

    async def watch(request, _sink):
        flows.append(request.flow)
        return SimpleNamespace(cancel=lambda: None)

    started = ClientWatch(
        SimpleNamespace(watch=watch), ApiRequest(verb="watch", resource=CONFIG_MAPS), buffer
    )
    await started.start()
    return started, flows[0]


@pytest.mark.parametrize(
    ("batches", "is_paused"),
    [
        ([DEFAULT_BUFFER - 1], False),
        ([DEFAULT_BUFFER], True),
        ([DEFAULT_BUFFER + 1], True),
        ([DEFAULT_BUFFER - 1, 2, 1], True),
    ],
)
async def test_a_full_buffer_pauses_the_stream_until_it_has_been_read(batches, is_paused):
    watch, flow = await start_watch(None)
    assert all(watch.deliver([ADDED] * size) for size in batches)
    for _ in range(sum(batches)):
        assert flow.is_paused == is_paused
        await anext(watch)
    assert not flow.is_paused


async def test_a_bounded_watch_reports_once_that_it_fell_behind():
    watch, _ = await start_watch(1)
    assert [watch.deliver([ADDED]) for _ in range(3)] == [True, False, False]
    assert await anext(watch) is ADDED
    with pytest.raises(WatchFellBehindError, match="after resource version 3"):
        await anext(watch)
    assert await anext(watch, None) is None


async def test_a_second_reader_is_refused():
    watch, _ = await start_watch(None)
    first = asyncio.ensure_future(anext(watch))
    with pytest.raises(RuntimeError, match="only one task"):
        await asyncio.ensure_future(anext(watch))
    watch.deliver([ADDED])
    assert await first is ADDED
