"""Routes requests to the Raft members of a store that runs entirely in this process.

A linearizable read needs no messages to confirm the leader, because each member's term can be read from
memory.
"""

import math
import random
from collections.abc import Callable

from kube.base.clock import Clock, get_timer_scheduler
from kube.store.administration import Alarm, AlarmType, MemberInfo
from kube.store.config import StoreConfig
from kube.store.corruption import find_corrupt_members
from kube.store.errors import NoLeaderError, StoppedError
from kube.store.front import HASH_PAUSE, DeferredWrites, MemberWithStorage, StoreFrontend
from kube.store.member import Input, Member, StartElection
from kube.store.membership import cluster_id
from kube.store.proposals import PendingProposal
from kube.store.quiescence import IdleRaftTickPauser
from kube.store.raft.config import Config
from kube.store.raft.storage import MemoryStorage, StableStorage, get_log_position
from kube.store.transport import InProcessTransport, RaftTransport
lazy from kube.store.wal.directory import StoreDirectory

THRIFTY = 64
"""How many log entries a follower may lag behind, so that the leader can send them in batches.

The lag is safe, because all members run in one process and fail together.
"""
CATCH_UP_SECONDS = 8.0
"""The delay before lagging Raft followers are brought up to date. It is long, so that followers don't wake
for every kubelet heartbeat.
"""


