"""Resource quantities (`100m`, `1Gi`, `1e3`), always in the form in which the API prints them.

A quantity is a whole number of nano-units, rounded away from zero if necessary. Quantities with a binary
suffix are capped at 2^63-1. Quantities are printed in canonical form, except for a few spellings that
upstream preserves, such as `1.125` and `1E3`.

Semantics: k8s.io/apimachinery/pkg/api/resource.
"""

import re
from decimal import Decimal
from enum import Enum
from typing import Any, Final, Self, cast

from kube.apimachinery.amounts import Amount, AmountValue
from kube.apimachinery.scalar import TypingOnlyStrMetaclass
from kube.base.cache import memoize

NANO: Final = 10**9
"""Nano-units in one unit."""

_MAX_INT64: Final = 2**63 - 1
_PATTERN_SHOWN_IN_ERRORS: Final = r"^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$"
_QUANTITY_PARTS_RE: Final = re.compile(
    r"([+-]?)([0-9]*)(?:\.([0-9]*))?([eEinumkKMGTP]*[-+]?[0-9]*)", re.ASCII
)
_EXPONENT: Final = re.compile(r"[eE]([+-]?[0-9]{1,9})", re.ASCII)
_LARGEST_EXPONENT: Final = 999
"""The largest supported exponent. Upstream accepts any 32-bit exponent, but amounts are exact integers here,
so a huge exponent would use too much memory.
"""

_CACHE_SIZE: Final = 16384


class QuantityError(ValueError):
    """Raised for an invalid quantity. The message matches upstream's."""


class QuantityFormat(Enum):
    """The suffix style of a quantity, which is preserved when it is printed."""

    DECIMAL_SI = "DecimalSI"
    BINARY_SI = "BinarySI"
    DECIMAL_EXPONENT = "DecimalExponent"


