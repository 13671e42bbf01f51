"""Every asynchronous test in this folder runs on asyncio's event loop and, where they are available, on
uvloop and with eager tasks.

The ``system`` fixture also checks that nothing is left when the actor system has stopped.
"""

import asyncio

import pytest

from kube.actors.runtime.system import ActorSystem
from kube.base.chance import SeededRandom
from tests.leftovers import leaving_nothing

try:
    import uvloop
except ImportError:
    uvloop = None


def eager_loop():
    loop = asyncio.new_event_loop()
    loop.set_task_factory(asyncio.eager_task_factory)
    return loop


def pytest_asyncio_loop_factories(config, item):
    factories = {"asyncio": asyncio.new_event_loop, "eager": eager_loop}
    if uvloop is not None:
        factories["uvloop"] = uvloop.new_event_loop
    return factories


@pytest.fixture
async def system():
    async with leaving_nothing():
        system = ActorSystem(rng=SeededRandom(1))
        yield system
        await system.stop()
    assert system.describe() == ()
