"""Many objects share one lease of the store."""

import asyncio

import pytest

from kube.apiserver.storage.lease_manager import MAX_OBJECTS, LeaseManager
from kube.base.clock import SystemClock
from kube.store.errors import LeaseNotFoundError, RequestTimeoutError
from kube.store.kv import LeaseGrant, LeaseStatus
from tests.clock import FakeClock
from tests.models import for_each_seed, now, respond_late


class Leases:
    def __init__(self) -> None:
        self.granted: list[int] = []
        self.keys: dict[int, list[bytes]] = {}

    async def grant(self, ttl: int, lease: int = 0) -> LeaseGrant:
        await asyncio.sleep(0)
        self.granted.append(ttl)
        self.keys[len(self.granted)] = []
        return LeaseGrant(len(self.granted), ttl)

    async def revoke(self, lease: int) -> None:
        if lease not in self.keys:
            raise LeaseNotFoundError(lease)
        del self.keys[lease]

    async def time_to_live(self, lease: int, *, keys: bool = False) -> LeaseStatus:
        if lease not in self.keys:
            raise LeaseNotFoundError(lease)
        return LeaseStatus(lease, 1.0, 1, tuple(self.keys[lease]) if keys else ())


@pytest.fixture
def leases():
    return Leases()


@pytest.fixture
def clock():
    return FakeClock()


async def test_a_lease_takes_a_thousand_objects(leases, clock):
    manager = LeaseManager(leases, clock)
    ids = [await manager.get_lease(3600) for _ in range(MAX_OBJECTS + 1)]
    assert ids[-2:] == [1, 2]


async def test_concurrent_requests_share_a_lease(leases, clock):
    manager = LeaseManager(leases, clock)
    assert await asyncio.gather(*(manager.get_lease(3600) for _ in range(50))) == [1] * 50


class TestRoom:
    """Above a number of objects the oldest lease ends early."""

    @pytest.fixture
    def manager(self, leases, clock):
        return LeaseManager(leases, clock, max_expiring=4 * MAX_OBJECTS)

    @pytest.fixture
    def write(self, manager, leases):
        async def do(count):
            for _ in range(count):
                lease = await manager.get_lease(3600)
                leases.keys[lease].append(b"")

        return do

    async def test_the_oldest_objects_are_evicted(self, leases, write):
        await write(10 * MAX_OBJECTS)
        assert list(leases.keys) == [7, 8, 9, 10]

    async def test_objects_that_are_gone_or_moved_do_not_count(self, leases, write):
        await write(MAX_OBJECTS)
        for _ in range(10):
            await write(MAX_OBJECTS)
            leases.keys[len(leases.granted)].clear()
        assert len(leases.keys[1]) == MAX_OBJECTS

    async def test_leases_that_have_ended_are_forgotten(self, leases, clock, manager, write):
        for _ in range(100):
            await write(1)
            clock.advance(3700)
        assert len(manager._held) <= 3

    async def test_an_object_is_stored_even_if_the_store_cannot_evict_others(
        self, leases, write, monkeypatch
    ):
        async def refuse(lease):
            raise RequestTimeoutError

        monkeypatch.setattr(leases, "revoke", refuse)
        await write(6 * MAX_OBJECTS)
        assert len(leases.keys) == 6


@for_each_seed
async def test_objects_share_the_newest_lease_if_it_outlives_them_by_at_most_a_twentieth_or_a_minute(rng):
    leases, granted, end = Leases(), [], 0
    leases.grant = respond_late(leases.grant, lambda: rng.choice([0, 20]))
    manager = LeaseManager(leases, SystemClock())
    for ttl, extra in rng.choices([(3600, 60), (600, 30)], [4, 1], k=50):
        if not 0 <= end - now() - ttl <= extra:
            granted.append(ttl + extra)
            end = now() + ttl + extra
        assert await manager.get_lease(ttl) == len(granted)
        await asyncio.sleep(rng.randrange(30))
    assert leases.granted == granted
