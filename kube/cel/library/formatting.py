"""String formatting, as in `'%d of %s'.format([1, x])`.

The behavior follows cel-go's `ext/formatting.go` with the `en_US` locale. So `%f` adds thousands separators,
and in `%.5e` the 5 sets the width rather than the precision.
"""

import math
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from kube.apimachinery.gofmt import quote
from kube.cel import arithmetic, times
from kube.cel.errors import EvaluationError
from kube.cel.growth import count_nested_elements, enforce_work_limit
from kube.cel.types import Kind, Type
from kube.cel.values import DurationValue, Timestamp, Uint, type_of

_DIGITS: Final = re.compile("[0-9]*")
_SUPERSCRIPT: Final = str.maketrans(
    "-0123456789", "\u207b\u2070\u00b9\u00b2\u00b3\u2074\u2075\u2076\u2077\u2078\u2079"
)
_NOT_FINITE: Final = frozendict({"Infinity": math.inf, "-Infinity": -math.inf, "NaN": math.nan})
_DEFAULT_PRECISION: Final = 6
_LARGEST_PRECISION: Final = 1_000_000
_NUMBERS: Final = (Kind.INT, Kind.UINT)

ACCEPTED_KINDS_BY_VERB: Final[dict[str, tuple[tuple[Kind, ...], str]]] = {
    "s": (
        (
            *_NUMBERS,
            Kind.BOOL,
            Kind.BYTES,
            Kind.DOUBLE,
            Kind.DURATION,
            Kind.LIST,
            Kind.MAP,
            Kind.NULL,
            Kind.STRING,
            Kind.TIMESTAMP,
            Kind.TYPE,
        ),
        "string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, durations, and timestamps",
    ),
    "d": (_NUMBERS, "decimal clause can only be used on integers"),
    "f": ((Kind.DOUBLE, Kind.STRING), "fixed-point clause can only be used on doubles"),
    "e": ((Kind.DOUBLE, Kind.STRING), "scientific clause can only be used on doubles"),
    "b": ((*_NUMBERS, Kind.BOOL), "only integers and bools can be formatted as binary"),
    "x": (
        (*_NUMBERS, Kind.STRING, Kind.BYTES),
        "only integers, byte buffers, and strings can be formatted as hex",
    ),
    "o": (_NUMBERS, "octal clause can only be used on integers"),
}
"""Maps each format verb to the types that it accepts and the error message for other types."""


def unsupported_type_error(verb: str, found: Type) -> EvaluationError:
    return EvaluationError(
        f"error during formatting: {ACCEPTED_KINDS_BY_VERB[verb.lower()][1]}, was given {found.name}"
    )


def interpolate_format_string(text: str, count: int, render: Callable[[int, str, int | None], str]) -> str:
    """Replaces each format clause with the result of `render(argument index, verb, precision)`."""
    parts = text.split("%")
    built, index = [parts[0]], 0
    position = 1
    while position < len(parts):
        part = parts[position]
        if not part and position + 1 < len(parts):
            built += ["%", parts[position + 1]]
            position += 2
            continue
        if index >= count:
            raise EvaluationError(f"index {index} out of range")
        if not part:
            raise EvaluationError("unexpected end of string")
        verb, precision, rest = _parse_clause(part)
        built += [render(index, verb, precision), rest]
        index, position = index + 1, position + 1
    return "".join(built)


def _parse_clause(text: str) -> tuple[str, int | None, str]:
    precision = None
    if text[0] == ".":
        digits = _DIGITS.match(text, 1)
        written = digits[0] if digits else ""
        text = text[1 + len(written) :]
        if not text:
            raise _clause_parse_error(
                "error while parsing precision: could not find end of precision specifier"
            )
        if not written or len(written) > 18:
            reason = "value out of range" if written else "invalid syntax"
            fault = f"error while converting precision to integer: strconv.Atoi: parsing {quote(written)}: {reason}"
            raise _clause_parse_error(f"error while parsing precision: {fault}")
        precision = int(written)
    if text[0].lower() not in ACCEPTED_KINDS_BY_VERB or text[0] not in "sdfebxXo":
        raise _clause_parse_error(f'unrecognized formatting clause "{chr(text[0].encode()[0])}"')
    return text[0], precision, text[1:]


def _clause_parse_error(reason: str) -> EvaluationError:
    return EvaluationError(f"could not parse formatting clause: {reason}")