class InProcessFrontend(StoreFrontend):
    """Manages all members of an in-process store, ordered by ID."""

    def __init__(
        self,
        config: StoreConfig,
        clock: Clock,
        rng: random.Random,
        transport: RaftTransport | None = None,
        directory: StoreDirectory | None = None,
        *,
        deferred: DeferredWrites | None = None,
    ) -> None:
        """``transport`` carries the messages between store members. By default, they are passed in memory
        without being copied.

        Without a ``directory``, the data is lost when the process exits.
        """
        self.voters = tuple(range(1, config.replicas + 1))
        storages: dict[int, StableStorage] = {} if directory is None else {**directory.storages}
        super().__init__(
            config,
            clock,
            rng,
            transport or InProcessTransport(),
            directory,
            [
                MemberWithStorage(voter, storages.get(voter) or MemoryStorage(self.voters))
                for voter in self.voters
            ],
            cluster_id(self.voters) if directory is None else directory.cluster_id,
            deferred,
        )
        self._name = "member"
        self._client_urls: tuple[str, ...] = ()
        self._is_in_process = isinstance(self._transport, InProcessTransport)
        self._quorum = config.replicas // 2 + 1
        self._timeline = get_timer_scheduler(clock)
        self._catch_up_at = math.inf
        self._seen_index = 0
        """The leader's applied index when ``_catch_up_at`` was set."""
        self.quiescence = IdleRaftTickPauser(config.tick, self._seconds_until_tick_needed, self._timeline)
        if directory is None:
            self._log.info("the store is in memory: its data is lost when the process ends")
        if config.replicas > 1 and config.corrupt_check > 0:
            self._tasks.start(self._run_corruption_checks(), name="corrupt-check")

    # ---- members

    def start_member(self, id_: int, submit: Callable[[Input], bool]) -> Member:
        """Starts a store member. Once all members are running, the most up-to-date one starts an election
        immediately, unless there is a leader.
        """
        config, replica = self.config, self._replicas[id_]
        raft = Config(
            id=id_,
            election_ticks=config.election_ticks,
            heartbeat_ticks=config.heartbeat_ticks,
            eager_commit=False,
            thrifty=THRIFTY,
        )
        # Stagger the members' snapshots, because each snapshot blocks the event loop for a while.
        apart = (id_ - 1) * max(1, config.snapshot_entries // 8)
        member = self._create_member(replica, raft, config.snapshot_entries + apart)
        replica.submit = submit
        self._transport.attach(id_, submit)
        running = [each for each in self._replicas.values() if each.member is not None]
        if len(running) == len(self.voters) and self._leader is None:
            max(running, key=lambda each: get_log_position(each.storage)).submit(StartElection())
        return member

    @property
    def members(self) -> tuple[MemberInfo, ...]:
        return tuple(
            MemberInfo(voter, f"{self._name}-{voter}", client_urls=self._client_urls) for voter in self.voters
        )

    async def publish_attributes(self, name: str, client_urls: tuple[str, ...]) -> None:
        self._name, self._client_urls = name, client_urls

    def _update_leader(self) -> None:
        running = [each for each in self._replicas.values() if each.member is not None]
        leaders = [each for each in running if each.member is not None and each.member.leads]
        self._leader = max(leaders, key=lambda each: each.term, default=None)
        serving = self._leader.member if self._leader is not None else None
        if serving is not None and not serving.serving_term:
            serving = None
        if serving is not self.serving:
            self.serving = self.measured = serving
            if serving is not None:
                self.subscriptions.move_to_member(serving.machine.watches)
            self._wake_all_waiters()
        self._share_kv_objects_with_followers()
        self._on_raft_activity()
        if self._leader is not None:
            self._submit_unsent_proposals()

    def on_snapshot_installed(self, member: Member) -> None:  # noqa: ARG002  # the same action applies to every member
        self._share_kv_objects_with_followers()

    def _share_kv_objects_with_followers(self) -> None:
        """Lets the followers reuse the leader's KeyValue objects instead of storing equal copies; see
        ``KVStore.twins``.
        """
        serving = self.serving
        for replica in self._replicas.values():
            if replica.member is not None:
                follows = serving is not None and replica.member is not serving
                replica.member.machine.kv.twins = serving.machine.kv.live if serving and follows else None

    # ---- ticks

    async def wait_until_raft_ticks_needed(self) -> None:
        await self.quiescence.wait_until_raft_ticks_needed()

    def should_advance_raft_tick(self, id_: int) -> bool:
        """Returns whether a Raft tick should advance this member's election timer."""
        if self.directory is None:
            return True
        # Pause the timer while members wait for their disks. A new leader would wait for the same disks.
        settling = 0
        for replica in self._replicas.values():
            if replica.member is not None and replica.member.unsettled:
                # The leader is only waiting for its disk, and needs no replacement.
                if replica is self._leader and replica.id != id_:
                    return False
                settling += 1
        # The members that are not waiting must form a quorum.
        return len(self.voters) - settling >= self._quorum

    def _on_raft_activity(self) -> None:
        self.quiescence.notify_activity()

    def _seconds_until_tick_needed(self) -> float:
        """Returns the seconds until the store's members need their next Raft tick."""
        leader = self.serving
        if leader is None or self._in_flight or self._unsent or self._changed or not self._is_in_process:
            return 0.0
        if len(self.running_members) < self._quorum:  # without ticks, the leader would not step down
            return 0.0
        raft = leader.raft
        for replica in self._replicas.values():
            member = replica.member
            if member is None:
                continue
            if (
                member.unsettled
                or member.pruning
                or member.machine.kv.compact_revision != leader.machine.kv.compact_revision
                or member.raft.leader != leader.id
                or member.raft.term != raft.term
            ):
                return 0.0
        if raft.transferee or (
            self.directory and any(each.is_disk_full for each in self.directory.storages.values())
        ):
            return 0.0
        return min(
            self._seconds_until_follower_catch_up(leader), leader.machine.lessor.seconds_until_next_check()
        )

    def _seconds_until_follower_catch_up(self, leader: Member) -> float:
        """Returns the seconds until Raft ticks must resume so that lagging followers catch up, or infinity if
        no follower lags.
        """
        applied, now = leader.applied_index, self._timeline.time()
        members = [replica.member for replica in self._replicas.values()]
        if not any(each and each.applied_index < applied for each in members):
            self._catch_up_at = math.inf
        elif self.directory is not None:
            self._catch_up_at = min(self._catch_up_at, now + CATCH_UP_SECONDS)
        elif applied != self._seen_index or self._catch_up_at == math.inf:
            # In a store without a disk, each write restarts the delay.
            self._catch_up_at, self._seen_index = now + CATCH_UP_SECONDS, applied
        return max(0.0, self._catch_up_at - now)

    # ---- proposals

    def _start_proposal(self, proposal: PendingProposal) -> None:
        # Raft ticks keep running while any proposal is pending, so only the first proposal needs to resume
        # them.
        if len(self._in_flight) == 1:
            self.quiescence.notify_activity()
        self._submit(proposal)

    def _submit(self, proposal: PendingProposal) -> None:
        """Puts the proposal into the leader's mailbox. ``Member.handle`` then commits, applies and completes it."""
        leader = self._leader
        if self._closed:
            proposal.set_result(StoppedError())
            return
        if leader is not None:
            proposal.owner = leader.member
            if leader.submit(proposal):
                return
        proposal.owner = None
        self._unsent.append(proposal)

    # ---- leadership and reads

    @property
    def leader(self) -> int:
        """The ID of the serving leader, or 0 if there is no leader."""
        return 0 if self.serving is None else self.serving.id

    async def renew_lease(self, lease: int) -> int:
        return (await self.wait_for_readable_member()).machine.lessor.renew(lease)

    async def remaining_lease_ttl(self, lease: int) -> float:
        return (await self.wait_for_readable_member()).machine.lessor.remaining_ttl(lease)

    async def wait_for_readable_member(self) -> Member:
        last_sweep = self._sweeps + self._timeout_sweeps
        while (member := self.get_linearizable_member_nowait()) is None:
            if self._closed:
                raise StoppedError
            if self._sweeps >= last_sweep:
                raise NoLeaderError
            await self._wait_for_leader_change()
        return member

    def get_linearizable_member_nowait(self) -> Member | None:
        """Returns the leader if it can serve a linearizable read right away, otherwise None."""
        member = self.serving
        if member is None:
            return None
        term = member.serving_term
        agreed = 0
        for replica in self._replicas.values():
            if replica.term <= term:
                agreed += 1
        # If a majority has seen no newer term, no other leader can have committed a write.
        return member if agreed >= self._quorum else None

    # ---- corruption checks and shutdown

    async def check_corruption(self, pause: float = HASH_PAUSE) -> tuple[int, ...]:
        spaces = {
            replica.id: replica.member.machine.kv
            for replica in self._replicas.values()
            if replica.member is not None
        }
        corrupt = await find_corrupt_members(spaces, lambda: self._clock.sleep(pause))
        for member in corrupt:
            await self.activate_alarm(Alarm(member, AlarmType.CORRUPT))
        return corrupt

    async def aclose(self) -> None:
        self.quiescence.close()
        await super().aclose()
