"""Caches how an update changes an object's managed fields.

Objects from the same template receive nearly identical updates. The values that differ, such as IP addresses
and timestamps, are cached as numbered placeholders and filled in on a cache hit.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kube.apimachinery.managedfields.manager import MAX_UPDATERS, Entries, sort_entries
from kube.apimachinery.meta.v1 import ManagedFieldsEntry
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.base.cache import LruCache

_VARYING_STRING: Final = (
    rb"([0-9](?:[0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z|[0-9]*\.[0-9]+\.[0-9]+\.[0-9]+)"
    rb"|[0-9a-f]{8}-[0-9a-f-]{27}"
    rb'|kube-api-access-[a-z0-9]{5}|[a-z-]++://[^"\\]+)'
)
"""Matches a value that differs between similar objects: a timestamp, an IP address, a UID, a token volume
name or a container ID.
"""

_VARYING_VALUE: Final = re.compile(b':"' + _VARYING_STRING)
"""Matches a ``_VARYING_STRING`` that is a field's value, as in ``"podIP":"10.0.0.1"``, but not an array item.
"""

_LIST_KEY_VALUE_SEPARATOR: Final = b'\\":\\"'
_VARYING_KEY: Final = re.compile(re.escape(_LIST_KEY_VALUE_SEPARATOR) + _VARYING_STRING)
"""Matches a value that differs between similar objects, such as an IP address, where it identifies a list
item in ``fieldsV1``.
"""

_TIME_PLACEHOLDER: Final = time_from_unix_seconds(253_402_300_799)
"""Stands in for the time of the update in cached entries. The real time replaces it when an entry is used."""

_MAX_STRINGS: Final = 100
_MAX_BYTES: Final = 8 * 1024
_CACHE_SIZE: Final = 1024


_Key = tuple[str | bytes | int, ...]


class _ManagedFieldsEntryTemplate(NamedTuple):
    """A cached template from which one managedFields entry is built after an update."""

    same_as: int
    """The index of this entry in the old managedFields list, or -1 if the update adds or changes the entry."""
    time_of: int
    """The index of the existing managedFields entry whose timestamp is reused, or -1 to use the time of the update."""
    entry: ManagedFieldsEntry
    fields: tuple[bytes | int, ...]
    """The entry's ``fieldsV1``, cut into literal bytes and int placeholders. A placeholder stands for a
    per-object value, such as an IP address. Empty if there are no placeholders.
    """


class ManagedFieldsUpdateCache:
    """Caches managedFields changes for one resource or subresource."""

    def __init__(self) -> None:
        self._known: LruCache[_Key, tuple[_ManagedFieldsEntryTemplate, ...]] = LruCache(_CACHE_SIZE)

    def get_or_compute(
        self, held: Entries, change: bytes, manager: str, now: Time, find: Callable[[Time], Entries]
    ) -> Entries:
        """Returns the managedFields entries that result from applying the encoded update ``change`` to
        ``held``.

        ``find(time)`` computes them on a cache miss. Its result must depend only on this method's arguments.
        """
        identities = b"\0".join(
            [_managed_fields_entry_key(entry).encode() + bytes(entry.fields_v1) for entry in held]
        )
        if len(change) + len(identities) > _MAX_BYTES or len(held) >= MAX_UPDATERS:
            return find(now)
        # JSON inside a string value would be mistaken for a fieldsV1 list key, so skip the cache.
        if _LIST_KEY_VALUE_SEPARATOR in change:
            return find(now)
        # The patterns capture object-specific values, such as IP addresses, so split() puts those at the odd
        # indexes.
        pieces: list[Any] = [*_VARYING_VALUE.split(change), b"", *_VARYING_KEY.split(identities)]
        texts = sorted(set(pieces[1::2]))
        if len(texts) > _MAX_STRINGS:
            return find(now)
        pieces[1::2] = map(texts.index, pieces[1::2])
        key: _Key = (manager, *pieces)
        known = self._known.get(key)
        if known is None:
            known = tuple(
                _to_managed_fields_template(entry, held, texts) for entry in find(_TIME_PLACEHOLDER)
            )
            self._known[key] = known
        return sort_entries(
            [_instantiate_managed_fields_entry(outcome, held, texts, now) for outcome in known]
        )


def _managed_fields_entry_key(entry: ManagedFieldsEntry) -> str:
    return f"{entry.manager}\0{entry.operation}\0{entry.api_version}\0{entry.subresource}\0"


def _to_managed_fields_template(
    entry: ManagedFieldsEntry, held: Entries, texts: list[bytes]
) -> _ManagedFieldsEntryTemplate:
    same_as = next((place for place, each in enumerate(held) if each is entry), -1)
    time_of = -1
    if entry.time != _TIME_PLACEHOLDER:
        time_of = next(
            place
            for place, each in enumerate(held)
            if _managed_fields_entry_key(each) == _managed_fields_entry_key(entry)
        )
    first, *others = _VARYING_KEY.split(bytes(entry.fields_v1))
    fields: list[bytes | int] = [first]
    for own, piece in zip(others[::2], others[1::2], strict=True):
        fields += _LIST_KEY_VALUE_SEPARATOR, texts.index(own) if own in texts else own, piece
    # Copy the `msgspec.Raw` value, because it would otherwise keep the whole source document in memory.
    entry = replace(entry, fields_v1=entry.fields_v1.copy())
    return _ManagedFieldsEntryTemplate(same_as, time_of, entry, tuple(fields) if others else ())


def _instantiate_managed_fields_entry(
    outcome: _ManagedFieldsEntryTemplate, held: Entries, texts: list[bytes], now: Time
) -> ManagedFieldsEntry:
    if outcome.same_as >= 0:
        return held[outcome.same_as]
    fields = outcome.entry.fields_v1
    if outcome.fields:
        pieces = [texts[piece] if isinstance(piece, int) else piece for piece in outcome.fields]
        fields = msgspec.Raw(b"".join(pieces))
    time = now if outcome.time_of < 0 else held[outcome.time_of].time
    return replace(outcome.entry, fields_v1=fields, time=time)
