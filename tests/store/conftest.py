"""Members that the test itself drives. There are no actors, the only ticks are the test's, and the clock does
not move by itself.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import Any

import pytest

from kube.store.config import StoreConfig
from kube.store.local import LocalStore
from kube.store.member import Input, Member, PruneCompactedRevisions, Tick
from tests.clock import FakeClock
from tests.counts import restoring_counts
from tests.leftovers import assert_no_leases, leaving_nothing


class Cluster:
    """A LocalStore whose members take turns in the event loop. The mailbox of a ``paused`` member fills
    up.
    """

    def __init__(self, replicas: int, **config: Any) -> None:
        self.clock = FakeClock()
        self.store = LocalStore(StoreConfig(replicas=replicas, **config), self.clock, random.Random(1))
        self.members: dict[int, Member] = {}
        self.mailboxes: dict[int, list[Input]] = {}
        self.paused: set[int] = set()
        for voter in self.store.front.voters:
            self.start(voter)

    def start(self, voter: int) -> None:
        mailbox = self.mailboxes.setdefault(voter, [])

        def submit(message: Input) -> bool:
            mailbox.append(message)
            if len(mailbox) == 1:
                asyncio.get_running_loop().call_soon(self._turn, voter)
            return True

        self.members[voter] = self.store.front.start_member(voter, submit)

    def _turn(self, voter: int) -> None:
        if voter in self.paused or voter not in self.members:
            return
        mailbox = self.mailboxes[voter]
        messages = list(mailbox)
        mailbox.clear()
        self.members[voter].handle(messages)

    def pause(self, voter: int) -> None:
        self.paused.add(voter)

    def resume(self, voter: int) -> None:
        self.paused.discard(voter)
        self._turn(voter)

    def stop(self, voter: int) -> None:
        """The messages in its mailbox are lost."""
        member = self.members.pop(voter)
        self.mailboxes.pop(voter)
        self.store.front.on_member_stopped(member)

    async def settle(self) -> None:
        for _ in range(50):
            await asyncio.sleep(0)

    async def tick(self, count: int = 1) -> None:
        for _ in range(count):
            for voter, member in tuple(self.members.items()):
                if voter not in self.paused and self.members.get(voter) is member:
                    member.handle([Tick(), PruneCompactedRevisions()])
            await self.settle()

    async def until(self, condition: Callable[[], bool], ticks: int = 200) -> None:
        for _ in range(ticks):
            if condition():
                return
            await self.tick()
        raise AssertionError("it did not come about")

    async def sweep(self, seconds: float) -> None:
        for _ in range(round(seconds / 0.5)):
            self.clock.advance(0.5)
            await self.settle()

    @property
    def leader(self) -> int:
        return self.store.leader


@pytest.fixture
async def cluster(request: pytest.FixtureRequest) -> AsyncIterator[Callable[..., Awaitable[Cluster]]]:
    made: list[Cluster] = []

    async def make(replicas: int = 3, **config: Any) -> Cluster:
        each = Cluster(replicas, **config)
        made.append(each)
        await each.store.ready()
        return each

    async with leaving_nothing():
        async with restoring_counts():
            yield make
        for each in made:
            async with aclosing(each.store):
                if "leaves_leases" not in request.keywords:
                    assert_no_leases(each.store)
