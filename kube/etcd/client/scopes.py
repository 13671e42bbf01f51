"""Chooses the keys that a shared watch stream covers. A user of etcd may be allowed to read only some."""

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from kube.store.kv import ALL_KEYS_END, prefix_end

_PULSE_NAME: Final = b"\0kube-actors-progress"


class Scope(Struct, frozen=True):
    """A range of etcd's keys, including the client's prefix."""

    key: bytes
    range_end: bytes
    pulse: bytes = b""
    """A dummy key in the range, if there is one. The client writes it to advance the revision of idle watches."""


ALL_KEYS: Final = Scope(ALL_KEYS_END, ALL_KEYS_END, ALL_KEYS_END)


def iter_shared_scopes(prefix: bytes, watched: Scope) -> Iterator[Scope]:
    """Yields the scopes that contain ``watched``, widest first: the whole prefix, and then each directory."""
    yield Scope(prefix, prefix_end(prefix), prefix) if prefix else ALL_KEYS
    length = len(prefix)
    while length := watched.key.find(b"/", length) + 1:
        directory = watched.key[:length]
        if watched.range_end != ALL_KEYS_END and watched.range_end <= prefix_end(directory):
            yield Scope(directory, prefix_end(directory), directory + _PULSE_NAME)
