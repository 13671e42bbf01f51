"""Linearizable reads on any member, using a read index from the leader (Raft dissertation §6.4).

Only one read index request is in flight at a time. All reads that arrive meanwhile share the next request, as
in etcd's ``linearizableReadLoop``.
"""

from collections.abc import Callable

import msgspec

from kube.base.unpatched import asyncio
from kube.store.errors import StoreError
from kube.store.member import Member


class _PendingRead(msgspec.Struct, eq=False):
    """A read that is waiting for a Raft read index."""

    future: asyncio.Future[Member]
    last_sweep: int
    """The deadline, counted in calls to ``retry_or_fail_timed_out_reads``."""


class LinearizableReads:
    """Batches linearizable reads, so that several share one Raft ReadIndex request. The ``ask`` callback
    takes a request ID and submits that request to the local member.
    """

    def __init__(self, ask: Callable[[int], bool], first_context: int) -> None:
        """``first_context`` is the ID of the first request. It should be random, so that IDs from before a
        restart are not reused.
        """
        self._ask = ask
        self._context = first_context
        self._asked: list[_PendingRead] = []
        """The reads that are waiting for the request in flight."""
        self._waiting: list[_PendingRead] = []
        self._asked_sweep = 0
        self._sweep = 0
        self._scheduled = False

    def __len__(self) -> int:
        return len(self._asked) + len(self._waiting)

    async def wait_for_read_index(self, sweeps: int) -> Member:
        """Waits until the local Member has applied all acknowledged writes, and returns it. Don't keep the
        Member, because it may be replaced.

        The wait times out after ``sweeps`` calls to ``retry_or_fail_timed_out_reads``. Raises the error
        passed to that method or to ``fail_all``.
        """
        loop = asyncio.get_running_loop()
        reader = _PendingRead(loop.create_future(), self._sweep + sweeps)
        self._waiting.append(reader)
        if not self._asked and not self._scheduled:
            self._scheduled = True
            # reads in this loop iteration share one read index request
            loop.call_soon(self._start_next_read_batch)
        return await reader.future

    def _start_next_read_batch(self) -> None:
        self._scheduled = False
        if self._asked or not self._waiting:
            return
        self._asked, self._waiting = self._waiting, []
        self._request_read_index()

    def _request_read_index(self) -> None:
        self._context += 1
        self._asked_sweep = self._sweep
        self._ask(self._context)

    def on_read_index_ready(self, context: int, member: Member) -> None:
        if context != self._context:
            return  # ignore a late response to an earlier ReadIndex request
        asked, self._asked = self._asked, []
        for reader in asked:
            if not reader.future.done():
                reader.future.set_result(member)
        self._start_next_read_batch()

    def resend_request(self) -> None:
        """Resends the pending request after a leader change, since the old leader may never respond."""
        if self._asked:
            self._request_read_index()

    def retry_or_fail_timed_out_reads(self, error: Callable[[], StoreError]) -> None:
        """Fails the reads that have timed out, and resends the pending read index request if it seems lost."""
        self._sweep += 1
        for reader in (*self._asked, *self._waiting):
            if reader.last_sweep <= self._sweep and not reader.future.done():
                reader.future.set_exception(error())
        self._asked = [reader for reader in self._asked if not reader.future.done()]
        self._waiting = [reader for reader in self._waiting if not reader.future.done()]
        if self._asked:
            if self._asked_sweep + 1 < self._sweep:
                self._request_read_index()
        else:
            self._start_next_read_batch()

    def fail_all(self, error: Callable[[], StoreError]) -> None:
        readers, self._asked, self._waiting = (*self._asked, *self._waiting), [], []
        for reader in readers:
            if not reader.future.done():
                reader.future.set_exception(error())
