"""Caches what updates do to managed fields, because the objects of one template all go through the same changes.

Such changes differ in addresses, times, the ids of containers and the names of token volumes. These texts are numbered
in their order, so that equal changes have equal keys, and what was found for one object holds for the next with its own
texts.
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
"""A text that differs between objects of one template."""

_OWN_VALUE: Final = re.compile(b':"' + _OWN_TEXT)
"""Such a text as the value of a field. Elements of sets are left as they are, here and in the entries."""

_KEY_VALUE: Final = b'\\":\\"'
_OWN_KEY: Final = re.compile(re.escape(_KEY_VALUE) + _OWN_TEXT)
"""Such a text in the key of a list item, as entries have it."""

_NEVER: Final = from_seconds(253_402_300_799)
"""Stands for the time of the change."""

_MOST_TEXTS: Final = 100
_MOST_BYTES: Final = 8 * 1024
_MOST_CHANGES: Final = 1024


_Key = tuple[str | bytes | int, ...]


class _Outcome(NamedTuple):
    """Describes one entry after a change. A place is the index of an earlier entry, or -1 if no earlier entry fits."""

    same_as: int
    """The place of the entry if it has not changed."""
    time_of: int
    """The place of the entry that had its time; -1 for the time of the change."""
    entry: ManagedFieldsEntry
    fields: tuple[bytes | int, ...]
    """The ``fieldsV1`` in pieces. A number stands for a text that differs between changes, such as a list key. Empty if
    no text differs.
    """


class Transitions:
    """The cache for one resource or subresource."""

    def __init__(self) -> None:
        self._known: LruCache[_Key, tuple[_Outcome, ...]] = LruCache(_MOST_CHANGES)

    def entries(
        self, held: Entries, change: bytes, manager: str, now: Time, find: Callable[[Time], Entries]
    ) -> Entries:
        """Returns what ``find`` returns for a time. It depends only on the time and the other arguments.

        Equal changes must have equal bytes as their ``change``.
        """
        identities = b"\0".join([_name(entry).encode() + bytes(entry.fields_v1) for entry in held])
        if len(change) + len(identities) > _MOST_BYTES or len(held) >= MAX_UPDATERS:
            return find(now)
        if _KEY_VALUE in change:  # a name with JSON in it would be taken for the key of a list item
            return find(now)
        # Every second piece is an own text.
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
    # A decoded `Raw` keeps the whole document that it was a part of.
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