_DECIMAL: Final = frozendict(
    {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
)
_BINARY: Final = frozendict({"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60})
_DECIMAL_SUFFIX: Final = frozendict({exponent: suffix for suffix, exponent in _DECIMAL.items()})
_BINARY_SUFFIX: Final = ("", *_BINARY)


_MAX_DIGITS: Final = 18
_MAX_BINARY_DIGITS: Final = frozendict({"Ki": 11, "Mi": 8, "Gi": 5, "Ti": 2})
"""For each binary suffix, the most digits that a quantity can have and still be printed as the user wrote it.
"""


class _QuantityAmount(Amount):
    __slots__ = ()

    @classmethod
    def _measure(cls, value: Any) -> int | None:
        # The API's parser reads a bare suffix or sign as zero.
        if isinstance(value, str) and not any(map(str.isdigit, value)):
            return None
        try:
            return parse_quantity(Quantity(value))
        except QuantityError:
            return None

    def _with_units(self, units: int) -> Self:
        return cast("Self", from_nano(units, quantity_format(self)))


class _QuantityValue(_QuantityAmount, AmountValue):
    """The class of each ``Quantity`` at run time."""


class Quantity(_QuantityAmount, metaclass=TypingOnlyStrMetaclass):
    """A quantity in canonical form: `Quantity("0.5") == "500m"`. Raises QuantityError for an invalid value.

    It is a string whose ordering and arithmetic are numeric: `Quantity("2Gi") < "10Gi"`. Only `==` compares the text.
    """

    __slots__ = ()

    def __new__(cls, value: str | float | Decimal) -> Self:
        if type(value) is str:
            return cast("Self", decode_quantity(value))
        if isinstance(value, bool) or not isinstance(value, int | float | str | Decimal):
            raise QuantityError(_BAD_FORMAT_MESSAGE)
        text = format(Decimal(str(value)), "f") if isinstance(value, float | Decimal) else str(value)
        return cast("Self", decode_quantity(text))


_BAD_FORMAT_MESSAGE: Final = f"quantities must match the regular expression '{_PATTERN_SHOWN_IN_ERRORS}'"
_BAD_NUMBER_MESSAGE: Final = "unable to parse numeric part of quantity"
_BAD_SUFFIX_MESSAGE: Final = "unable to parse quantity's suffix"


@memoize(_CACHE_SIZE)
def decode_quantity(text: str) -> str:
    """Returns the ``Quantity`` for a string. Equal ones are shared through the cache."""
    canonical = canonicalize_quantity(text)
    return _QuantityValue.from_canonical(text) if canonical == text else decode_quantity(canonical)


def canonicalize_quantity(text: str) -> str:
    """Returns the canonical form of a quantity, as `resource.Quantity.String()` prints it."""
    written = text.strip()
    nano, style = _parse_nano_and_format(written)
    result = written if _is_serialized_as_written(written) else format_quantity(nano, style)
    return text if result == text else canonicalize_quantity(result)


def _is_serialized_as_written(text: str) -> bool:
    """Returns whether Kubernetes serializes this quantity exactly as it was written, instead of converting it
    to canonical form.
    """
    _, whole, fraction, suffix = cast("re.Match[str]", _QUANTITY_PARTS_RE.fullmatch(text)).groups(default="")
    digits = (whole.lstrip("0") or "0") + fraction
    if suffix in _BINARY:
        return not fraction and len(digits) <= _MAX_BINARY_DIGITS.get(suffix, 0) and int(digits) % 8 != 0
    scale = _decimal_exponent(suffix)[1] - len(fraction)
    return (
        len(digits) <= _MAX_DIGITS
        and scale >= -9
        and scale % 3 == 0
        and digits[0] != "0"
        and not digits.endswith("000")
    )


@memoize(_CACHE_SIZE)
def parse_quantity(text: str) -> int:
    """Returns the exact amount in nano-units."""
    return _parse_nano_and_format(text)[0]


def as_scaled_int64(text: str) -> tuple[int, int] | None:
    """Returns the quantity as `(number, scale)`, meaning `number * 10**scale`. Returns None for a quantity
    that upstream stores as an arbitrary-precision decimal instead of an int64.
    """
    _, whole, fraction, suffix = cast("re.Match[str]", _QUANTITY_PARTS_RE.fullmatch(text)).groups(default="")
    whole = whole.lstrip("0") or "0"
    if (binary := _BINARY.get(suffix)) is not None:
        exponent, digits = 0, 14 - binary * 3 // 10 if not fraction else 0
    else:
        binary, exponent, digits = 0, _decimal_exponent(suffix)[1], _MAX_DIGITS
    scale = exponent - len(fraction)
    if len(whole + fraction) > digits or scale < -9:
        return None
    number = int(whole + fraction) << binary
    return (-number if text[0] == "-" else number), scale


@memoize(_CACHE_SIZE)
def quantity_format(text: str) -> QuantityFormat:
    return _parse_nano_and_format(text)[1]


def _parse_nano_and_format(text: str) -> tuple[int, QuantityFormat]:
    match = _QUANTITY_PARTS_RE.fullmatch(text)
    if match is None or not text:
        raise QuantityError(_BAD_FORMAT_MESSAGE)
    sign, whole, fraction, suffix = match.groups(default="")
    try:
        mantissa = int(whole + fraction or "0")
    except ValueError:  # more digits than the interpreter converts
        raise QuantityError(_BAD_NUMBER_MESSAGE) from None
    if (binary := _BINARY.get(suffix)) is not None:
        style = QuantityFormat.BINARY_SI
        nano = min(_to_nano(mantissa << binary, -len(fraction)), _MAX_INT64 * NANO)
        if nano < NANO:
            style = QuantityFormat.DECIMAL_SI
    else:
        style, exponent = _decimal_exponent(suffix)
        nano = _to_nano(mantissa, exponent - len(fraction))
    return (-nano if sign == "-" else nano), style


def _decimal_exponent(suffix: str) -> tuple[QuantityFormat, int]:
    if suffix in _DECIMAL:
        return QuantityFormat.DECIMAL_SI, _DECIMAL[suffix]
    match = _EXPONENT.fullmatch(suffix)
    if match is None or (exponent := int(match[1])) > _LARGEST_EXPONENT:
        raise QuantityError(_BAD_SUFFIX_MESSAGE)
    return QuantityFormat.DECIMAL_EXPONENT, exponent


def _to_nano(mantissa: int, exponent: int) -> int:
    """Returns `mantissa * 10**exponent` in nano-units, rounded up. The mantissa must not be negative."""
    shift = exponent + 9
    if shift >= 0:
        return mantissa * _power_of_ten(shift)
    if mantissa.bit_length() < -shift:  # less than one nano-unit, so skip computing a huge divisor
        return 1 if mantissa else 0
    return -(-mantissa // _power_of_ten(-shift))


def _power_of_ten(exponent: int) -> int:
    return cast("int", 10**exponent)


def format_quantity(nano: int, style: QuantityFormat = QuantityFormat.DECIMAL_SI) -> str:
    """Formats an amount in nano-units as a canonical quantity.

    A quantity with a binary suffix is printed with a decimal suffix instead if it is below 1024 or not a
    whole number.
    """
    if nano == 0:
        return "0"
    magnitude = abs(nano)
    sign = "-" if nano < 0 else ""
    if style is QuantityFormat.BINARY_SI and magnitude >= 1024 * NANO and magnitude % NANO == 0:
        number, power = magnitude // NANO, 0
        while number & 1023 == 0 and power < len(_BINARY_SUFFIX) - 1:
            number, power = number >> 10, power + 1
        return f"{sign}{number}{_BINARY_SUFFIX[power]}"
    number, exponent = magnitude, -9
    while number % 1000 == 0:
        number, exponent = number // 1000, exponent + 3
    suffix = None if style is QuantityFormat.DECIMAL_EXPONENT else _DECIMAL_SUFFIX.get(exponent)
    if suffix is None:
        suffix = f"e{exponent}" if exponent else ""
    return f"{sign}{number}{suffix}"


def _round_away_from_zero(nano: int, unit: int) -> int:
    return -(-nano // unit) if nano >= 0 else nano // unit


def value(quantity: Quantity) -> int:
    """Returns the amount as an integer, rounded away from zero."""
    return _round_away_from_zero(parse_quantity(quantity), NANO)


def is_zero(quantity: Quantity) -> bool:
    return parse_quantity(quantity) == 0


def compare_quantities(left: Quantity, right: Quantity) -> int:
    """Returns -1, 0 or 1 if left is less than, equal to or greater than right."""
    a, b = parse_quantity(left), parse_quantity(right)
    return (a > b) - (a < b)


def _format_for_arithmetic_result(left: Quantity, right: Quantity) -> QuantityFormat:
    return quantity_format(right if is_zero(left) else left)


def add(left: Quantity, right: Quantity) -> Quantity:
    """Returns the sum, with the same suffix style (binary or decimal) as `left`. If `left` is zero, the style
    of `right` is used.
    """
    return from_nano(parse_quantity(left) + parse_quantity(right), _format_for_arithmetic_result(left, right))


def sub(left: Quantity, right: Quantity) -> Quantity:
    """Returns the difference, in the suffix style of `left`, or of `right` if `left` is zero."""
    return from_nano(parse_quantity(left) - parse_quantity(right), _format_for_arithmetic_result(left, right))


@memoize(_CACHE_SIZE)
def from_nano(nano: int, style: QuantityFormat = QuantityFormat.DECIMAL_SI) -> Quantity:
    return Quantity(format_quantity(nano, style))


def round_up(quantity: Quantity, unit_nano: int) -> Quantity:
    """Rounds the quantity away from zero to a multiple of `unit_nano`, keeping its suffix style."""
    nano = parse_quantity(quantity)
    rounded = _round_away_from_zero(nano, unit_nano) * unit_nano
    return quantity if rounded == nano else from_nano(rounded, quantity_format(quantity))
