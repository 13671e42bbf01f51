"""Notices clients whose requests keep failing. A client that catches the errors leaves no other trace."""

from typing import Final, NamedTuple

from kube.base.unpatched import asyncio
from kube.health.ledger import RECENT_SECONDS, Ledger, Recurrence, shorten

_ROUTINE_CODES: Final = (401, 404, 409, 410)
"""A stranger's requests say nothing about the application, and clients expect the other codes."""
_MIN_REFUSALS: Final = 3
_MAX_STREAKS: Final = 100


class _Streak(NamedTuple):
    length: int
    recurrence: Recurrence
    status: int
    message: str


class Refusals:
    def __init__(self) -> None:
        self.streaks: dict[tuple[str, str, str], _Streak] = {}
        """The failures since the last success, by user, verb and resource."""

    def record_response(self, key: tuple[str, str, str], status: int, message: str) -> None:
        previous = self.streaks.pop(key, None)
        if status < 400 or status in _ROUTINE_CODES or key[0] == "system:anonymous":
            return
        now = asyncio.get_running_loop().time()
        recurrence = previous.recurrence if previous else Recurrence()
        recurrence.record(now)
        length = previous.length if previous else 0
        self.streaks[key] = _Streak(length + 1, recurrence, status, shorten(message, 400))
        if len(self.streaks) > _MAX_STREAKS:
            del self.streaks[next(iter(self.streaks))]

    def check_health(self, ledger: Ledger) -> None:
        now = asyncio.get_running_loop().time()
        for (user, verb, resource), streak in self.streaks.items():
            is_ongoing = streak.recurrence.is_ongoing(now)
            is_recent = now - streak.recurrence.last_at < RECENT_SECONDS
            if streak.length < _MIN_REFUSALS or not (is_ongoing or is_recent):
                continue
            # Other refusals may be the correct response to bad input.
            is_failure = streak.status >= 500 or (
                streak.status == 403 and user.startswith("system:serviceaccount:")
            )
            detail = f"the last {streak.length:,} attempts to {verb} {resource} failed: {streak.message or streak.status}"
            ledger.open_entry("your code", f"requests of {user}").record_failure(
                detail, is_current=is_failure and is_ongoing, is_symptom=True
            )
