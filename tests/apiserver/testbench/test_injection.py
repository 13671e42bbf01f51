import asyncio

from kube.apiserver.testbench.injection import DelayedWatch
from tests.models import for_each_seed, now


class Arrivals(list):
    def deliver(self, events):
        self.append((events, now()))
        return True


@for_each_seed
async def test_until_a_watch_is_cancelled_each_event_arrives_after_its_lag_and_its_predecessor(rng):
    arrivals, expected, due = Arrivals(), [], 0
    watch = DelayedWatch(arrivals, lambda: lag)
    for number in range(30):
        lag = rng.choice([0, 1, 1, 3])
        due = max(due, now() + lag)
        expected.append(([number], due))
        watch.deliver([number])
        await asyncio.sleep(rng.random())
    watch.cancel()
    assert arrivals == [(events, due) for events, due in expected if due <= now()]
