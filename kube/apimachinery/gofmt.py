"""Python versions of Go's `%q` and `%v` format verbs, for use in error messages."""

import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import Final

_ESCAPES: Final = str.maketrans(
    {chr(code): f"\\x{code:02x}" for code in (*range(0x20), 0x7F)}
    | {char: f"\\{letter}" for char, letter in zip('\a\b\f\n\r\t\v\\"', 'abfnrtv\\"', strict=True)}
)
_MAY_NEED_ESCAPING_RE: Final = re.compile(r'["\\\x00-\x1f\x7f]+|[^\x00-\x7f]+')


def escape_json_like_go(text: str) -> str:
    """Escapes the HTML characters and line separators that Go's JSON encoder escapes."""
    for character in "<>&\u2028\u2029":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return text


def quote(text: str) -> str:
    """Quotes a string like Go's `strconv.Quote` (`%q`)."""
    if text.isascii() and text.isprintable() and '"' not in text and "\\" not in text:
        return f'"{text}"'
    return f'"{_MAY_NEED_ESCAPING_RE.sub(_escape_regex_match, text)}"'


def quote_all(values: Iterable[str]) -> str:
    """Formats a list of strings like Go's `%q`: `["a" "b"]`."""
    return f"[{' '.join(map(quote, values))}]"


def _escape_regex_match(run: re.Match[str]) -> str:
    text = run[0]
    if text.isascii():
        return text.translate(_ESCAPES)
    return text if text.isprintable() else "".join(map(_escape_char, text))


def _escape_char(char: str) -> str:
    if char.isprintable():
        return char
    code = ord(char)
    if 0xDC80 <= code <= 0xDCFF:  # an invalid UTF-8 byte, decoded with surrogateescape
        return f"\\x{code - 0xDC00:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def format_value(value: object) -> str:
    """Formats a decoded JSON value like Go's `%v`: `map[a:1 b:[x y]]`, with sorted keys and `<nil>` for null."""
    match value:
        case None:
            return "<nil>"
        case bool():
            return "true" if value else "false"
        case Mapping():
            return f"map[{' '.join(f'{key}:{format_value(value[key])}' for key in sorted(value))}]"
        case list() | tuple():
            return f"[{' '.join(map(format_value, value))}]"
        case int() if not -(2**63) <= value < 2**63:  # Go decodes integers beyond int64 as float64
            return format_number(float(value))
        case float() if value.is_integer() and abs(value) < 1e21:
            return str(int(value))
        case _:
            return str(value)


def format_number(number: float) -> str:
    """Formats a number like Go's `%v`. Floats get an exponent if they are at least 1e6, or less than 1e-4."""
    if isinstance(number, int):
        return str(number)
    sign, digits, exponent = Decimal(repr(number)).normalize().as_tuple()
    assert isinstance(exponent, int)
    magnitude = len(digits) + exponent - 1
    if -4 <= magnitude < 6:
        return repr(number).removesuffix(".0")
    first, *rest = map(str, digits)
    fraction = f".{''.join(rest)}" if rest else ""
    return f"{'-' if sign else ''}{first}{fraction}e{magnitude:+03d}"
