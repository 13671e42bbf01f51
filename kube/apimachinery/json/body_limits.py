"""Limits on what a body contains, which is counted in its JSON text before anything is decoded.

The decoder holds the GIL until it has decoded the whole text, so the event loop waits for it even when
it runs in a thread. Kubernetes itself only limits the length of the text.

The limits hold for three parts of an object separately: its managed fields, the rest of its metadata, and all else. So
neither what the server adds nor a label brings an accepted object over a limit.
"""

import re
from collections import Counter
from itertools import accumulate
from typing import Final, NamedTuple

import msgspec

from kube.apimachinery.errors import ApiError, bad_request, request_entity_too_large
from kube.apimachinery.json.text import MAX_DEPTH_EXCEEDED, JsonSyntaxError, check_range
from kube.base.cost import spend

MAX_BYTES: Final = 3 * 1024 * 1024
"""The longest text, as in Kubernetes."""

MAX_VALUES: Final = 110_000
"""The most fields and list items. The largest published objects, the definitions of Argo Workflows, have 35,000."""

MAX_OBJECTS: Final = 39_000
"""The most objects in braces, which take more memory than other values. The same definitions have 13,000."""

MAX_OBJECTS_OF_PODS: Final = 15_000
"""The same limit for pods and their templates. Their lists are merged by keys, so each item has managed fields of its
own. Published ones have up to 1,000."""

MAX_NAMES: Final = 20_000
"""The most different names of fields, which include the keys of maps. Published objects have up to 600."""

MAX_DEPTH: Final = 400
"""The most brackets around a value. Published objects have up to 40. Kubernetes allows 10,000, for which Python's stack
has no room."""

UNCOUNTED: Final = 200_000
"""No text up to this size, in bytes, can reach a limit, except that of the depth."""

_STORABLE_NAMES: Final = 200_000
"""No object that fits into the store has more different names."""

_PORTION: Final = 20_000
"""The number of quotes to split at in one call, which holds the GIL too. It must be even."""

_STEPS: Final = bytes.maketrans(b"[{]}", bytes((2, 2, 0, 0)))
"""One more than what a bracket adds to the depth."""
_BESIDE_BRACKETS: Final = bytes(set(range(256)) - set(b"[{]}"))

_THREE_DIGITS: Final = re.compile(rb"[0-9]{3}")
_LONG_INTEGER: Final = re.compile(rb"(?<![0-9.eE+-])-?[0-9]{309,}+(?![.eE])")


def too_many_values() -> ApiError:
    return request_entity_too_large(f"limit is {MAX_VALUES} fields and list items")


def check_content(data: bytes, max_objects: int = MAX_OBJECTS, stored: bytes = b"") -> None:
    """Raises ApiError (400, 413). For ``offload``.

    ``stored`` is the object that ``data`` replaces. It may be beyond a limit, by its defaults for example. Such an
    object can be changed as long as it doesn't grow.
    """
    if len(data) > UNCOUNTED:
        _check_counts(data, stored, max_objects)
    if _brackets_beyond(data, MAX_DEPTH) and _too_deep(data) > _too_deep(stored):
        raise bad_request(MAX_DEPTH_EXCEEDED)
    # The decoder has a hook only for other numbers. An integer beyond float64 has over 300 digits, so
    # sampling every hundredth byte finds it.
    if _THREE_DIGITS.search(data[::100]):
        _check_integers(data, stored)


def check_growth(new: bytes, old: bytes, max_objects: int = MAX_OBJECTS) -> None:
    """Like ``check_content``, for the result of a patch."""
    if len(new) > min(len(old), UNCOUNTED):
        check_content(new, max_objects, old)


def most_values(stored: bytes) -> int:
    """The number of values at which the conversion of a body to JSON may give up, if the body replaces ``stored``."""
    return MAX_VALUES + _values(stored)


class _Object(msgspec.Struct):
    metadata: msgspec.Raw = msgspec.Raw()


class _Metadata(msgspec.Struct, rename="camel"):
    managed_fields: msgspec.Raw = msgspec.Raw()


_OBJECT: Final = msgspec.json.Decoder(_Object)
_METADATA: Final = msgspec.json.Decoder(_Metadata)


def _metadata_of(data: bytes) -> tuple[bytes, bytes]:
    """The text of an object's metadata, and that of the managed fields in it. Both are empty for other bodies."""
    try:
        metadata = _OBJECT.decode(data).metadata
        return bytes(metadata), bytes(_METADATA.decode(metadata).managed_fields)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return b"", b""


