"""Evaluates the JSONPath expressions of printer columns, such as
`.status.conditions[?(@.type=="Ready")].status`.

Source of the syntax and its oddities: k8s.io/client-go/util/jsonpath.
"""

import operator
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from math import isinf
from typing import Any, Final

from kube.apimachinery.json.text import JsonTree
from kube.base.cache import memoize


class JSONPathError(ValueError):
    """Raised if the path can't be parsed or can't be applied to the value."""


Step = Callable[[list[JsonTree]], Iterable[JsonTree]]
"""One step of a path, which maps the values matched so far to the next matches."""

MAX_VALUES: Final = 100_000
"""The maximum number of values that one path step may match. Unions and recursive descents could otherwise
make the number grow exponentially.
"""

_INT64: Final = range(-(2**63), 2**63)
_ESCAPE: Final = re.compile(r"\\(x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|[0-3][0-7]{2}|.)", re.DOTALL)
_ESCAPED: Final = dict(zip("abfnrtv\\", "\a\b\f\n\r\t\v\\", strict=True))
_FIELD: Final = re.compile(r"(?:\\.|[^ \t\r\n.,\[\]$@{}\\])*")
_NUMBER: Final = re.compile(r"[+-]?[0-9.]+")
_WORD: Final = re.compile(r"[^ \t\r\n.,\[\]$@{}]+")
_KEY: Final = re.compile(r"'([^']*)'")
_SLICE: Final = re.compile(r"(-?[0-9]*)(:-?[0-9]*)?(:-?[0-9]*)?")
_COMPARISON: Final = re.compile(r"([^!<>=]+)([!<>=]+)(.+)", re.DOTALL)
_COMPARISONS: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


class JSONPath:
    """A parsed path."""

    def __init__(self, steps: Iterable[Step]) -> None:
        self._steps = tuple(steps)

    def find(self, tree: JsonTree) -> list[JsonTree]:
        """Returns the values at the path. Raises JSONPathError."""
        return self.find_in_documents([tree])

    def find_in_documents(self, found: list[JsonTree]) -> list[JsonTree]:
        """Returns the values at the path in each of the given trees."""
        for step in self._steps:
            found = list(islice(step(found), MAX_VALUES + 1))
            if len(found) > MAX_VALUES:
                raise JSONPathError(f"the path finds more than {MAX_VALUES} values")
        return found


@memoize(1024)
def parse_jsonpath(text: str) -> JSONPath:
    """Parses a JSONPath expression. Raises JSONPathError."""
    return JSONPath(_parse_path_segments(text))


def _parse_path_segments(text: str) -> Iterator[Step]:
    at = 0
    while at < len(text) and (char := text[at]) != "}":  # as upstream, a closing brace ends the path
        if text.startswith("[?(", at):
            end = _find_filter_end(text, at + 3)
            yield _parse_filter(text[at + 3 : end])
            at = end + 2
        elif text.startswith("....", at):
            raise JSONPathError("invalid multiple recursive descent")
        elif text.startswith("..", at):
            yield _evaluate_recursive_descent
            at += 1 if text[at + 2 : at + 3].isalnum() else 2
        elif char in " @$":
            at += 1
        elif char == "[":
            end = text.find("]", at)
            if end < 0:
                raise JSONPathError("unterminated array")
            yield _parse_bracket_subscript(text[at + 1 : end])
            at = end + 1
        elif char in "\"'":
            end = _find_closing_quote(text, at + 1, char)
            yield _build_constant_evaluator(_unescape_string(text[at + 1 : end], char))
            at = end + 1
        elif char == ".":
            found = _FIELD.match(text, at + 1)
            assert found is not None
            yield _evaluate_wildcard if found[0] == "*" else _build_field_accessor(found[0].replace("\\", ""))
            at = found.end()
        elif (found := _NUMBER.match(text, at)) is not None:
            yield _build_constant_evaluator(_parse_number(found[0]))
            at = found.end()
        elif (found := _WORD.match(text, at)) is not None and (char.isalnum() or char == "_"):
            word = found[0]
            yield (
                _build_constant_evaluator(word == "true")
                if word in ("true", "false")
                else _make_error_raising_step(f"identifier {word}")
            )
            at = found.end()
        else:
            raise JSONPathError(f"unrecognized character in action: U+{ord(char):04X} '{char}'")


def _parse_number(text: str) -> float:
    """Parses a number, as an int if it fits in 64 bits and otherwise as a float."""
    try:
        number = int(text) if "." not in text and int(text) in _INT64 else float(text)
    except ValueError:
        number = None
    if number is None or isinf(number):
        raise JSONPathError(f"cannot parse number {text}")
    return number


def _parse_index(text: str | None) -> int | None:
    """Parses a slice bound. Returns None if it is omitted."""
    digits = (text or "").removeprefix(":")
    number = _parse_number(digits) if digits else None
    if isinstance(number, float):
        raise JSONPathError(f"array index {digits} is not a number")
    return number


