"""Levels keep their own seats, borrow unused ones, and let requests wait in fair order."""

import pytest

from kube.api.types import flowcontrol_v1 as v1
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.flowcontrol.fair_queue import FairQueue, shuffle_shard
from kube.apiserver.flowcontrol.seats import SERVER_SEATS, SeatAllocator
from tests.models import for_each_seed


def level(name, shares, lendable=0, borrowing=None, queues=8):
    response = v1.LimitResponse(
        type="Queue", queuing=v1.QueuingConfiguration(queues=queues, hand_size=2, queue_length_limit=3)
    )
    limited = v1.LimitedPriorityLevelConfiguration(
        nominal_concurrency_shares=shares,
        lendable_percent=lendable,
        borrowing_limit_percent=borrowing,
        limit_response=response,
    )
    spec = v1.PriorityLevelConfigurationSpec(type="Limited", limited=limited)
    return v1.PriorityLevelConfiguration(metadata=ObjectMeta(name=name), spec=spec)


def take_all(seats, level):
    count = 0
    while seats.try_acquire(level):
        count += 1
    return count


def test_unused_seats_are_lent_but_not_those_below_the_lower_limit():
    seats = SeatAllocator()
    levels = seats.configure([level("a", 1, lendable=50), level("b", 1)])
    assert take_all(seats, levels["b"]) == SERVER_SEATS * 3 // 4
    assert take_all(seats, levels["a"]) == SERVER_SEATS // 4
    seats.release_seat(levels["b"])
    assert take_all(seats, levels["a"]) == 1


def test_the_borrowing_limit_is_enforced():
    seats = SeatAllocator()
    levels = seats.configure([level("a", 1, lendable=100), level("b", 1, borrowing=10)])
    assert take_all(seats, levels["b"]) == SERVER_SEATS // 2 * 11 // 10


async def test_a_released_seat_goes_to_a_request_that_waits():
    seats = SeatAllocator()
    found = seats.configure([level("a", 1)])["a"]
    take_all(seats, found)
    waiter = seats.enqueue(found, "flow")
    assert not waiter.future.done()
    seats.release_seat(found)
    assert waiter.future.done()
    assert not seats.try_acquire(found)


async def test_a_deleted_level_serves_the_requests_that_it_has():
    seats = SeatAllocator()
    old = seats.configure([level("a", 1)])["a"]
    take_all(seats, old)
    waiter = seats.enqueue(old, "flow")
    assert set(seats.configure([level("b", 1)])) == {"b"}
    seats.release_seat(old)
    assert waiter.future.done()


async def test_a_flow_with_many_requests_gets_no_more_time_than_another():
    queue = FairQueue(queues=64, hand=1, length=50)
    assert set(shuffle_shard("many", 64, 1)).isdisjoint(shuffle_shard("few", 64, 1))
    many = [queue.add("many") for _ in range(40)]
    few = [queue.add("few") for _ in range(5)]
    first = [queue.pop_next() for _ in range(10)]
    assert sum(waiter in few for waiter in first) == 5
    assert queue.waiting == len(many) - 5


async def test_a_full_queue_takes_no_request():
    queue = FairQueue(queues=8, hand=2, length=3)
    assert [queue.add("flow") is not None for _ in range(7)] == [True] * 6 + [False]


@pytest.mark.parametrize(("queues", "hand"), [(1, 1), (64, 6), (8, 8)])
def test_a_shuffle_sharding_hand_has_distinct_queues(queues, hand):
    found = shuffle_shard("flow", queues, hand)
    assert len(set(found)) == hand
    assert set(found) <= set(range(queues))


@for_each_seed
async def test_the_oldest_request_of_the_flow_that_has_used_the_least_time_is_next(rng):
    queue = FairQueue(queues=1024, hand=1, length=100)
    waiting, used, last_served = {}, {}, 0
    for flow in rng.choices("aabc", k=150):
        if not used or rng.random() < 0.55:
            waiting.setdefault(flow, []).append(queue.add(flow))
            used.setdefault(flow, last_served)
            continue
        first = min(used, key=used.get)
        request = queue.pop_next()
        assert request is waiting[first].pop(0)
        request.record_duration(seconds := rng.random())
        last_served = used[first]
        used[first] += seconds
        if not waiting[first]:
            del used[first]
