"""What the processes of a simulated store share: the network, the witness, and the state of each member."""

from enum import Enum
from typing import Any

from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.etcd.member.standalone import initial_snapshot
from kube.store.administration import MemberInfo
from kube.store.config import StoreConfig
from kube.store.member import Input, Member
from kube.store.membership import MemberTable
from kube.store.raft.messages import Message, RaftSnapshot
from kube.store.wal.storage import build_bootstrap_snapshot
from tests.simulation.store.network import SimulatedNetwork
from tests.simulation.store.peers import Fabric
from tests.simulation.store.witness import SimulatedCrashError, Witness
from tests.simulation.trace import Trace


class Shape(Enum):
    MEMORY = "memory"
    """One process without disks. Its members may crash, but the process may not."""
    DIRECTORY = "directory"
    """One process, in which each member has its own disk."""
    STANDALONE = "standalone"
    """Each member has its own process, machine and clock."""


class CrashPoint(Enum):
    """The points at which a member may crash."""

    BEFORE_SAVE = "crash before saving"
    BEFORE_SEND = "crash before sending"
    AFTER_SEND = "crash after sending"
    BETWEEN = "crash between inputs"


class Host(Enum):
    RUNNING = "running"
    PAUSED = "paused"
    """Suspended as by SIGSTOP: messages wait."""
    DOWN = "down"
    """The member's actor was stopped."""
    OFF = "off"
    """The member's machine is off."""


class World:
    """``hosts`` has the state of each member, and ``held`` the inputs that wait while it is paused."""

    def __init__(
        self, shape: Shape, config: StoreConfig, chance: SeededRandom, trace: Trace, witness: Witness
    ) -> None:
        self.shape = shape
        self.config = config
        self.trace = trace
        self.chance = chance
        self.witness = witness
        self.members: dict[int, Member | None] = dict.fromkeys(range(1, config.replicas + 1))
        self.hosts: dict[int, Host] = dict.fromkeys(self.members, Host.OFF)
        self.held: dict[int, list[Input]] = {member: [] for member in self.members}
        self.append_entries = 1024
        """The largest number of entries in one message."""
        self.failure: BaseException | None = None
        """The first error that must never happen."""
        self.network: SimulatedNetwork | Fabric
        if shape is Shape.STANDALONE:
            self.network = Fabric(chance.fork("network"), trace, self.tap)
            infos = [
                MemberInfo(member, f"member-{member}", (f"http://{member}:2380",)) for member in self.members
            ]
            self.first: RaftSnapshot = initial_snapshot(MemberTable.from_members(infos))
        else:
            self.network = SimulatedNetwork(chance.fork("network"), trace, self.tap)
            self.first = build_bootstrap_snapshot(tuple(self.members))
        self.tasks = TaskOwner("machines", on_error=lambda _, error: self.failed(error))
        self._pending: dict[int, CrashPoint] = {}
        """The points at which members will crash."""

    def check(self) -> None:
        """Raises the first unexpected error of a witness, a member or a machine."""
        if self.failure is not None:
            raise self.failure

    def failed(self, error: BaseException) -> None:
        if self.failure is None:
            self.failure = error

    @property
    def leader(self) -> int:
        """The leader of the newest term, or 0."""
        leaders = [member for member in self.members.values() if member is not None and member.leads]
        return max(leaders, key=lambda each: each.raft.term).id if leaders else 0

    # ---- crashes of a member alone

    def crash(self, member: int, point: CrashPoint) -> None:
        """Crash the member when it next reaches ``point``."""
        self._pending[member] = point

    def crash_now(self, member: int, point: CrashPoint) -> None:
        """Raises SimulatedCrashError if the member has to crash at ``point``."""
        if self._pending.get(member) is point:
            del self._pending[member]
            self.trace.fault(point.value, member)
            self.members[member] = None
            self.held[member].clear()
            raise SimulatedCrashError(f"member {member}: {point.value}")

    def calm(self) -> None:
        """Cancel all crashes that have not happened yet."""
        self._pending.clear()

    # ---- the witness

    def tap(self, message: Message) -> None:
        self.crash_now(message.from_, CrashPoint.BEFORE_SEND)
        self.watched(self.witness.sent, message)

    def watched(self, tell: Any, what: Any) -> None:
        """Call the witness. Its error ends the run, and the member's current work too."""
        try:
            tell(what)
        except Exception as error:
            self.failed(error)
            raise
