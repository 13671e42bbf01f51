"""The members of a store that all run in this process.

A linearizable read needs no messages here, because the members' terms can be read from memory.
"""

import math
import random
from collections.abc import Callable
from typing import TYPE_CHECKING

from kube.base.clock import Clock, timeline_of
from kube.store.administration import Alarm, AlarmType, MemberInfo
from kube.store.config import StoreConfig
from kube.store.corruption import find_corrupt
from kube.store.errors import NoLeaderError, StoppedError
from kube.store.front import HASH_PAUSE, Front, Replica
from kube.store.member import Campaign, Input, Member
from kube.store.membership import cluster_id
from kube.store.proposals import Proposal
from kube.store.quiescence import Quiescence
from kube.store.raft.config import Config
from kube.store.raft.storage import MemoryStorage, StableStorage
from kube.store.transport import InProcessTransport, Transport

if TYPE_CHECKING:
    from kube.store.wal.directory import StoreDirectory

THRIFTY = 64
"""One of three members may lack up to this many entries, and followers may be as late in applying them.

Both are safe because the members share a process, and so end together. The messages that this avoids are 28 % of
the time of ``kube bench store/puts --clients 1``."""
CATCH_UP_SECONDS = 8.0
"""When the leader has been idle for this long, its followers get the entries that they lack. With a data directory
they get them after this long even if it is busy. A shorter time would wake them between the heartbeats of nodes."""


