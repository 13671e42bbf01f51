"""Converts JSON values to the CEL types that their schema declares, such as a string to a timestamp.

The behavior follows k8s.io/apiserver/pkg/cel/common/valuesunstructured.go.
"""

import binascii
import re
from base64 import urlsafe_b64decode
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, Self

from kube.apimachinery.formats import parse_duration
from kube.cel import times
from kube.cel.errors import EvaluationError
from kube.cel.values import DurationValue, Timestamp, equal

Convert = Callable[[Any], Any]
_BASE64: Final = re.compile("[A-Za-z0-9_=-]*")


def to_timestamp(text: str) -> Timestamp:
    """Parses a date-time string. A time without an offset is taken as UTC."""
    moment = times.parse_timestamp(text or "1970-01-01T00:00:00Z") or times.parse_timestamp(f"{text}Z")
    if moment is None:
        raise EvaluationError(f"Invalid date-time formatted string {text}")
    return moment


def parse_date(text: str) -> Timestamp:
    moment = times.parse_timestamp(f"{text}T00:00:00Z")
    if moment is None:
        raise EvaluationError(f"Invalid date formatted string {text}")
    return moment


def to_duration(text: str) -> DurationValue:
    try:
        return DurationValue(parse_duration(text))
    except ValueError as error:
        raise EvaluationError(f"Invalid duration {text}: {error}") from None


def decode_bytes_value(text: str) -> bytes:
    """Decodes URL-safe base64 (with `-` and `_` instead of `+` and `/`), as upstream does."""
    valid = _BASE64.match(text)
    try:
        if valid and valid.end() == len(text):
            return urlsafe_b64decode(text)
        position = valid.end() if valid else 0
    except binascii.Error:
        position = len(text)
    raise EvaluationError(
        f"Invalid byte formatted string {text}: illegal base64 data at input byte {position}"
    )


def make_nullable_converter(convert: Convert) -> Convert:
    return lambda value: None if value is None else convert(value)


def build_object_converter(fields: Mapping[str, Convert]) -> Convert:

    def convert_object(value: dict[str, Any]) -> dict[str, Any]:
        return value | {key: convert(value[key]) for key, convert in fields.items() if key in value}

    return convert_object


def make_map_converter(convert: Convert) -> Convert:
    return lambda value: {key: convert(found) for key, found in value.items()}


def make_list_converter(convert: Convert) -> Convert:
    return lambda value: [convert(element) for element in value]


class SetTypeList(list[Any]):
    """A list with `x-kubernetes-list-type: set`. Equality ignores order, and `+` appends only new elements."""

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, list) or len(self) != len(other):
            return False
        return set(map(_scalar_set_key, self)) == set(map(_scalar_set_key, other))

    __hash__ = None

    def __add__(self, other: Iterable[Any]) -> Self:
        known = set(map(_scalar_set_key, self))
        added = {key: element for element in other if (key := _scalar_set_key(element)) not in known}
        return type(self)([*self, *added.values()])


def _scalar_set_key(value: Any) -> tuple[type, Any]:
    """Returns a set key that includes the type, because `True == 1` in Python but not in CEL."""
    if isinstance(value, list | Mapping):
        raise EvaluationError("listSet operations are only supported on lists of scalar values")
    return type(value), value


def build_map_list_class(keys: tuple[str, ...]) -> type[list[Any]]:
    """Returns the class for a CEL list with `x-kubernetes-list-type: map`, whose elements are identified by
    the fields in ``keys``. In `a + b`, an element of `b` replaces the element of `a` that has the same key.
    """

    def element_key(element: Any) -> tuple[Any, ...]:
        found = map(element.get, keys) if isinstance(element, Mapping) else ()
        return tuple((type(value), repr(value)) for value in found)

    class KeyedList(list[Any]):
        def __eq__(self, other: object) -> bool:
            if not isinstance(other, list) or len(self) != len(other):
                return False
            own = {element_key(element): element for element in self}
            return own.keys() == set(map(element_key, other)) and all(
                equal(own[element_key(element)], element) for element in other
            )

        __hash__ = None

        def __add__(self, other: Iterable[Any]) -> KeyedList:
            places, joined = {element_key(element): i for i, element in enumerate(self)}, KeyedList(self)
            for element in other:
                if (place := places.get(element_key(element))) is None:
                    joined.append(element)
                else:
                    joined[place] = element
            return joined

    return KeyedList
