"""The queue of scheduled pods that wait to be bound."""

import asyncio
import heapq

from kube.actors.runtime.system import ActorSystem
from kube.actors.scheduler import binding
from kube.actors.scheduler.actor import SchedulerActor
from kube.api.types.core_v1 import Node, Pod
from kube.base.clock import LoopClock
from tests.client.memory_api import MemoryApi
from tests.cluster.harness import EPOCH, build, build_namespaced
from tests.models import for_each_seed, now


@for_each_seed
async def test_pods_are_bound_in_order_as_soon_as_a_slot_is_free(rng, monkeypatch):
    async def bind_slowly(request):
        if request.subresource != "binding":
            return await call(request)
        started.append((request.name, round(now())))
        return await asyncio.sleep(durations[request.name])

    free_at = [0] * rng.randint(2, 4)
    monkeypatch.setattr(binding, "MAX_CONCURRENT_BINDINGS", len(free_at))
    api, durations, started, expected = MemoryApi(), {}, [], []
    api.put(build(Node, "node", status={"allocatable": {"pods": "99"}}))
    transport = api.transport()
    call, transport.call = transport.call, bind_slowly
    async with ActorSystem(clock=LoopClock(EPOCH)) as system:
        system.spawn(lambda: SchedulerActor(transport), name="scheduler")
        for name in "abcdefghijklmnop":
            await asyncio.sleep(rng.choice([0, 0, 0, 1, 9]))
            durations[name] = rng.randint(1, 5)
            api.put(build_namespaced(Pod, name, spec={"schedulerName": "default-scheduler"}))
            start = max(round(now()), free_at[0])
            heapq.heapreplace(free_at, start + durations[name])
            expected.append((name, start))
        await asyncio.sleep(sum(durations.values()))
    assert started == expected
