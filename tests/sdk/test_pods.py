"""The streams of pods. ``test_front_door.py`` uses them with a cluster."""

import asyncio
import inspect
from contextlib import suppress

import pytest

from kube import ApiError, Cluster
from kube.sdk.pods.streams import LogLines
from tests.sdk.contract.world import manifest


async def test_lines_and_characters_may_be_split_between_chunks():
    async def pieces():
        for byte in "één\n\ntwee".encode():
            yield bytes((byte,))

    assert [line async for line in LogLines(pieces(), {})] == ["één", "", "twee"]


@pytest.mark.parametrize(
    ("target", "port", "message"),
    [
        ("pod/a", 0, "between 1 and 65535"),
        ("pod/a", "65536", "between 1 and 65535"),
        ("service/a", 65535, "has no port 65535"),
        ("service/a", 1, "has no port 1"),
        ("service/b", 80, "has no pods yet"),
        ("service/kubernetes", 443, "has no pod selector"),
        ("pod/b", 80, "wait until it is running"),
    ],
)
async def test_a_port_that_cannot_be_forwarded_says_why(target, port, message):
    spec = {"containers": [{"name": "a", "image": "a"}]}
    manifests = [
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "labels": {"app": "a"}}, "spec": spec},
        manifest("v1", "Pod", "b", spec={**spec, "schedulerName": "absent"}),
        *(
            manifest("v1", "Service", app, spec={"selector": {"app": app}, "ports": [{"port": 80}]})
            for app in "ab"
        ),
    ]
    async with Cluster(manifests=manifests) as cluster:
        await cluster.client.wait_for("pod/a")
        with pytest.raises(ApiError, match=message):
            async with cluster.client.port_forward(target, port):
                pass


async def test_a_cancelled_loop_over_a_silent_log_releases_the_stream():
    async def chunks():
        try:
            yield b"a\n"
            await asyncio.Event().wait()
        finally:
            released.set()

    released = asyncio.Event()
    with suppress(TimeoutError):
        async with asyncio.timeout(None) as timeout:
            async for _ in LogLines(chunks(), {}):
                timeout.reschedule(0)
    await asyncio.wait_for(released.wait(), 30)


async def test_a_log_closes_with_its_cancelled_reader_even_if_the_task_is_kept():
    opened, closed = asyncio.Event(), asyncio.Event()

    async def chunks():
        try:
            opened.set()
            yield await asyncio.Future()
        finally:
            closed.set()

    async def follow(lines):
        assert inspect.isasyncgen(lines)
        async for _ in lines:
            pass

    task = asyncio.create_task(follow(LogLines(chunks(), {})))
    await asyncio.wait_for(opened.wait(), 10)
    task.cancel()
    await asyncio.wait_for(closed.wait(), 10)
