"""Parsers for JSON, with the error messages of Go's decoder.

A parsed tree consists of dict, list, str, int, float, bool and None. ``parse_json_losslessly`` also preserves
key order, duplicate keys and the original spelling of numbers.
"""

import json
import math
import re
from typing import Any, Final

import msgspec

from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.depth import is_too_deep

JsonTree = Any


class JsonSyntaxError(ValueError):
    """Raised for invalid JSON. The message matches that of Go's decoder."""


class JsonLimitError(JsonSyntaxError):
    """The JSON is nested too deeply, or has a number that is too large."""


class JsonObjectPairs(list[tuple[str, Any]]):
    """A JSON object as ``parse_json_losslessly`` returns it: a list of (key, value) pairs that may contain
    duplicate keys.
    """

    __slots__ = ()


Number = msgspec.Raw
"""A JSON number kept as its original text. ``parse_json_losslessly`` uses it for all numbers except plain integers."""


def is_int64(number: int) -> bool:
    return -(2**63) <= number < 2**63


def require_float64_range(text: str) -> None:
    """Raises JsonSyntaxError if the number overflows a float64, so that Go clients could not decode it."""
    if math.isinf(float(text)):
        raise JsonLimitError(f"json: cannot unmarshal number {text} into Go value of type float64")


def require_limited_depth(data: bytes) -> bytes:
    """Returns the JSON, or raises JsonLimitError if it is nested too deeply."""
    if is_too_deep(data):
        raise JsonLimitError(MAX_DEPTH_EXCEEDED)
    return data


def _parse_float(text: str) -> float:
    """Parses a float. A whole number is returned as an int, because Go encodes 1.0 as 1. Raises JsonSyntaxError."""
    require_float64_range(text)
    number = float(text)
    return int(number) if number.is_integer() and abs(number) < 1e21 else number


def _to_raw_number(text: str) -> Number:
    return Number(text.encode())


def _to_raw_number_in_float64_range(text: str) -> Number:
    require_float64_range(text)
    return _to_raw_number(text)


_TREE_DECODER: Final = msgspec.json.Decoder(float_hook=_parse_float)
_VERBATIM_NUMBER_DECODER: Final = msgspec.json.Decoder(float_hook=_to_raw_number_in_float64_range)
_UNTYPED_DECODER: Final = msgspec.json.Decoder()
_ENCODE: Final = msgspec.json.Encoder().encode
MAX_DEPTH_EXCEEDED: Final = "exceeded max depth"


def parse_json(data: bytes, *, verbatim: bool = False, in_range: bool = False) -> JsonTree:
    """Parses JSON into a tree. If a key is duplicated, the last value wins. Raises JsonSyntaxError.

    With ``verbatim``, non-integers are kept as their original text (``Number``).

    With ``in_range``, a number that overflows float64 is an error. By default it is kept as text, because
    objects stored by earlier releases may contain such numbers.
    """
    try:
        return (_VERBATIM_NUMBER_DECODER if verbatim else _TREE_DECODER).decode(data)
    except RecursionError:
        raise JsonLimitError(MAX_DEPTH_EXCEEDED) from None
    except msgspec.DecodeError, ValueError:
        exact = parse_json_losslessly(data)
    if in_range:
        reject_overflowing_numbers(exact)
    return to_plain_dicts_and_numbers(exact, verbatim=verbatim)


def to_single_line(data: bytes) -> bytes:
    """Removes newlines from JSON, because clients read a watch as one event per line. Raw JSON values may
    contain newlines.
    """
    return msgspec.json.format(data, indent=-1) if b"\n" in data else data


def escape_line_separators(data: bytes) -> bytes:
    """Escapes U+2028 and U+2029 in JSON, as Go's encoder does. Clients that use httpx end a line at them."""
    if 0xE2 not in data:  # searching for one byte is much faster than for three
        return data
    return data.replace(b"\xe2\x80\xa8", rb"\u2028").replace(b"\xe2\x80\xa9", rb"\u2029")


def parse_json_losslessly(data: bytes) -> JsonTree:
    """Parses JSON using ``JsonObjectPairs`` for objects and ``Number`` for non-integers. Raises JsonSyntaxError."""
    text = data.decode("utf-8", "replace")
    try:
        tree = _EXACT_DECODER.decode(text)
        _ENCODE(tree)  # raises UnicodeEncodeError for lone surrogates, which Go replaces
        return tree
    except json.JSONDecodeError as error:
        require_limited_depth(data)
        raise JsonSyntaxError(_to_go_error_message(_reparse_with_raw_bytes(error, data))) from None
    except RecursionError:
        raise JsonLimitError(MAX_DEPTH_EXCEEDED) from None
    except UnicodeEncodeError:
        return _EXACT_DECODER.decode(_LONE_SURROGATE.sub(_replace_lone_surrogate, text))