class _Counts(NamedTuple):
    """What a text has outside of its strings, which may contain any number of colons and commas."""

    values: int
    objects: int
    names: Counter[bytes]

    def without(self, part: "_Counts") -> "_Counts":
        return _Counts(self.values - part.values, self.objects - part.objects, self.names - part.names)

    @property
    def different_names(self) -> int:
        """An object inside of another one may have each name twice: its managed fields name it as ``f:name``."""
        managed = sum(name.startswith(b"f:") for name in self.names)
        return max(managed, len(self.names) - managed)


def _check_counts(data: bytes, stored: bytes, max_objects: int) -> None:
    if len(data) > MAX_BYTES:
        raise request_entity_too_large(f"limit is {MAX_BYTES}")
    spend(len(data))
    if data.count(b":") <= MAX_NAMES and data.count(b"{") <= max_objects and _values(data) <= MAX_VALUES:
        return
    # Managed fields have an object with a name for each field and for many list items.
    limits = ((max_objects, MAX_NAMES), (max_objects, MAX_NAMES), (MAX_VALUES, MAX_VALUES))
    for new, old, (objects, names) in zip(_parts(data), _parts(stored), limits, strict=True):
        if new.values > max(MAX_VALUES, old.values):
            raise too_many_values()
        if new.objects > max(objects, old.objects):
            raise request_entity_too_large(f"limit is {objects} objects in braces")
        if new.different_names > max(names, old.different_names):
            raise _too_many_names(names)


def _too_many_names(limit: int) -> ApiError:
    return request_entity_too_large(f"limit is {limit} different names of fields")


def _parts(data: bytes) -> tuple[_Counts, _Counts, _Counts]:
    """Three counts: everything but the metadata, the metadata without managed fields, and the managed fields."""
    whole, metadata, managed = map(_counted, (data, *_metadata_of(data)))
    return whole.without(metadata), metadata.without(managed), managed


def _counted(data: bytes) -> _Counts:
    names: Counter[bytes] = Counter()
    values = objects = 0
    rest = _without_escapes(data)
    while rest:
        *parts, rest = rest.split(b'"', _PORTION)
        if len(parts) < _PORTION:
            parts, rest = [*parts, rest], b""
        strings, between = parts[1::2], parts[::2]
        outside = b'"'.join(between)
        values += _values(outside) - outside.count(b"{}") - outside.count(b"[]")
        objects += outside.count(b"{")
        behind = (*between[1:], rest[:1])
        names.update(name for name, after in zip(strings, behind, strict=False) if after.lstrip()[:1] == b":")
        if len(names) > _STORABLE_NAMES:
            raise _too_many_names(MAX_NAMES)
    return _Counts(values, objects, names)


def _values(text: bytes) -> int:
    """The number of values in a JSON text. It also counts commas and brackets in strings, and empty values twice."""
    return text.count(b",") + text.count(b"{") + text.count(b"[")


def _too_deep(data: bytes) -> int:
    """The number of brackets that are too deep. Managed fields begin two levels down, and are three levels deeper than
    their object.
    """
    _, managed = _metadata_of(data)
    others = _brackets_beyond(data, MAX_DEPTH) - _brackets_beyond(managed, MAX_DEPTH - 2)
    return others + _brackets_beyond(managed, MAX_DEPTH + 3)


def _brackets_beyond(data: bytes, depth: int) -> int:
    if data.count(b"{") + data.count(b"[") <= depth:
        return 0
    steps = _outside_of_strings(data).translate(_STEPS, _BESIDE_BRACKETS)
    return sum(map(depth.__lt__, accumulate(steps, lambda level, step: level + step - 1, initial=0)))


def _check_integers(data: bytes, stored: bytes) -> None:
    try:
        for match in _LONG_INTEGER.finditer(_outside_of_strings(data)):
            if match[0] not in stored:
                check_range(match[0].decode())
    except JsonSyntaxError as error:
        raise bad_request(str(error)) from None


def _outside_of_strings(data: bytes) -> bytes:
    spend(len(data))
    return b"".join(_without_escapes(data).split(b'"')[::2])


def _without_escapes(data: bytes) -> bytes:
    return data.replace(rb"\\", b"").replace(rb"\"", b"")