def format_cel_string(text: str, values: Sequence[Any]) -> str:
    def render(index: int, verb: str, precision: int | None) -> str:
        value = values[index]
        found = type_of(value)
        if found.kind not in ACCEPTED_KINDS_BY_VERB[verb.lower()][0] or (
            verb in "fe" and found.kind is Kind.STRING and value not in _NOT_FINITE
        ):
            raise unsupported_type_error(verb, found)
        return _FORMATTERS_BY_VERB[verb](value, precision)

    return interpolate_format_string(text, len(values), render)


def _format_fixed_point(value: Any, precision: int | None) -> str:
    number = _to_float(value)
    if not math.isfinite(number):
        return _format_non_finite(number)
    digits = _DEFAULT_PRECISION if precision is None else precision
    if digits > _LARGEST_PRECISION:
        return f"%!(BADPREC){number:,.{_DEFAULT_PRECISION}f}"
    return f"{number:,.{digits}f}"


def _format_scientific(value: Any, precision: int | None) -> str:
    width = _DEFAULT_PRECISION if precision is None else precision
    if width > _LARGEST_PRECISION:
        return f"%!(BADWIDTH){_format_scientific(value, None)}"
    number = _to_float(value)
    if not math.isfinite(number):
        return _format_non_finite(number).rjust(width)
    mantissa, exponent = f"{number:.{_DEFAULT_PRECISION}e}".split("e")
    return f"{mantissa}\u00d710{exponent.lstrip('+').translate(_SUPERSCRIPT)}".rjust(width)


def _to_float(value: Any) -> float:
    return _NOT_FINITE[value] if isinstance(value, str) else float(value)


def _format_non_finite(number: float) -> str:
    return "NaN" if math.isnan(number) else "\u221e" if number > 0 else "-\u221e"


def _format_hex(value: Any, _: Any) -> str:
    if isinstance(value, str):
        return value.encode().hex()
    return value.hex() if isinstance(value, bytes) else f"{value:x}"


def _format_as_string(value: Any, _: Any = None) -> str:
    kind = type(value)
    if kind in _STRING_CONVERTERS:
        return _STRING_CONVERTERS[kind](value)
    enforce_work_limit(10 * count_nested_elements(value))
    if isinstance(value, Mapping):
        entries = sorted((_format_map_key(key), _format_element(found)) for key, found in value.items())
        return f"{{{', '.join(f'{key}:{found}' for key, found in entries)}}}"
    return f"[{', '.join(map(_format_element, value))}]"


def _format_map_key(key: Any) -> str:
    if isinstance(key, str | int):
        return _format_element(key)
    raise EvaluationError(
        f"error during formatting: no formatting function for map key of type {type_of(key).name}"
    )


def _format_element(value: Any) -> str:
    """Formats an element of a list or map as a CEL literal."""
    kind = type(value)
    if kind is str:
        return quote(value)
    if kind is bytes:
        return f"b{quote(_format_as_string(value))}"
    if kind is Timestamp or kind is DurationValue:
        return f'{"timestamp" if kind is Timestamp else "duration"}("{_format_as_string(value)}")'
    if kind is float:
        return f"{value:.6f}" if math.isfinite(value) else f'"{arithmetic.format_double(value)}"'
    if type_of(value).kind is Kind.OPAQUE:
        raise EvaluationError(f"error during formatting: no formatting function for {type_of(value).name}")
    return _format_as_string(value)


def _decode_utf8(value: bytes) -> str:
    try:
        return value.decode()
    except UnicodeDecodeError:
        raise EvaluationError(
            'error during formatting: could not convert argument "invalid UTF-8 in bytes, cannot convert to string" to string'
        ) from None


_STRING_CONVERTERS: Final[dict[type, Callable[[Any], str]]] = {
    bool: lambda value: "true" if value else "false",
    bytes: _decode_utf8,
    DurationValue: lambda value: f"{arithmetic.format_fixed(value / 1e9)}s",
    float: arithmetic.format_double,
    int: str,
    type(None): lambda _: "null",
    str: str,
    Timestamp: times.format_timestamp,
    Type: lambda value: value.name,
    Uint: lambda value: str(int(value)),
}
_FORMATTERS_BY_VERB: Final[dict[str, Callable[[Any, int | None], str]]] = {
    "s": _format_as_string,
    "d": lambda value, _: str(int(value)),
    "f": _format_fixed_point,
    "e": _format_scientific,
    "b": lambda value, _: f"{int(value):b}",
    "x": _format_hex,
    "X": lambda value, _: _format_hex(value, _).upper(),
    "o": lambda value, _: f"{value:o}",
}
