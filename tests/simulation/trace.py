"""A digest of everything that happened in a run: two runs are equal if and only if their digests are."""

import hashlib
from collections import Counter
from collections.abc import Callable

from msgspec import msgpack

_PORTION = 1000
"""The number of events that are hashed together."""


def _words(value: object) -> str:
    """Encodes errors, the only values of events that are not plain data."""
    if isinstance(value, Exception):
        return repr(value)
    raise TypeError(f"an event of the trace can't contain {value!r}")


_encode = msgpack.Encoder(enc_hook=_words).encode


class Trace:
    """Records events with their times, and counts faults by kind.

    ``log`` also gets each event as a line, for a person who replays a seed.
    """

    def __init__(self, now: Callable[[], float], log: Callable[[str], None] | None = None) -> None:
        self._now = now
        self._log = log
        self._hash = hashlib.blake2b(digest_size=16)
        self._hashed = 0
        self._portion: list[tuple[float, tuple[object, ...]]] = []
        self.faults: Counter[str] = Counter()

    def event(self, *what: object) -> None:
        """``what`` may have numbers, strings, bytes, errors, and structs, tuples and lists of them, if they
        never change.
        """
        now = self._now()
        self._portion.append((now, what))
        if len(self._portion) == _PORTION:
            self._hash_portion()
        if self._log is not None:
            self._log(f"{now:.6f} {what!r}")

    def fault(self, kind: str, *detail: object) -> None:
        self.faults[kind] += 1
        self.event("fault", kind, *detail)

    def _hash_portion(self) -> None:
        self._hash.update(_encode(self._portion))
        self._hashed += len(self._portion)
        self._portion.clear()

    @property
    def events(self) -> int:
        """The number of events so far."""
        return self._hashed + len(self._portion)

    @property
    def digest(self) -> str:
        """The digest of all events so far."""
        last = self._hash.copy()
        last.update(_encode(self._portion))
        return last.hexdigest()