class Replicas(Front):
    """All members of the store, in the order of their ids."""

    def __init__(
        self,
        config: StoreConfig,
        clock: Clock,
        rng: random.Random,
        transport: Transport | None = None,
        directory: "StoreDirectory | None" = None,
    ) -> None:
        """``transport`` carries the members' messages, by default by reference.

        Without a ``directory`` the contents are lost when the process ends.
        """
        self.voters = tuple(range(1, config.replicas + 1))
        storages: dict[int, StableStorage] = {} if directory is None else {**directory.storages}
        super().__init__(
            config,
            clock,
            rng,
            transport or InProcessTransport(),
            directory,
            [Replica(voter, storages.get(voter) or MemoryStorage(self.voters)) for voter in self.voters],
            cluster_id(self.voters) if directory is None else directory.cluster_id,
        )
        self._name = "member"
        self._client_urls: tuple[str, ...] = ()
        self._is_in_process = isinstance(self._transport, InProcessTransport)
        self._quorum = config.replicas // 2 + 1
        self._timeline = timeline_of(clock)
        self._catch_up_at = math.inf
        self._seen_index = 0
        """The leader's applied index when ``_catch_up_at`` was set."""
        self.quiescence = Quiescence(config.tick, self._tick_wanted_in, self._timeline)
        if directory is None:
            self._log.info("the store is in memory: its data is lost when the process ends")
        if config.replicas > 1 and config.corrupt_check > 0:
            self._tasks.start(self._compare_replicas(), name="corrupt-check")

    # ---- members

    def start_member(self, id_: int, submit: Callable[[Input], bool]) -> Member:
        """If all members now run and none leads, the first starts an election without waiting for a timeout."""
        config, replica = self.config, self._replicas[id_]
        raft = Config(
            id=id_,
            election_ticks=config.election_ticks,
            heartbeat_ticks=config.heartbeat_ticks,
            eager_commit=False,
            thrifty=THRIFTY,
        )
        # The members take snapshots at different times, because each one blocks the loop for a while.
        apart = (id_ - 1) * max(1, config.snapshot_entries // 8)
        member = self._built(replica, raft, config.snapshot_entries + apart)
        replica.submit = submit
        self._transport.attach(id_, submit)
        running = [each for each in self._replicas.values() if each.member is not None]
        if len(running) == len(self.voters) and self._leader is None:
            running[0].submit(Campaign())
        return member

    @property
    def members(self) -> tuple[MemberInfo, ...]:
        return tuple(
            MemberInfo(voter, f"{self._name}-{voter}", client_urls=self._client_urls) for voter in self.voters
        )

    async def publish(self, name: str, client_urls: tuple[str, ...]) -> None:
        self._name, self._client_urls = name, client_urls

    def _find_leader(self) -> None:
        running = [each for each in self._replicas.values() if each.member is not None]
        leaders = [each for each in running if each.member is not None and each.member.leads]
        self._leader = max(leaders, key=lambda each: each.term, default=None)
        serving = self._leader.member if self._leader is not None else None
        if serving is not None and not serving.serving_term:
            serving = None
        if serving is not self.serving:
            self.serving = self.measured = serving
            if serving is not None:
                self.subscriptions.move(serving.machine.watches)
            self._wake_all()
        self._share_versions()
        self._stir()
        if self._leader is not None:
            self._submit_unsent()

    def state_replaced(self, member: Member) -> None:  # noqa: ARG002  # all members are updated
        self._share_versions()

    def _share_versions(self) -> None:
        """Let the followers store the leader's key values instead of equal copies; see ``KVStore.twins``."""
        serving = self.serving
        for replica in self._replicas.values():
            if replica.member is not None:
                follows = serving is not None and replica.member is not serving
                replica.member.machine.kv.twins = serving.machine.kv.live if serving and follows else None

    # ---- ticks

    async def ticks_wanted(self) -> None:
        await self.quiescence.passed()

    def tick_counts(self, id_: int) -> bool:
        """A tick does not count while the leader waits for its disk, or while the members that don't wait for
        theirs are no majority. Waiting members are silent but alive, and a new leader would wait for the same
        disks.
        """
        if self.directory is None:
            return True
        settling = 0
        for replica in self._replicas.values():
            if replica.member is not None and replica.member.unsettled:
                if replica is self._leader and replica.id != id_:
                    return False
                settling += 1
        return len(self.voters) - settling >= self._quorum

    def _stir(self) -> None:
        self.quiescence.stir()

    def _tick_wanted_in(self) -> float:
        """The seconds until the members need their next tick; see ``Quiescence``."""
        leader = self.serving
        if leader is None or self._in_flight or self._unsent or self._changed or not self._is_in_process:
            return 0.0
        raft = leader.raft
        for replica in self._replicas.values():
            member = replica.member
            if member is None:
                continue
            if (
                member.unsettled
                or member.pruning
                or member.raft.leader != leader.id
                or member.raft.term != raft.term
            ):
                return 0.0
        if raft.transferee or (
            self.directory and any(each.full for each in self.directory.storages.values())
        ):
            return 0.0
        return min(self._catch_up_in(leader), leader.machine.lessor.due_in())

    def _catch_up_in(self, leader: Member) -> float:
        """The seconds until ticks have to bring the followers up to date, or infinity if they are."""
        applied, now = leader.applied_index, self._timeline.time()
        members = [replica.member for replica in self._replicas.values()]
        if not any(each and each.applied_index < applied for each in members):
            self._catch_up_at = math.inf
        elif self.directory is not None:
            self._catch_up_at = min(self._catch_up_at, now + CATCH_UP_SECONDS)
        elif applied != self._seen_index or self._catch_up_at == math.inf:
            self._catch_up_at, self._seen_index = now + CATCH_UP_SECONDS, applied
        return max(0.0, self._catch_up_at - now)

    # ---- proposals

    def _begin(self, proposal: Proposal) -> None:
        if len(self._in_flight) == 1:  # ticks then go on until all proposals are answered
            self.quiescence.stir()
        self._submit(proposal)

    def _submit(self, proposal: Proposal) -> None:
        """Put the proposal into the leader's mailbox. ``Member.handle`` commits, applies and answers it."""
        leader = self._leader
        if self._closed:
            proposal.answer(StoppedError())
            return
        if leader is not None:
            proposal.owner = leader.member
            if leader.submit(proposal):
                return
        proposal.owner = None
        self._unsent.append(proposal)

    # ---- the leader, and members to read from

    @property
    def leader(self) -> int:
        """The id of the serving member, or 0 if none serves."""
        return 0 if self.serving is None else self.serving.id

    async def renew(self, lease: int) -> int:
        return (await self.reader()).machine.lessor.renew(lease)

    async def remaining(self, lease: int) -> float:
        return (await self.reader()).machine.lessor.remaining(lease)

    async def reader(self) -> Member:
        last_sweep = self._sweeps + self._timeout_sweeps
        while (member := self.confirmed()) is None:
            if self._closed:
                raise StoppedError
            if self._sweeps >= last_sweep:
                raise NoLeaderError
            await self._change()
        return member

    def confirmed(self) -> Member | None:
        """The serving member, unless a majority has moved on to a newer term.

        Without such a majority, no other member can have acknowledged a write.
        """
        member = self.serving
        if member is None:
            return None
        term = member.serving_term
        agreed = 0
        for replica in self._replicas.values():
            if replica.term <= term:
                agreed += 1
        return member if agreed >= self._quorum else None

    # ---- comparison of hashes, and closing

    async def check_corruption(self, pause: float = HASH_PAUSE) -> tuple[int, ...]:
        spaces = {
            replica.id: replica.member.machine.kv
            for replica in self._replicas.values()
            if replica.member is not None
        }
        corrupt = await find_corrupt(spaces, lambda: self._clock.sleep(pause))
        for member in corrupt:
            await self.raise_alarm(Alarm(member, AlarmType.CORRUPT))
        return corrupt

    async def aclose(self) -> None:
        self.quiescence.close()
        await super().aclose()
