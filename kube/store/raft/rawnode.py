"""The application's interface to Raft: feed inputs, take a Ready, process it, and call ``advance``."""

import random
from collections.abc import Sequence

import msgspec

from kube.store.raft import reconfiguration, replication, transfer
from kube.store.raft.config import Config
from kube.store.raft.messages import ConfChange, ConfState, Entry, HardState, Message, RaftSnapshot, ReadState
from kube.store.raft.raft import Raft, Role
from kube.store.raft.status import RaftStatus, get_status
from kube.store.raft.storage import RaftStorage

_LEADER = Role.LEADER


class Ready(msgspec.Struct, frozen=True):
    """The work that the application must do next.

    - First write ``snapshot``, ``entries`` and ``hard_state`` to stable storage, in that order. Otherwise a
      crash could leave a commit index without its entries.
    - Then send ``messages``.
    - Then apply ``snapshot`` and ``committed`` to the state machine. Call ``RawNode.apply_conf_change`` for
      each ConfChange entry.
    """

    hard_state: HardState | None
    """Set if the term or vote changed, or if new entries come with a new commit index. Also set after a
    ConfChange, so that a restarted member does not ask removed members for votes.
    """
    snapshot: RaftSnapshot | None
    entries: list[Entry]
    messages: list[Message]
    committed: list[Entry]
    read_states: list[ReadState]
    """The results of ``read_index``."""
    must_sync: bool
    """Whether the write needs an fsync."""
    early: bool
    """Whether ``messages`` may be sent before the write. Followers then write in parallel with the leader
    (dissertation §10.2.1).
    """


class RawNode:
    """The interface through which the application drives Raft, like etcd's RawNode. After each call to
    ``ready()``, call ``advance()`` before calling ``ready()`` again. The results of inputs received in
    between are returned by the next ``ready()``.
    """

    def __init__(self, config: Config, storage: RaftStorage, rng: random.Random, applied: int = 0) -> None:
        """``applied`` is the last index that the state machine has applied. The storage's ConfState must be
        the configuration at that index. A member that joins an existing cluster starts with an empty
        ConfState and learns the configuration from the leader.
        """
        self.raft = Raft(config, storage, rng, applied)
        self._term, self._vote, self._commit = self.raft.term, self.raft.vote, self.raft.log.committed
        self._outstanding: Ready | None = None
        self.changed = False
        """Whether a membership change was just applied. If so, the next ``Ready`` makes the application
        persist the commit index.
        """

    # ---- inputs

    def tick(self) -> None:
        self.raft.tick()

    def step(self, message: Message) -> None:
        self.raft.step(message)

    def propose(self, items: Sequence[tuple[object, int]]) -> int:
        return self.raft.propose(items)

    def propose_conf_change(self, change: ConfChange, size: int = 0) -> int:
        """Appends a membership change entry of ``size`` bytes. Returns its index in the current term.

        The change takes effect on each member when that member calls ``apply_conf_change``. Raises
        ConfChangeError if the previous change is not applied yet or this change is invalid (etcd-io/raft
        appends an empty entry instead). Raises ProposalDroppedError in the same cases as ``propose``.
        """
        return reconfiguration.propose_conf_change(self.raft, change, size)

    def apply_conf_change(self, change: ConfChange) -> ConfState:
        """Applies a committed membership change. Returns the new configuration, which later snapshots must
        include. Raises ConfChangeError.

        To turn a committed change into a no-op, replace its node IDs with NO_NODE.
        """
        self.changed = self._commit < self.raft.log.applied
        return reconfiguration.apply_conf_change(self.raft, change)

    def transfer_leadership(self, target: int) -> bool:
        return transfer.transfer_leadership(self.raft, target)

    def read_index(self, context: int) -> bool:
        return self.raft.read_index(context)

    def campaign(self) -> None:
        self.raft.campaign()

    def report_unreachable(self, peer: int) -> None:
        self.raft.report_unreachable(peer)

    def report_snapshot(self, peer: int, *, delivered: bool) -> None:
        self.raft.report_snapshot(peer, delivered=delivered)

    # ---- outputs

    @property
    def conf_state(self) -> ConfState:
        """The configuration as of the last applied entry, for a snapshot at that entry."""
        return self.raft.conf

    def status(self) -> RaftStatus:
        return get_status(self.raft)

    def has_ready(self) -> bool:
        raft = self.raft
        log = raft.log
        return bool(
            raft.messages
            or raft.read_states
            or log.ready_end <= log.last_index
            or log.committed > log.applied
            or log.unstable_snapshot is not None
            or raft.term != self._term
            or raft.vote != self._vote
            or self.changed
        )

    def ready(self) -> Ready | None:
        if self._outstanding is not None:
            raise AssertionError("the last Ready was not advanced")
        raft = self.raft
        log = raft.log
        messages, read_states, snapshot = raft.messages, raft.read_states, log.unstable_snapshot
        committed = log.committed
        has_entries = log.ready_end <= log.last_index
        voted = raft.term != self._term or raft.vote != self._vote
        has_committed = committed > log.applied and snapshot is None
        must_sync = has_entries or voted or self.changed
        if not (messages or must_sync or has_committed or read_states or snapshot is not None):
            return None
        hard_state = None
        if must_sync and (committed != self._commit or voted or self.changed):
            self._term, self._vote, self._commit = raft.term, raft.vote, committed
            self.changed = False
            hard_state = HardState(raft.term, raft.vote, committed)
        # The ``Ready`` batch below must not share these lists with Raft, which may append to them before the
        # batch has been processed.
        if messages:
            raft.messages = []
        else:
            messages = []
        if read_states:
            raft.read_states = []
        else:
            read_states = []
        ready = self._outstanding = Ready(
            hard_state,
            snapshot,
            log.take_unstable() if has_entries else [],
            messages,
            log.take_committed(raft.config.max_entries_per_ready) if has_committed else [],
            read_states,
            must_sync,
            raft.role is _LEADER and not voted,
        )
        return ready

    def advance(self) -> bool:
        """Acknowledges that the last Ready has been processed. Returns whether another Ready is already available."""
        ready = self._outstanding
        if ready is None:
            raise AssertionError("advance without a Ready")
        self._outstanding = None
        raft = self.raft
        log = raft.log
        if ready.snapshot is not None:
            log.stable_snapshot_to(ready.snapshot.index)
            raft.applied = log.applied
            raft.set_conf(ready.snapshot.conf)
        entries = ready.entries
        if entries:
            last = entries[-1]
            log.stable_to(last.index, last.term)
            if raft.role is _LEADER:
                replication.on_leader_log_persisted(raft, last.index, last.term)
        if ready.committed:
            raft.applied = log.applied
        return (
            bool(raft.messages)
            or log.applied < log.committed
            or log.ready_end <= log.last_index
            or self.changed
        )