def to_plain_dicts_and_numbers(tree: JsonTree, *, verbatim: bool = False) -> JsonTree:
    """Converts a tree from ``parse_json_losslessly`` to plain dicts and numbers. If ``verbatim`` is true, ``Number``
    values are not converted.
    """
    if isinstance(tree, JsonObjectPairs):
        return {key: to_plain_dicts_and_numbers(value, verbatim=verbatim) for key, value in tree}
    if isinstance(tree, list):
        return [to_plain_dicts_and_numbers(value, verbatim=verbatim) for value in tree]
    if isinstance(tree, Number) and not verbatim and math.isfinite(float(bytes(tree))):
        return _parse_float(bytes(tree).decode())
    return tree


def reject_overflowing_numbers(tree: JsonTree) -> None:
    """Raises JsonSyntaxError if a tree from ``parse_json_losslessly`` has a number that overflows float64."""
    waiting = [tree]
    while waiting:
        value = waiting.pop()
        if isinstance(value, list | tuple):
            waiting += value
        elif isinstance(value, Number):
            require_float64_range(bytes(value).decode())


def json_type_name(value: Any) -> str:
    """Returns Go's name for the type of a JSON value."""
    match value:
        case str():
            return "string"
        case bool():
            return "bool"
        case None:
            return "null"
        case JsonObjectPairs():
            return "object"
        case list():
            return "array"
        case _:
            return "number"


def is_well_formed(data: bytes) -> bool:
    """Returns whether the data is valid JSON with valid Unicode and no float that overflows float64."""
    try:
        _UNTYPED_DECODER.decode(data)
    except msgspec.DecodeError, ValueError, RecursionError:
        return False
    return True


def may_have_duplicate_keys(data: bytes) -> bool:
    """Returns True if the JSON may contain duplicate keys, or is malformed (see ``is_well_formed``)."""
    colons = data.count(b":")
    # Count escaped colons too.
    if rb"\u003" in data:
        escapes = data.replace(rb"\\", b"")
        colons += escapes.count(rb"\u003a") + escapes.count(rb"\u003A")
    try:
        # Decoding drops duplicate keys, so the re-encoded JSON would have fewer colons.
        return colons != _ENCODE(_UNTYPED_DECODER.decode(data)).count(b":")
    except msgspec.DecodeError, ValueError, RecursionError:
        return True


def _reject_nan_and_infinity(name: str) -> Any:
    if name.startswith("-"):
        raise JsonSyntaxError("invalid character 'I' in numeric literal")
    raise JsonSyntaxError(f"invalid character '{name[0]}' looking for beginning of value")


def _parse_int(text: str) -> int | Number:
    return int(text) if len(text) < 40 else _to_raw_number(text)


def _object_pairs_hook(items: list[tuple[str, Any]]) -> JsonObjectPairs:
    """Builds a ``JsonObjectPairs``. This is a Python function so that other threads get a chance to take the
    GIL while a long document is parsed.
    """
    return JsonObjectPairs(items)


class _LosslessJsonDecoder(json.JSONDecoder):
    def __init__(self) -> None:
        super().__init__(
            object_pairs_hook=_object_pairs_hook,
            parse_float=_to_raw_number,
            parse_int=_parse_int,
            parse_constant=_reject_nan_and_infinity,
        )


_EXACT_DECODER: Final = _LosslessJsonDecoder()

_LONE_SURROGATE: Final = re.compile(
    r"(\\\\|\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2})|\\u[dD][89a-fA-F][0-9a-fA-F]{2}"
)


def _replace_lone_surrogate(match: re.Match[str]) -> str:
    return match[1] or "\ufffd"


# Go's syntax errors name the invalid character and its context. The code below derives both from the message
# and position of Python's error.

