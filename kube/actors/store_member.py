"""Runs a store member as an actor. Its mailbox batches proposals, Raft messages and ticks."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import ClassVar, Protocol

from kube.actors.runtime.actor import Actor
from kube.actors.runtime.errors import MailboxFullError, UnrecoverableError
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.ref import Ref
from kube.base.unpatched import asyncio
from kube.store.local import LocalStore
from kube.store.member import Input, Member, PruneCompactedRevisions, Tick, fsync_and_resume_member
from kube.store.raft.messages import RaftSnapshot
from kube.store.wal.syncer import InlineIoExecutor, Syncer
lazy from kube.store.wal.storage import WalStorage

_TICK = Tick()
_UNCOUNTED = Tick(counts=False)
_PRUNE = PruneCompactedRevisions()
_PRUNE_PAUSE = 0.01
"""The pause in seconds between pruning batches, which lets other tasks run."""


class StoreMember(Actor[Input]):
    """Runs one member of the store. The member is rebuilt from its storage at each start, so a crash or a
    stop loses no acknowledged write.

    The mailbox needs no byte limit, because the senders are already limited. ``front.MAX_BYTES_IN_FLIGHT``
    limits proposals, and ``max_inflight_bytes`` limits the Raft leader's entries.
    """

    mailbox: ClassVar[MailboxSpec] = MailboxSpec(capacity=16_384)

    def __init__(self, store: LocalStore, member: int) -> None:
        self._store = store
        self._id = member
        self._member: Member | None = None
        self._ticked = False
        """Whether a tick waits in the mailbox."""
        self._asked_to_prune = False
        """Whether a ``PruneCompactedRevisions`` waits in the mailbox."""
        self._prunes: asyncio.Task[None] | None = None
        self._storage: WalStorage | None = None
        self._syncer: Syncer = InlineIoExecutor()

    def on_start(self) -> Awaitable[None] | None:
        if self._store.front.directory is not None:
            return self._start_member_from_disk()
        self._start_member()
        return None

    def _start_member(self) -> None:
        tell = self.context.self_ref.tell

        def try_tell_member(message: Input) -> bool:
            try:
                return tell(message)
            except MailboxFullError:
                return False

        self._member = self._store.front.start_member(self._id, try_tell_member)
        self.context.tasks.start(self._run_ticker(try_tell_member), name="tick")

    async def _start_member_from_disk(self) -> None:
        directory = self._store.front.directory
        assert directory is not None
        await self._run_disk_operation(partial(self._store.front.prepare_member_storage, self._id))
        storage = self._storage = directory.storages[self._id]
        self._syncer = directory.syncers[self._id]
        write = partial(storage.write_snapshot, syncer=directory.snapshot_syncer)

        def start_snapshot_write(snapshot: RaftSnapshot) -> None:
            self.context.tasks.start(self._run_disk_operation(partial(write, snapshot)), name="snapshot")

        storage.set_snapshot_due_callback(start_snapshot_write)
        self._start_member()

    def on_stop(self) -> None:
        if self._storage is not None:
            self._storage.set_snapshot_due_callback(None)
        if self._member is not None:
            self._store.front.on_member_stopped(self._member)

    def receive_batch(self, messages: list[Input]) -> Awaitable[None] | None:
        """Handles a batch of messages. Messages that arrive while the member waits for its disk form the next
        batch, and share one disk sync.
        """
        member = self._member
        assert member is not None
        self._ticked = self._asked_to_prune = False
        try:
            settling = member.handle(messages)
        except Exception:
            self._store.front.on_member_stopped(member)  # stop clients from reading a partially applied batch
            raise
        return self._fsync_and_resume_member(member) if settling else None

    async def _fsync_and_resume_member(self, member: Member) -> None:
        try:
            await self._run_disk_operation(partial(fsync_and_resume_member, member, self._syncer))
        except Exception:
            self._store.front.on_member_stopped(member)  # stop clients from reading a partially applied batch
            raise

    async def _run_disk_operation(self, work: Callable[[], Awaitable[None]]) -> None:
        """Runs ``work``. Raises UnrecoverableError if data files are missing, because a restart can't restore them."""
        try:
            await work()
        except FileNotFoundError as error:
            directory = self._store.front.directory
            raise UnrecoverableError(
                f"the data directory {directory.path if directory else ''} was removed, at least in part, "
                f"while the store was running: {error.filename} is missing; put it back or restore a "
                "backup, then start again"
            ) from error

    async def _run_ticker(self, submit: Callable[[Input], bool]) -> None:
        """Sends periodic Raft ticks. Ticks missed during a stall are dropped, because a burst of late ticks
        would trigger a needless election.
        """
        front = self._store.front
        clock, seconds = self.context.clock, front.config.tick
        while True:
            await front.wait_until_raft_ticks_needed()
            await clock.sleep(seconds)
            assert self._member is not None
            if not (self._ticked and self._member.unsettled):
                self._ticked = submit(_TICK if front.should_advance_raft_tick(self._id) else _UNCOUNTED)
            if self._member.pruning and (self._prunes is None or self._prunes.done()):
                self._prunes = self.context.tasks.start(
                    self._prune_old_revisions_until_done(self._member, submit), name="prune"
                )

    async def _prune_old_revisions_until_done(self, member: Member, submit: Callable[[Input], bool]) -> None:
        while member.pruning:
            if not self._asked_to_prune:
                self._asked_to_prune = submit(_PRUNE)
            await self.context.clock.sleep(_PRUNE_PAUSE)


class ActorStarter(Protocol):
    """Anything that can start an actor: an actor's context or the actor system."""

    async def start(self, factory: Callable[[], Actor[Input]], *, name: str) -> Ref[Input]: ...


async def start_store_member_actors(starter: ActorStarter, store: LocalStore) -> tuple[Ref[Input], ...]:
    """Starts every member of ``store``, named ``store-1`` and so on, and waits until the store is ready.

    Raises NoLeaderError.
    """
    refs = [
        await starter.start(partial(StoreMember, store, voter), name=f"store-{voter}")
        for voter in store.front.voters
    ]
    await store.ready()
    return tuple(refs)
