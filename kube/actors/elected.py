"""Runs a component under leader election, so that it is active only in the process that holds the Lease."""

import socket
from collections.abc import Callable, Collection
from typing import Any, ClassVar, Final
from zlib import crc32

from msgspec import Struct

from kube.actors.runtime.actor import Actor
from kube.actors.runtime.errors import ActorStoppedError
from kube.actors.runtime.ref import Ref
from kube.apimachinery.errors import ApiError
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock, get_non_jumping_clock, get_underlying_clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.interface import Transport
from kube.client.leaderelection.candidate import ElectionConfig
from kube.client.leaderelection.elector import LeaderElector, LeaderGatedTransport
from kube.client.leaderelection.observer import LeaseObserver
from kube.client.typed import TypedClient
from kube.controllers.names import TRUST_BUNDLE_PUBLISHER

log = get_logger(__name__)

EVENT_SOURCES: Final = frozendict({"scheduler": "default-scheduler"})
"""Maps a component to the source name of its Events, if that differs from its Lease name."""
FLUSH_TIMEOUT_SECONDS: Final = 0.25
MAX_SUBSET_NAME_LENGTH: Final = 40


class LeaderElectionSettings(Struct, frozen=True, kw_only=True):
    """The leader election settings of one process. ``lease`` is the Lease's name, by default
    ``kube-COMPONENT``. ``predecessors`` are the identities of processes that have exited.
    """

    identity: str
    config: ElectionConfig = ElectionConfig()
    lease: str = ""
    namespace: str = "kube-system"
    predecessors: tuple[str, ...] = ()
    part: str = ""
    """A name for the subset of controllers that this process runs, or "" if it runs all."""
    owns_store: bool = False
    """Whether every candidate must go through this process to reach the Lease. While this process can't renew
    the Lease, no other can take it, so a late renewal is no reason to step down.
    """


def controller_subset_name(chosen: Collection[str], known: Collection[str]) -> str:
    """Returns a name for the chosen subset of controllers, or "" if all are chosen. Each subset has its own
    leader election Lease (see ``LeaderElectionSettings.part``).
    """
    # Controllers that are newer than 0.9.0 don't count, so that both releases share a Lease during an upgrade.
    newer = {TRUST_BUNDLE_PUBLISHER, "podcertificaterequest-cleaner"}
    counted = set(chosen) - newer
    if len(counted) == len(set(known) - newer):
        return ""
    names = "-".join(sorted(counted or chosen))
    return names if len(names) <= MAX_SUBSET_NAME_LENGTH else f"{crc32(names.encode()):08x}"


def new_leader_election_identity(rng: SeededRandom) -> str:
    """Returns a leader election identity in upstream's ``HOST_UUID`` format."""
    return f"{socket.gethostname()}_{rng.uid()}"


