"""Members are removed one by one. The last one serves, and continues to do so after its machine has lost its
power.
"""

import asyncio

import pytest

from kube.base.chance import SeededRandom
from kube.simulation import loop
from kube.store.config import StoreConfig
from kube.store.raft.messages import RaftSnapshot
from tests.simulation.store.checkers.raft import RaftChecker
from tests.simulation.store.checkers.replay import Replay
from tests.simulation.store.store import SimulatedStore
from tests.simulation.store.world import Shape, World
from tests.simulation.trace import Trace


async def _down_to_one(seed: int, *, leader: bool) -> None:
    """``leader``: whether the leader is removed when two members are left."""
    running = asyncio.get_running_loop()
    checker = RaftChecker(running.time, Replay(), RaftSnapshot(1, 1))
    config = StoreConfig(replicas=3, tick=0.1, request_timeout=2.0)
    cluster = SimulatedStore(
        World(Shape.STANDALONE, config, SeededRandom(seed), Trace(running.time), checker)
    )
    await cluster.start()
    for left in (2, 1):
        if left == 2 or not leader:
            removed = next(each for each in cluster.world.members if each != cluster.world.leader)
        else:
            removed = cluster.world.leader
        at = next(process for number, process in cluster.processes.items() if number != removed)
        await cluster.remove_member(at, removed)
        assert len(cluster.processes) == left
    (last,) = cluster.processes.values()
    last.power.cut()
    async with asyncio.timeout(10):
        while last.store is None or cluster.world.members[last.number] is None:  # noqa: ASYNC110  # the condition has no event to wait for
            await asyncio.sleep(0.1)
        await last.store.put(b"k", b"v")
    cluster.world.check()
    await cluster.stop()


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("leader", [True, False], ids=["the leader", "the other"])
def test_the_last_member_serves_alone_after_a_restart(seed: int, leader: bool) -> None:
    loop.run(_down_to_one(seed, leader=leader))
