import asyncio
from contextlib import closing
from math import inf

import pytest

from kube.proxy.userspace.delay_line import DelayLine
from kube.simulation.loop import run
from tests.logs import list_problems
from tests.models import for_each_seed, now


@pytest.mark.parametrize(
    ("delays", "arrivals"),
    [
        pytest.param([inf, inf, 0], [2, 2, 2], id="partition"),
        pytest.param([10, 10], [], id="closed"),
    ],
)
def test_packets_sent_each_second_arrive_in_order(delays, arrivals, caplog):
    async def main():
        times = []
        with closing(DelayLine(lambda: delays[min(int(now()), len(delays) - 1)], lambda: None)) as line:
            for _ in delays:
                line.send(lambda: times.append(round(now())))
                await asyncio.sleep(1)
            await asyncio.sleep(5)
        await asyncio.sleep(10)
        return times

    assert run(main()) == arrivals
    assert not list_problems(caplog.records)


@for_each_seed
async def test_a_packet_arrives_after_its_own_delay_but_not_before_its_predecessor(rng):
    arrivals, expected, due = [], [], 0
    with closing(DelayLine(lambda: delay, lambda: None)) as line:
        for number in range(30):
            delay = rng.choice([0, 1, 1, 3])
            due = max(due, now() + delay)
            expected.append((number, due))
            line.send(lambda number=number: arrivals.append((number, now())), rng.randrange(1000))
            await asyncio.sleep(rng.choice([0, 0.25, 0.5, 2]))
        await asyncio.sleep(4)
    assert (arrivals, line.held_bytes) == (expected, 0)