class LeaderElectedRunner(Actor[None]):
    """Runs ``component`` as a sibling actor while this process is the leader. Startup completes when the
    component is running or another process is the leader.

    If the Lease is lost, the component is stopped before another process can start it. This process then
    rejoins the election.
    """

    stop_timeout: ClassVar[float] = 2.0

    def __init__(
        self,
        component: str,
        make: Callable[[Transport], Actor[Any]],
        transport: Transport,
        candidacy: LeaderElectionSettings,
        on_standby: Callable[[str], None] = lambda _: None,
    ) -> None:
        """``make`` creates the component from a transport. That transport rejects writes as soon as
        leadership may have been lost. ``on_standby`` gets the identity of each other leader.
        """
        self._component = component
        self._make = make
        self._transport = transport
        self._candidacy = candidacy
        self._on_standby = on_standby
        self._finished = False
        self._has_yielded = False

    async def on_start(self) -> None:
        context, candidacy = self.context, self._candidacy
        clock = get_non_jumping_clock(
            get_underlying_clock(context.clock)
        )  # Lease times must follow the host's clock, which other processes also use
        client = TypedClient(self._transport)
        # The event loop's cached time can be stale after the process was suspended. ``stopwatch`` is never
        # stale, so use it for Lease expiry on a real clock.
        elapsed = context.system.stopwatch if isinstance(clock, SystemClock) else clock.monotonic
        whole = f"kube-{self._component}"
        # Each subset of controllers has its own Lease.
        lease = candidacy.lease or "-".join(filter(None, (whole, candidacy.part)))
        # A subset pauses while another process runs all controllers.
        self._full_lease = whole if lease == f"{whole}-{candidacy.part}" else ""
        self._subset_lease_prefix = f"{whole}-" if lease == whole else ""
        self._observer = LeaseObserver(
            client, clock, elapsed, namespace=candidacy.namespace, config=candidacy.config
        )
        self._broadcaster = EventBroadcaster(client, context.clock, context.rng.fork("events"))
        self._started = asyncio.get_running_loop().create_future()
        self._elector = LeaderElector(
            client,
            clock,
            context.rng,
            name=lease,
            namespace=candidacy.namespace,
            identity=candidacy.identity,
            config=candidacy.config,
            recorder=self._broadcaster.recorder(EVENT_SOURCES.get(self._component, lease)),
            on_new_leader=self._on_new_leader,
            predecessors=candidacy.predecessors,
            elapsed=elapsed,
            has_deadline=not candidacy.owns_store,
        )
        context.metrics.gauge(
            "leader_election_master_status",
            "Whether this process leads (1) or is a candidate (0), by the name of the lease.",
            ("name",),
        ).add_callback_series(lambda: float(self._elector.holds_valid_lease), lease)
        context.tasks.start(self._run_election_loop(), name="stand")
        await self._started

    async def on_stop(self) -> None:
        try:
            async with asyncio.timeout(FLUSH_TIMEOUT_SECONDS):
                await self._broadcaster.flush()
        except TimeoutError:
            pass
        await self._broadcaster.aclose()

    def _on_new_leader(self, leader: str) -> None:
        if leader and leader != self._candidacy.identity:
            self._on_standby(leader)
            self._mark_started()

    def _mark_started(self) -> None:
        if not self._started.done():
            self._started.set_result(None)

    async def _run_election_loop(self) -> None:
        while not self._finished:
            if self._full_lease:
                await self._observer.wait_for_lease_state(
                    self._full_lease, held=False, meanwhile=self._mark_started
                )
            await self._elector.run(self._run_as_leader)

    async def _run_as_leader(self) -> None:
        """Run the component until the process stops or the Lease is lost."""
        if self._subset_lease_prefix:
            for name in await self._list_controller_subset_leases():
                await self._observer.wait_for_lease_state(name, held=False)
        system = self.context.system
        transport = LeaderGatedTransport(self._transport, self._elector)
        try:
            ref = await system.components.start(lambda: self._make(transport), name=self._component)
        except ActorStoppedError:
            self._finished = True
            return
        room = (
            self.context.tasks.start(self._stop_when_main_lease_is_taken(ref), name="make room")
            if self._full_lease
            else None
        )
        try:
            self._mark_started()
            await ref.wait_stopped()
            self._finished = not self._has_yielded
        finally:
            if room is not None:
                room.cancel()
            await system.stop_actor(ref)

    async def _list_controller_subset_leases(self) -> list[str]:
        """Returns the names of the Leases for controller subsets. Retries until the list succeeds or
        leadership is lost.
        """
        while True:
            try:
                return await self._observer.list_lease_names(self._subset_lease_prefix)
            except ApiError as error:
                log.warning(
                    "cannot list the Leases of the other components",
                    component=self._component,
                    error=str(error),
                )
            await self.context.clock.sleep(self._candidacy.config.retry_period)

    async def _stop_when_main_lease_is_taken(self, ref: Ref[Any]) -> None:
        """Stops the controllers in this process, which are only a subset, when another process acquires the
        Lease for running all controllers.
        """
        self._has_yielded = False
        await self._observer.wait_for_lease_state(self._full_lease, held=True)
        self._has_yielded = True
        await self.context.system.stop_actor(ref)
