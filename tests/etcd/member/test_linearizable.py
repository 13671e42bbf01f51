"""Reads that wait for a read index. Those of one turn share a request, and a lost request is sent again."""

import asyncio
from typing import Any

import pytest

from kube.etcd.member.linearizable import LinearizableReads
from kube.store.errors import NoLeaderError, RequestTimeoutError, StoppedError

MEMBER: Any = object()


class Questions:
    def __init__(self) -> None:
        self.asked: list[int] = []
        self.reads = LinearizableReads(self._ask, 100)

    def _ask(self, context: int) -> bool:
        self.asked.append(context)
        return True

    async def readers(self, count: int, sweeps: int = 4) -> list[asyncio.Future[Any]]:
        made = [asyncio.ensure_future(self.reads.wait_for_read_index(sweeps)) for _ in range(count)]
        await turns()
        return made


async def turns() -> None:
    for _ in range(3):
        await asyncio.sleep(0)


async def test_reads_of_one_loop_iteration_share_a_request() -> None:
    world = Questions()
    readers = await world.readers(50)
    assert world.asked == [101]
    world.reads.on_read_index_ready(101, MEMBER)
    assert await asyncio.gather(*readers) == [MEMBER] * 50
    assert len(world.reads) == 0


async def test_a_read_during_a_request_waits_for_the_next_one() -> None:
    """The answer to the earlier request may be older than a write that the new read must see."""
    world = Questions()
    first = await world.readers(1)
    later = await world.readers(2)
    assert world.asked == [101]
    world.reads.on_read_index_ready(101, MEMBER)
    await turns()
    assert first[0].done()
    assert not any(reader.done() for reader in later)
    assert world.asked == [101, 102]
    world.reads.on_read_index_ready(102, MEMBER)
    await asyncio.gather(*later)


async def test_an_answer_to_an_abandoned_request_is_ignored() -> None:
    world = Questions()
    (reader,) = await world.readers(1)
    world.reads.resend_request()
    assert world.asked == [101, 102]
    world.reads.on_read_index_ready(101, MEMBER)
    await turns()
    assert not reader.done()
    world.reads.on_read_index_ready(102, MEMBER)
    assert await reader is MEMBER


async def test_a_lost_request_is_sent_again() -> None:
    world = Questions()
    (reader,) = await world.readers(1)
    world.reads.retry_or_fail_timed_out_reads(NoLeaderError)
    assert world.asked == [101]  # the request may have been sent just before
    world.reads.retry_or_fail_timed_out_reads(NoLeaderError)
    assert world.asked == [101, 102]
    world.reads.on_read_index_ready(102, MEMBER)
    assert await reader is MEMBER


async def test_a_read_that_waits_too_long_fails_and_the_others_continue() -> None:
    world = Questions()
    (impatient,) = await world.readers(1, sweeps=1)
    (patient,) = await world.readers(1, sweeps=9)
    world.reads.retry_or_fail_timed_out_reads(RequestTimeoutError)
    with pytest.raises(RequestTimeoutError):
        await impatient
    assert world.asked == [101, 102]
    world.reads.on_read_index_ready(102, MEMBER)
    assert await patient is MEMBER


async def test_a_cancelled_read_leaves_nothing_behind() -> None:
    world = Questions()
    (reader,) = await world.readers(1)
    reader.cancel()
    await turns()
    world.reads.retry_or_fail_timed_out_reads(NoLeaderError)
    assert len(world.reads) == 0
    (other,) = await world.readers(1)
    world.reads.on_read_index_ready(world.asked[-1], MEMBER)
    assert await other is MEMBER


async def test_all_waiting_reads_fail_at_the_end() -> None:
    world = Questions()
    readers = [*(await world.readers(2)), *(await world.readers(2))]
    world.reads.fail_all(StoppedError)
    results = await asyncio.gather(*readers, return_exceptions=True)
    assert [type(result) for result in results] == [StoppedError] * 4
