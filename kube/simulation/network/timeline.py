"""Records what happened in a run, for the report of a failed test."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

_MAX_ENTRIES: Final = 10_000
_FAILURES_SHOWN: Final = 5
_ENTRIES_BEFORE_FAILURE: Final = 4
_LAST_ENTRIES: Final = 6


@dataclass(slots=True)
class DeliveryEntry:
    time: float
    text: str
    is_failure: bool
    pod: str = ""
    """The pod that the entry is about, if it is about only one."""
    count: int = 1

    def __str__(self) -> str:
        mark = "!" if self.is_failure else " "
        repeats = f" ({self.count} times)" if self.count > 1 else ""
        return f"{self.time:9.3f}s {mark} {self.text}{repeats}"


class DeliveryTimeline:
    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self.entries: deque[DeliveryEntry] = deque(maxlen=_MAX_ENTRIES)

    def record(self, text: str, pod: str = "") -> None:
        self.entries.append(DeliveryEntry(self._now(), text, is_failure=False, pod=pod))

    def record_failure(self, text: str) -> None:
        """Records a failure. If nothing but failures has happened since an equal one, that one is counted again."""
        for entry in reversed(self.entries):
            if not entry.is_failure:
                break
            if entry.text == text:
                entry.count += 1
                return
        self.entries.append(DeliveryEntry(self._now(), text, is_failure=True))

    def format(self, *, is_complete: bool = False) -> str:
        """Returns the first and the last few failures with what led up to each, and the end of the run."""
        entries = list(self.entries)
        failures = [index for index, entry in enumerate(entries) if entry.is_failure]
        shown = set(range(0 if is_complete else len(entries) - _LAST_ENTRIES, len(entries)))
        for index in failures[:1] + failures[1 - _FAILURES_SHOWN :]:
            related = [
                earlier
                for earlier, entry in enumerate(entries[:index])
                if not entry.is_failure and entry.pod in entries[index].text
            ]
            shown.update([*related[-_ENTRIES_BEFORE_FAILURE:], index])
        lines = [str(entry) for index, entry in enumerate(entries) if index in shown]
        if len(lines) < len(entries):
            lines.append(f"({len(lines)} of {len(entries)} entries)")
        return "\n".join(lines)
