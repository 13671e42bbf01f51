import asyncio
from contextlib import closing
from math import inf

import pytest

from kube.proxy.userspace.delay_line import DelayLine
from kube.simulation.loop import run
from tests.logs import list_problems


@pytest.mark.parametrize(
    ("delays", "arrivals"),
    [
        pytest.param([0, 2, 2], [0, 3, 4], id="delayed"),
        pytest.param([3, 0], [3, 3], id="no overtaking"),
        pytest.param([inf, inf, 0], [2, 2, 2], id="partition"),
        pytest.param([10, 10], [], id="closed"),
    ],
)
def test_packets_sent_each_second_arrive_in_order(delays, arrivals, caplog):
    async def main():
        now, times = asyncio.get_running_loop().time, []
        with closing(DelayLine(lambda: delays[min(int(now()), len(delays) - 1)], lambda: None)) as line:
            for _ in delays:
                line.send(lambda: times.append(round(now())))
                await asyncio.sleep(1)
            await asyncio.sleep(5)
        await asyncio.sleep(10)
        return times

    assert run(main()) == arrivals
    assert not list_problems(caplog.records)
