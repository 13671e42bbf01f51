"""Caches the effect of updates on managed fields, because objects from one template all go through the same
changes.

Such changes differ only in IP addresses, timestamps, container IDs and token volume names. The cache key
replaces these strings with numbers, so a cached result can be reused for another object by substituting that
object's strings.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kube.apimachinery.managedfields.manager import MAX_UPDATERS, Entries, in_order
from kube.apimachinery.meta.v1 import ManagedFieldsEntry
from kube.apimachinery.time import Time, from_seconds
from kube.base.cache import LruCache

_OWN_TEXT: Final = (
    rb"([0-9](?:[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z|[0-9]*\.[0-9]+\.[0-9]+\.[0-9]+)"
    rb'|kube-api-access-[a-z0-9]{5}|[a-z-]++://[^"\\]+)'
)
"""Matches a per-object string: a timestamp, an IP address, a token volume name or a container ID."""

_OWN_VALUE: Final = re.compile(b':"' + _OWN_TEXT)
"""Matches a per-object string that is a field's value. Items of sets are never substituted."""

_KEY_VALUE: Final = b'\\":\\"'
_OWN_KEY: Final = re.compile(re.escape(_KEY_VALUE) + _OWN_TEXT)
"""Matches a per-object string in the key of a list item, as encoded in ``fieldsV1``."""

_NEVER: Final = from_seconds(253_402_300_799)
"""A placeholder for the time of the change."""

_MOST_TEXTS: Final = 100
_MOST_BYTES: Final = 8 * 1024
_MOST_CHANGES: Final = 1024


_Key = tuple[str | bytes | int, ...]


class _Outcome(NamedTuple):
    """The cached recipe for one managedFields entry after a change."""

    same_as: int
    """The index of the old entry if this entry is unchanged, otherwise -1."""
    time_of: int
    """The index of the old entry whose timestamp is kept, or -1 to use the time of the change."""
    entry: ManagedFieldsEntry
    fields: tuple[bytes | int, ...]
    """The ``fieldsV1`` as a template, in which an int is the index of a per-object string. Empty if there are
    no such strings.
    """


class Transitions:
    """Caches managedFields changes for one resource or subresource."""

    def __init__(self) -> None:
        self._known: LruCache[_Key, tuple[_Outcome, ...]] = LruCache(_MOST_CHANGES)

    def entries(
        self, held: Entries, change: bytes, manager: str, now: Time, find: Callable[[Time], Entries]
    ) -> Entries:
        """Returns ``find(now)``, from the cache if possible. The result must depend only on this method's
        arguments.

        ``change`` is the cache key for the update, so equal updates must have equal bytes.
        """
        identities = b"\0".join([_name(entry).encode() + bytes(entry.fields_v1) for entry in held])
        if len(change) + len(identities) > _MOST_BYTES or len(held) >= MAX_UPDATERS:
            return find(now)
        if _KEY_VALUE in change:  # JSON inside a name could be mistaken for the key of a list item
            return find(now)
        # The pieces at odd indexes are the per-object strings.
        pieces: list[Any] = [*_OWN_VALUE.split(change), b"", *_OWN_KEY.split(identities)]
        texts = sorted(set(pieces[1::2]))
        if len(texts) > _MOST_TEXTS:
            return find(now)
        pieces[1::2] = map(texts.index, pieces[1::2])
        key: _Key = (manager, *pieces)
        known = self._known.get(key)
        if known is None:
            known = tuple(_outcome_of(entry, held, texts) for entry in find(_NEVER))
            self._known[key] = known
        return in_order([_entry_of(outcome, held, texts, now) for outcome in known])


def _name(entry: ManagedFieldsEntry) -> str:
    return f"{entry.manager}\0{entry.operation}\0{entry.api_version}\0{entry.subresource}\0"


def _outcome_of(entry: ManagedFieldsEntry, held: Entries, texts: list[bytes]) -> _Outcome:
    same_as = next((place for place, each in enumerate(held) if each is entry), -1)
    time_of = -1
    if entry.time != _NEVER:
        time_of = next(place for place, each in enumerate(held) if _name(each) == _name(entry))
    first, *others = _OWN_KEY.split(bytes(entry.fields_v1))
    fields: list[bytes | int] = [first]
    for own, piece in zip(others[::2], others[1::2], strict=True):
        fields += _KEY_VALUE, texts.index(own) if own in texts else own, piece
    # Copy the `Raw`, which would otherwise keep the whole decoded document alive.
    entry = replace(entry, fields_v1=entry.fields_v1.copy())
    return _Outcome(same_as, time_of, entry, tuple(fields) if others else ())


def _entry_of(outcome: _Outcome, held: Entries, texts: list[bytes], now: Time) -> ManagedFieldsEntry:
    if outcome.same_as >= 0:
        return held[outcome.same_as]
    fields = outcome.entry.fields_v1
    if outcome.fields:
        pieces = [texts[piece] if isinstance(piece, int) else piece for piece in outcome.fields]
        fields = msgspec.Raw(b"".join(pieces))
    time = now if outcome.time_of < 0 else held[outcome.time_of].time
    return replace(outcome.entry, fields_v1=fields, time=time)
