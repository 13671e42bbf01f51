import asyncio

from kube.apiserver.backend.retry_queue import RetryQueue
from tests.models import for_each_seed, now


@for_each_seed
async def test_the_retries_of_an_object_run_in_order_and_each_delays_the_next_by_at_most_a_second(rng):
    async def retry(key, start, seconds):
        async with queue.hold("pods", key):
            assert now() == start
            await asyncio.sleep(seconds)

    queue, free_at = RetryQueue(), dict.fromkeys("ab", 0)
    async with asyncio.TaskGroup() as tasks:
        for _ in range(20):
            await asyncio.sleep(rng.choice([0, 0.25, 0.5]))
            key, seconds = rng.choice("ab"), rng.choice([0.25, 0.5, 2])
            start = max(now(), free_at[key])
            free_at[key] = start + min(seconds, 1)
            tasks.create_task(retry(key, start, seconds))
