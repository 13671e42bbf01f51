"""Records what happened in a run, for the report of a failed test."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

_MAX_ENTRIES: Final = 10_000
_FAILURES_SHOWN: Final = 5
_ENTRIES_BEFORE_FAILURE: Final = 5
_LAST_ENTRIES: Final = 8


@dataclass(slots=True)
class Entry:
    time: float
    text: str
    is_failure: bool
    count: int = 1

    def __str__(self) -> str:
        mark = "!" if self.is_failure else " "
        repeats = f" ({self.count} times)" if self.count > 1 else ""
        return f"{self.time:9.3f}s {mark} {self.text}{repeats}"


class Timeline:
    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self.entries: deque[Entry] = deque(maxlen=_MAX_ENTRIES)

    def record(self, text: str) -> None:
        self.entries.append(Entry(self._now(), text, is_failure=False))

    def record_failure(self, text: str) -> None:
        """Records a failure. If nothing but failures has happened since an equal one, that one is counted again."""
        for entry in reversed(self.entries):
            if not entry.is_failure:
                break
            if entry.text == text:
                entry.count += 1
                return
        self.entries.append(Entry(self._now(), text, is_failure=True))

    def format(self, *, is_complete: bool = False) -> str:
        """Returns the first and the last few failures with the entries before each, and the end of the run."""
        entries = list(self.entries)
        failures = [index for index, entry in enumerate(entries) if entry.is_failure]
        shown = set(range(0 if is_complete else len(entries) - _LAST_ENTRIES, len(entries)))
        for index in failures[:1] + failures[1 - _FAILURES_SHOWN :]:
            shown.update(range(index - _ENTRIES_BEFORE_FAILURE, index + 1))
        lines = []
        for index, entry in enumerate(entries):
            if index in shown:
                lines.append(str(entry))
            elif index + 1 in shown:
                lines.append(f"{'...':>10}")
        return "\n".join(lines)
