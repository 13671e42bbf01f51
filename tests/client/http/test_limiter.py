"""The limit on a client's concurrent requests."""

import asyncio

from kube.client.http.limiter import MAX_SIMILAR_REQUESTS, RESERVE, RequestLimiter
from kube.simulation.loop import run
from tests.models import for_each_seed


def test_requests_that_wait_for_a_call_through_the_same_client_all_finish():
    limiter = RequestLimiter(MAX_SIMILAR_REQUESTS)

    async def create_with_webhook() -> None:
        async with limiter.slot(), asyncio.timeout(10):
            await asyncio.sleep(0.01)
            async with limiter.slot():
                await asyncio.sleep(0.01)

    async def main() -> None:
        await asyncio.gather(*(create_with_webhook() for _ in range(300)))

    run(main())


def test_a_silent_server_gets_a_bounded_number_of_requests_and_cancelling_frees_every_slot():
    limiter = RequestLimiter(3)
    sent = []

    async def send(number: int) -> None:
        async with limiter.slot():
            sent.append(number)
            await asyncio.Event().wait()

    async def main() -> None:
        for _ in range(2):
            sent.clear()
            tasks = [asyncio.create_task(send(number)) for number in range(100)]
            await asyncio.sleep(30)
            assert sent[:3] == [0, 1, 2]
            assert len(sent) == 3 + RESERVE
            for task in tasks:
                task.cancel()
                await asyncio.sleep(0)
            await asyncio.wait(tasks)

    run(main())


@for_each_seed
async def test_flows_take_turns_and_each_keeps_its_order(rng):
    async def send(flow, number):
        async with limiter.slot(flow):
            started.append(number)
            await asyncio.sleep(rng.uniform(0.1, 0.9))

    limiter, started = RequestLimiter(2), []
    flows = rng.choices("aaabbc", k=20)
    await asyncio.gather(*(send(flow, number) for number, flow in enumerate(flows)))
    turns = {
        number: (flows[2:number].count(flows[number]), flows.index(flows[number], 2))
        for number in range(2, 20)
    }
    assert started == [0, 1, *sorted(turns, key=turns.get)]
