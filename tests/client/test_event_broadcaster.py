"""A component waits briefly for its Events, so that they precede its status."""

import asyncio
from contextlib import aclosing

import pytest

from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.client.errors import ConnectionFailedError
from kube.client.event_broadcaster import EventBroadcaster
from tests.cluster.harness import EPOCH, build_running_pod, create_api, on_virtual_time
from tests.logs import list_problems
from tests.models import for_each_seed, respond_late


@on_virtual_time
async def test_flushing_waits_only_for_events_in_flight_and_may_time_out(caplog):
    api, client = create_api()
    pod = api.put(build_running_pod("web", "n"))
    async with aclosing(EventBroadcaster(client, LoopClock(EPOCH), SeededRandom(1))) as broadcaster:
        recorder = broadcaster.recorder("kubelet", "n")
        await asyncio.wait_for(recorder.give_head_start(pod), 0.1)
        gate = api.hold()
        recorder.event(pod, "Normal", "Pulled", "")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(recorder.give_head_start(pod), 0.1)
        gate.set()
        await broadcaster.flush()
        api.fail("create", ConnectionFailedError("refused"), times=5)
        recorder.event(pod, "Normal", "Started", "")
        await asyncio.sleep(1)
        await asyncio.wait_for(recorder.give_head_start(pod), 0.1)
    assert not list_problems(caplog.records)


@for_each_seed
async def test_events_that_wait_for_the_end_of_an_outage_are_written_in_order(rng):
    api, client = create_api()
    client.transport.call = respond_late(client.transport.call, rng.random)
    api.fail("create", ConnectionFailedError("refused"), times=rng.randint(2, 5))
    messages = list("abcdefgh")
    async with aclosing(EventBroadcaster(client, LoopClock(EPOCH), SeededRandom(1))) as broadcaster:
        for message in messages:
            broadcaster.recorder("kubelet").event(
                build_running_pod(rng.choice("xy"), "n"), "Normal", "Pulled", message
            )
            await asyncio.sleep(rng.random())
        await broadcaster.flush()
    assert [event.message for event in api.objects.values()] == messages