def _unescape_string(text: str, quote: str) -> str:
    """Replace the escapes of a Go string."""

    def replace_escape(escape: re.Match[str]) -> str:
        name = escape[1]
        if name == quote or name in _ESCAPED:
            return _ESCAPED.get(name, quote)
        if len(name) > 1:
            code = int(name, 8) if name[0].isdigit() else int(name[1:], 16)
            if code < 0xD800 or 0xE000 <= code <= 0x10FFFF:
                return chr(code)
        raise JSONPathError(f"unquote string {quote}{text}{quote} error invalid syntax")

    return _ESCAPE.sub(replace_escape, text)


def _find_closing_quote(text: str, start: int, quote: str) -> int:
    end = text.find(quote, start)
    while end > 0 and text[end - 1] == "\\":
        end = text.find(quote, end + 1)
    if end < 0:
        raise JSONPathError("unterminated quoted string")
    return end


def _find_filter_end(text: str, at: int) -> int:
    """Returns the position of the parenthesis in the filter's closing ``)]``."""
    while at < len(text) and text[at] != ")":
        at = _find_closing_quote(text, at + 1, text[at]) + 1 if text[at] in "\"'" else at + 1
    if at >= len(text):
        raise JSONPathError("unterminated filter")
    if text[at + 1 : at + 2] != "]":
        raise JSONPathError("unclosed array expect ]")
    return at


def _build_constant_evaluator(value: JsonTree) -> Step:
    return lambda found: [value] * len(found)


def _make_error_raising_step(what: str) -> Step:
    """Returns a JSONPath step that always fails.

    As in Kubernetes, an unknown identifier or operator is not a parse error. The printer column just stays
    empty.
    """

    def raise_unrecognized(_: list[JsonTree]) -> list[JsonTree]:
        raise JSONPathError(f"unrecognized {what}")

    return raise_unrecognized


def _build_field_accessor(name: str) -> Step:
    return lambda found: [value[name] for value in found if isinstance(value, dict) and name in value]


def _child_values(value: JsonTree) -> Sequence[JsonTree]:
    if isinstance(value, dict):
        return tuple(value.values())
    return value if isinstance(value, list) else ()


def _evaluate_wildcard(found: list[JsonTree]) -> Iterator[JsonTree]:
    return (child for value in found for child in _child_values(value))


def _evaluate_recursive_descent(found: list[JsonTree]) -> Iterator[JsonTree]:
    """Yields all non-empty objects and lists, parents before their children."""
    stack = found[::-1]
    while stack:
        value = stack.pop()
        if children := _child_values(value):
            yield value
            stack += reversed(children)


def _parse_bracket_subscript(text: str) -> Step:
    """Parses the content of brackets: an index, a slice, a quoted key, or a comma-separated union of them."""
    if "," in text:
        parts = [parse_jsonpath(f"[{part.strip(' ')}]") for part in text.split(",")]
        return lambda found: (value for part in parts for value in part.find_in_documents(found))
    if key := _KEY.fullmatch(text):
        return parse_jsonpath(f".{key[1]}").find_in_documents
    bounds = _SLICE.fullmatch(":" if text == "*" else text)
    if bounds is None:
        raise JSONPathError(f"invalid array index {text}")
    first, last, step = map(_parse_index, bounds.groups())
    if bounds[2] is None:
        last = (first or 0) + 1 or None

    def apply_slice(value: JsonTree) -> list[JsonTree]:
        if value is None:
            return []
        if not isinstance(value, list):
            raise JSONPathError(f"{type(value).__name__} is not array or slice")
        size = len(value)
        start, end = (at + size if at < 0 else at for at in (first or 0, size if last is None else last))
        if start != end and not 0 <= start < end <= size:
            raise JSONPathError(f"array index out of bounds: {text}, length {size}")
        if step is not None and step <= 0:
            raise JSONPathError("step must be > 0")
        return value[start:end:step]

    return lambda found: (element for value in found for element in apply_slice(value))


def _parse_filter(text: str) -> Step:
    comparison = _COMPARISON.fullmatch(text)
    if comparison is None:
        exists = parse_jsonpath(text)
        return lambda found: filter(exists.find, _flatten_lists(found))
    left, right = parse_jsonpath(comparison[1]), parse_jsonpath(comparison[3])
    compare = _COMPARISONS.get(comparison[2])
    if compare is None:
        return _make_error_raising_step(f"filter operator {comparison[2]}")

    def matches(element: JsonTree) -> bool:
        sides = left.find(element), right.find(element)
        if not all(sides):
            return False
        if any(len(side) > 1 for side in sides):
            raise JSONPathError("can only compare one element at a time")
        (one,), (other,) = sides
        if type(one) is not type(other) or isinstance(one, dict | list | None):
            raise JSONPathError("incompatible types for comparison")
        if isinstance(one, bool) and compare not in (operator.eq, operator.ne):
            raise JSONPathError("invalid type for comparison")
        return compare(one, other)

    return lambda found: filter(matches, _flatten_lists(found))


def _flatten_lists(found: list[JsonTree]) -> Iterator[JsonTree]:
    for value in found:
        if not isinstance(value, list):
            raise JSONPathError(f"{type(value).__name__} is not array or slice and cannot be filtered")
        yield from value
