"""Describes how Go's JSON decoder treats scalars (strings, numbers and times) and free-form values. The
module `shapes` covers the composite types.
"""

import base64
import binascii
import re
from typing import Any, Final

from kube.apimachinery.json.text import (
    Number,
    is_int64,
    json_type_name,
    reject_overflowing_numbers,
    to_plain_dicts_and_numbers,
)
from kube.apimachinery.json.walk import BadValueError, DecodeContext, GoTypeDecoder, to_int64_or_float
from kube.apimachinery.quantity import Quantity
from kube.apimachinery.time import is_zero_time

EXPLICIT_ZERO_TIME_MARKER: Final = ""
"""A placeholder for Go's zero time (``0001-01-01T00:00:00Z``) in a request body. It keeps that value distinct
from a missing time.
"""


class GoAnyDecoder(GoTypeDecoder):
    """Go's decoding rules for free-form types such as RawExtension and JSON, which accept any value."""

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if not walk.cuts_numbers:
            reject_overflowing_numbers(value)
        return to_plain_dicts_and_numbers(value, verbatim=True)


class GoStringDecoder(GoTypeDecoder):
    go = "string"

    def zero_value(self) -> Any:
        return ""

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if isinstance(value, str):
            return value
        raise walk.type_mismatch_error(value, self.go)


class GoBoolDecoder(GoTypeDecoder):
    go = "bool"

    def zero_value(self) -> Any:
        return False

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if isinstance(value, bool):
            return value
        raise walk.type_mismatch_error(value, self.go)


class GoIntDecoder(GoTypeDecoder):
    def __init__(self, bits: int) -> None:
        self.go = f"int{bits}"
        self._limit = 1 << (bits - 1)

    def zero_value(self) -> Any:
        return 0

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if type(value) is int and -self._limit <= value < self._limit:
            return value
        if walk.converts and json_type_name(value) == "number":
            number = to_int64_or_float(value)
            if float(number).is_integer():
                return self._wrap_around_on_overflow(int(number))
        raise walk.type_mismatch_error(value, self.go, literal=True)

    def _wrap_around_on_overflow(self, whole: int) -> int:
        """Converts an integer to this field's bit width, wrapping around on overflow as Go does on amd64. A
        value outside the int64 range is treated as the smallest int64.
        """
        bits = whole if is_int64(whole) else 1 << 63
        return (bits + self._limit) % (2 * self._limit) - self._limit

    def accepts_json_type(self, kind: str) -> bool:
        return kind == "number"


class GoFloatDecoder(GoTypeDecoder):
    go = "float64"

    def zero_value(self) -> Any:
        return 0

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if type(value) is int or isinstance(value, Number):
            return value
        raise walk.type_mismatch_error(value, self.go)


class GoBytesDecoder(GoTypeDecoder):
    go = "[]uint8"

    def zero_value(self) -> Any:
        return ""

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if not isinstance(value, str):
            raise walk.type_mismatch_error(value, self.go)
        text = value.replace("\r", "").replace("\n", "")
        try:
            base64.b64decode(text, validate=True)
        except binascii.Error, ValueError:
            raise BadValueError(f"illegal base64 data at input byte {_base64_error_offset(text)}") from None
        return text


_BASE64: Final = re.compile(r"[A-Za-z0-9+/]*", re.ASCII)


def _base64_error_offset(text: str) -> int:
    """Returns the offset that Go reports for invalid base64: a bad byte, bad padding, or an incomplete group."""
    end = len(_BASE64.match(text)[0])  # type: ignore[index]  # the pattern always matches
    padding = text[end : end + 2]
    if not padding:
        return end // 4 * 4
    if padding[0] != "=" or end % 4 < 2:
        return end
    if end % 4 == 3:
        return end + 1
    return end + len(padding) if padding in ("=", "==") else end + 1


class GoQuantityDecoder(GoTypeDecoder):
    go = "resource.Quantity"

    def zero_value(self) -> Any:
        return "0"

    def normalize(self, value: Any, walk: DecodeContext) -> Any:  # noqa: ARG002  # required by the base class
        value = to_plain_dicts_and_numbers(value)
        return _parse_scalar(Quantity, value if isinstance(value, str | int | float) else "{}")


class GoTimeDecoder(GoTypeDecoder):
    """Go's decoding rules for Time, MicroTime and Duration values."""

    def __init__(self, kind: type[str], *, keeps_zero: bool = False) -> None:
        self._kind = kind
        self._keeps_zero = keeps_zero
        self.go = f"v1.{kind.__name__}"

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if isinstance(value, str):
            moment = _parse_scalar(self._kind, value)
            return (
                moment
                if not is_zero_time(moment)
                else EXPLICIT_ZERO_TIME_MARKER
                if self._keeps_zero
                else None
            )
        raise walk.type_mismatch_error(value, "string")

    def copy_preserving_zero_time(self) -> GoTimeDecoder:
        return GoTimeDecoder(self._kind, keeps_zero=True)


def _parse_scalar(kind: type[str], value: Any) -> str:
    try:
        return kind(value)
    except ValueError as error:
        raise BadValueError(str(error)) from None


class GoIntOrStringDecoder(GoTypeDecoder):
    go = "intstr.IntOrString"

    def zero_value(self) -> Any:
        return 0

    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        if isinstance(value, str):
            return value
        if type(value) is int:
            nearest = min(max(value, -(2**31)), 2**31 - 1)
            if nearest == value or walk.cuts_numbers:
                return nearest
        raise walk.type_mismatch_error(value, "int32", literal=True, is_apart=True)
