"""One member's Raft log: the entries in stable storage, followed by the entries that have not been persisted yet."""

from collections.abc import Sequence

from kube.store.raft.messages import Entry, RaftSnapshot
from kube.store.raft.storage import LogCompactedError, RaftStorage


class RaftLog:
    """Invariant: ``applied <= committed <= last_index``. ``applied`` and ``committed`` never decrease.

    Entries from ``unstable_start`` on are unstable: they exist only in memory. If there is an
    ``unstable_snapshot``, it precedes them all.
    """

    def __init__(self, storage: RaftStorage, committed: int, applied: int) -> None:
        self.storage = storage
        self.last_index = storage.last_index()
        self.last_term = storage.term(self.last_index)
        floor = storage.first_index() - 1
        self.committed = max(committed, applied, floor)
        """The highest index that is known to be stable on a majority (Raft figure 2, commitIndex)."""
        self.applied = max(applied, floor)
        """The highest log index that has been passed to the application to apply."""
        self.unstable: list[Entry] = []
        self.unstable_start = self.last_index + 1
        self.unstable_snapshot: RaftSnapshot | None = None
        self.ready_end = self.unstable_start
        """The index of the first entry that has not yet been handed to the application to be persisted."""
        if self.committed > self.last_index or self.applied > self.committed:
            raise AssertionError(
                f"applied {self.applied}, committed {self.committed}, last {self.last_index} out of order"
            )

    # ---- read

    def first_index(self) -> int:
        if self.unstable_snapshot is not None:
            return self.unstable_snapshot.index + 1
        return self.storage.first_index()

    def term(self, index: int) -> int:
        """Returns the term of an entry, or 0 beyond the last index. Raises LogCompactedError if the entry is
        compacted.
        """
        if index == self.last_index:
            return self.last_term
        if index > self.last_index:
            return 0
        if index >= self.unstable_start:
            return self.unstable[index - self.unstable_start].term
        snapshot = self.unstable_snapshot
        if snapshot is not None:
            if index < snapshot.index:
                raise LogCompactedError(index)
            return snapshot.term
        return self.storage.term(index)

    def match_term(self, index: int, term: int) -> bool:
        try:
            return self.term(index) == term
        except LogCompactedError:
            return False

    def is_up_to_date(self, index: int, term: int) -> bool:
        """Returns whether a log that ends with this entry is at least as up to date as this log (Raft §5.4.1)."""
        return term > self.last_term or (term == self.last_term and index >= self.last_index)

    def entries(self, low: int, high: int) -> list[Entry]:
        """Returns the entries in [low, high). Raises LogCompactedError."""
        if high <= low:
            return []
        start = self.unstable_start
        if low >= start:
            return self.unstable[low - start : high - start]
        if self.unstable_snapshot is not None:
            raise LogCompactedError(low)
        if high <= start:
            return self.storage.entries(low, high)
        return self.storage.entries(low, start) + self.unstable[: high - start]

    def entries_from(self, low: int, max_entries: int, max_size: int) -> tuple[Entry, ...]:
        """Returns the entries from ``low`` on, within both limits. The first entry is included even if it
        exceeds ``max_size``.
        """
        entries = self.entries(low, min(low + max_entries, self.last_index + 1))
        if len(entries) <= 1:
            return tuple(entries)
        size = 0
        for count, entry in enumerate(entries):
            size += entry.size
            if size > max_size and count > 0:
                return tuple(entries[:count])
        return tuple(entries)

    def find_conflict_by_term(self, index: int, term: int) -> tuple[int, int]:
        """Searches backwards from ``index`` for an entry with a term <= ``term``, and returns its (index,
        term). The returned term is 0 if the entry is compacted.

        After a rejected append, the leader uses this to skip the entries that can't match.
        """
        index = min(index, self.last_index)
        while index > 0:
            try:
                own = self.term(index)
            except LogCompactedError:
                return index, 0
            if own <= term:
                return index, own
            index -= 1
        return 0, 0

    # ---- write

    def extend(self, entries: Sequence[Entry], last: int, term: int) -> None:
        """Appends entries that directly follow the log's last entry. ``last`` and ``term`` are the index and
        term of the final new entry.
        """
        self.unstable.extend(entries)
        self.last_index, self.last_term = last, term

    def append(self, entries: Sequence[Entry]) -> None:
        """Appends entries, replacing any conflicting tail of the log. The replaced entries must be uncommitted."""
        if not entries:
            return
        first = entries[0].index
        if first == self.last_index + 1:
            self.unstable.extend(entries)
        else:
            if first <= self.committed:
                raise AssertionError(
                    f"entry {first} conflicts with the log, which is committed up to {self.committed}"
                )
            if first > self.unstable_start:
                del self.unstable[first - self.unstable_start :]
                self.unstable.extend(entries)
            else:
                self.unstable = list(entries)
                self.unstable_start = first
            self.ready_end = min(self.ready_end, first)
        last = entries[-1]
        self.last_index, self.last_term = last.index, last.term

    def maybe_append(self, prev_index: int, prev_term: int, entries: Sequence[Entry]) -> bool:
        """Appends the leader's entries, replacing any that conflict (steps 2 to 4 of AppendEntries in Raft
        figure 2). Returns False if the log has no entry with ``prev_index`` and ``prev_term``.
        """
        if prev_index == self.last_index and prev_term == self.last_term:
            if entries:
                last = entries[-1]
                self.extend(entries, last.index, last.term)
            return True
        if not self.match_term(prev_index, prev_term):
            return False
        for position, entry in enumerate(entries):
            if not self.match_term(entry.index, entry.term):
                self.append(entries[position:])
                break
        return True

    def commit_to(self, index: int) -> bool:
        """Advances the commit index. Returns False if it is already at or beyond ``index``."""
        if index <= self.committed:
            return False
        if index > self.last_index:
            raise AssertionError(
                f"entry {index} is committed, but the log ends at {self.last_index}: were entries lost?"
            )
        self.committed = index
        return True

    def restore(self, snapshot: RaftSnapshot) -> None:
        """Replaces the whole log with a snapshot."""
        self.unstable_snapshot = snapshot
        self.unstable = []
        self.unstable_start = self.ready_end = snapshot.index + 1
        self.last_index, self.last_term = snapshot.index, snapshot.term
        self.committed = snapshot.index

    # ---- building a Ready

    def take_unstable(self) -> list[Entry]:
        """Returns the entries that still have to be persisted, except those already handed out in a ``Ready``
        batch. Call ``stable_to`` once they are persisted.
        """
        entries = self.unstable[self.ready_end - self.unstable_start :]
        self.ready_end = self.last_index + 1
        return entries

    def stable_to(self, index: int, term: int) -> None:
        """Records that the entries up to ``index`` are on disk. Entries that were replaced during the write
        still count as not persisted.
        """
        if index == self.last_index and term == self.last_term:
            self.unstable = []
        elif index >= self.unstable_start and self.match_term(index, term):
            del self.unstable[: index - self.unstable_start + 1]
        else:
            return
        self.unstable_start = index + 1
        if self.ready_end <= index:
            # During the disk write, these entries were replaced in memory and then received again. They are
            # on disk now, so don't write them a second time.
            self.ready_end = index + 1

    def stable_snapshot_to(self, index: int) -> None:
        if self.unstable_snapshot is not None and self.unstable_snapshot.index == index:
            self.unstable_snapshot = None
            self.applied = max(self.applied, index)

    def take_committed(self, max_entries: int) -> list[Entry]:
        """Returns the next committed entries to apply, in order."""
        if self.unstable_snapshot is not None:
            return []
        low = self.applied + 1
        high = self.committed + 1
        if high - low > max_entries:
            high = low + max_entries
        self.applied = high - 1
        if high <= self.unstable_start:
            return self.storage.entries(low, high)
        return self.entries(low, high)
