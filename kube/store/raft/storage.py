"""The storage protocol for a member's log and hard state, and an in-memory implementation."""

from typing import Protocol

from kube.store.raft.messages import ConfState, Entry, HardState, RaftSnapshot


class LogCompactedError(Exception):
    """The requested entry has been compacted into the snapshot."""


class SnapshotUnavailableError(Exception):
    """No snapshot is available to send right now. Raft retries later."""


class RaftStorage(Protocol):
    """The read-only view of stable storage that Raft uses. The application does all writes, and persists them
    before it sends messages.
    """

    def initial_state(self) -> tuple[HardState, ConfState]: ...

    def first_index(self) -> int:
        """Returns the index of the oldest entry in the log. All earlier entries are covered by the snapshot."""
        ...

    def last_index(self) -> int: ...

    def term(self, index: int) -> int:
        """Returns the term of an entry between first_index() - 1 and last_index(). Raises LogCompactedError
        for a lower index.
        """
        ...

    def entries(self, low: int, high: int) -> list[Entry]:
        """Returns the entries in [low, high). Raises LogCompactedError if ``low`` is below first_index()."""
        ...

    def snapshot(self) -> RaftSnapshot:
        """Returns the latest snapshot. Raises SnapshotUnavailableError if it is not ready."""
        ...


def get_log_position(storage: RaftStorage) -> tuple[int, int]:
    """Returns the term and index of the last entry. A higher result is a more up-to-date log (Raft §5.4.1)."""
    last = storage.last_index()
    return storage.term(last), last


class StableStorage(RaftStorage, Protocol):
    """The write interface that the application uses. ``log_size`` is the total size of the entries in bytes."""

    log_size: int

    @property
    def hard_state(self) -> HardState: ...

    def save(self, hard_state: HardState | None, entries: list[Entry], *, must_sync: bool) -> None:
        """Stores the hard state (unless it is None) and the entries. Existing entries from the first new
        index on are replaced.

        With ``must_sync``, both must be durable before any message is sent. The hard state must never be
        durable without the entries, because its commit index may refer to them.
        """
        ...

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        """Stores a snapshot of this member's own state machine. The log is kept until ``compact`` is called."""
        ...

    def apply_snapshot(self, snapshot: RaftSnapshot) -> None:
        """Durably stores a snapshot from the leader, and starts an empty log after it."""
        ...

    def compact(self, index: int) -> None:
        """Removes the entries up to and including ``index``, which the snapshot must already cover."""
        ...


class MemoryStorage:
    """In-memory stable storage for one member. It survives a restart of the member's actor, but not of the
    process.

    ``log_size`` is the size in bytes of all entries in the log.
    """

    def __init__(self, voters: tuple[int, ...]) -> None:
        self._hard_state = HardState()
        self._snapshot = RaftSnapshot(conf=ConfState(tuple(sorted(voters))))
        self._entries: list[Entry] = []
        self._start = 0
        self._start_term = 0
        self.log_size = 0

    # ---- read

    @property
    def hard_state(self) -> HardState:
        return self._hard_state

    def initial_state(self) -> tuple[HardState, ConfState]:
        return self._hard_state, self._snapshot.conf

    def first_index(self) -> int:
        return self._start + 1

    def last_index(self) -> int:
        return self._start + len(self._entries)

    def term(self, index: int) -> int:
        if index == self._start:
            return self._start_term
        if index < self._start:
            raise LogCompactedError(index)
        return self._entries[index - self._start - 1].term

    def entries(self, low: int, high: int) -> list[Entry]:
        start = self._start + 1
        if low < start:
            raise LogCompactedError(low)
        return self._entries[low - start : high - start]

    def snapshot(self) -> RaftSnapshot:
        return self._snapshot

    # ---- write

    def set_hard_state(self, hard_state: HardState) -> None:
        self._hard_state = hard_state

    def save(self, hard_state: HardState | None, entries: list[Entry], *, must_sync: bool) -> None:  # noqa: ARG002  # nothing to sync in memory
        if hard_state is not None:
            self._hard_state = hard_state
        if not entries:
            return
        kept, first = self._entries, entries[0]
        if first.index != self._start + len(kept) + 1:
            self.append(entries)
        elif len(entries) == 1:
            kept.append(first)
            self.log_size += first.size
        else:
            kept.extend(entries)
            self.log_size += sum([entry.size for entry in entries])

    def append(self, entries: list[Entry]) -> None:
        """Appends ``entries``, replacing any existing entries from the first new index on."""
        if not entries:
            return
        at = entries[0].index - self._start - 1
        kept = self._entries
        if at < len(kept):
            if at < 0:
                raise LogCompactedError(entries[0].index)
            self.log_size -= sum(entry.size for entry in kept[at:])
            del kept[at:]
        elif at > len(kept):
            raise AssertionError(f"gap in the log: {entries[0].index} after {self.last_index()}")
        kept.extend(entries)
        self.log_size += sum([entry.size for entry in entries])

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        if snapshot.index < self._snapshot.index:
            raise AssertionError(f"snapshot {snapshot.index} is older than {self._snapshot.index}")
        self._snapshot = snapshot

    def apply_snapshot(self, snapshot: RaftSnapshot) -> None:
        self.save_snapshot(snapshot)
        self._entries = []
        self._start, self._start_term = snapshot.index, snapshot.term
        self.log_size = 0

    def compact(self, index: int) -> None:
        if index <= self._start:
            return
        if index > self._snapshot.index:
            raise AssertionError(f"entry {index} is not in the snapshot of {self._snapshot.index}")
        count = index - self._start
        self._start_term = self._entries[count - 1].term
        self.log_size -= sum([entry.size for entry in self._entries[:count]])
        del self._entries[:count]
        self._start = index