_UNEXPECTED_END_MESSAGE: Final = "unexpected end of JSON input"
_LITERALS: Final = frozendict({"t": "true", "f": "false", "n": "null"})
_GO_ERROR_CONTEXTS: Final = frozendict(
    {
        "Expecting value": "looking for beginning of value",
        "Expecting property name enclosed in double quotes": "looking for beginning of object key string",
        "Illegal trailing comma before end of object": "looking for beginning of object key string",
        "Illegal trailing comma before end of array": "looking for beginning of value",
        "Expecting ':' delimiter": "after object key",
        "Extra data": "after top-level value",
        "Invalid control character at": "in string literal",
        "Invalid \\escape": "in string escape code",
        "Invalid \\uXXXX escape": "in \\u hexadecimal character escape",
    }
)
_GO_ERROR_POSITION_OFFSETS: Final = frozendict(
    {
        "Invalid \\escape": 1,
        "Invalid \\uXXXX escape": 1,
        "Illegal trailing comma before end of object": 1,
        "Illegal trailing comma before end of array": 1,
    }
)
"""Maps a Python error message to the offset that converts Python's error position to Go's."""

_INCOMPLETE_NUMBER_RE: Final = re.compile(r"(?<=[0-9])(?:\.|[eE][+-]?)(?![0-9])")
_INCOMPLETE_NUMBER_CONTEXTS: Final = frozendict(
    {
        ".": "after decimal point in numeric literal",
        "e": "in exponent of numeric literal",
        "E": "in exponent of numeric literal",
    }
)
_SPACE: Final = re.compile(r"[ \t\r\n]*")
_HEX: Final = re.compile(r"[0-9a-fA-F]{0,4}")
_STRING_OR_BRACKET: Final = re.compile(r'"(?:[^"\\]|\\.)*"|[{}\[\]]', re.DOTALL)


def _reparse_with_raw_bytes(error: json.JSONDecodeError, data: bytes) -> json.JSONDecodeError:
    """Returns the syntax error for the original bytes. The first parse replaced invalid UTF-8 with U+FFFD, so
    its error could name the wrong character, for example for UTF-16 input.
    """
    if "\ufffd" not in error.doc:
        return error
    try:
        _EXACT_DECODER.decode(data.decode("utf-8", "surrogateescape"))
    except json.JSONDecodeError as exact:
        return exact
    return error


def _to_go_error_message(error: json.JSONDecodeError) -> str:
    text, problem = error.doc, error.msg
    if problem.startswith("Unterminated string"):
        return _UNEXPECTED_END_MESSAGE
    position = error.pos + _GO_ERROR_POSITION_OFFSETS.get(problem, 0)
    if not problem.startswith("Invalid"):
        position = _SPACE.match(text, position).end()  # type: ignore[union-attr]  # always matches
    elif problem == "Invalid \\uXXXX escape":
        position = _HEX.match(text, position).end()  # type: ignore[union-attr]  # always matches
    place = _GO_ERROR_CONTEXTS.get(problem, "")
    if problem in ("Expecting ',' delimiter", "Extra data"):
        if fraction := _INCOMPLETE_NUMBER_RE.match(text, position):
            position = fraction.end()
            place = _INCOMPLETE_NUMBER_CONTEXTS[fraction[0][0]]
        elif not place:
            place = f"after {'object key:value pair' if _enclosing_bracket(text, position) == '{' else 'array element'}"
    elif problem == "Expecting value" and position < len(text):
        position, place = _locate_bad_literal(text, position)
    if position >= len(text):
        return _UNEXPECTED_END_MESSAGE
    return f"invalid character {_quote_char(text[position])} {place}"


def _locate_bad_literal(text: str, position: int) -> tuple[int, str]:
    """Returns the position of the bad character in a literal or number, and Go's description of the context."""
    literal = _LITERALS.get(text[position])
    if literal is not None:
        for offset, char in enumerate(literal):
            if text[position + offset : position + offset + 1] != char:
                return position + offset, f"in literal {literal} (expecting {_quote_char(char)})"
    if text[position] == "-":
        return position + 1, "in numeric literal"
    return position, _GO_ERROR_CONTEXTS["Expecting value"]


def _enclosing_bracket(text: str, position: int) -> str:
    """Returns the innermost unclosed bracket at the position."""
    brackets: list[str] = []
    for match in _STRING_OR_BRACKET.finditer(text, 0, position):
        if match[0] in ("{", "["):
            brackets.append(match[0])
        elif match[0] in ("}", "]") and brackets:
            brackets.pop()
    return brackets[-1] if brackets else "["


def _quote_char(char: str) -> str:
    if char == "'":
        return "'\\''"
    if "\udc80" <= char <= "\udcff":
        return f"'\\x{ord(char) - 0xDC00:02x}'"
    return "'\"'" if char == '"' else f"'{quote(char)[1:-1]}'"
