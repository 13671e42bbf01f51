"""Converts one YAML document to JSON, for `kube.apimachinery.yaml`.

The parsing rules follow go-yaml v2 (YAML 1.1): `yes` and `on` are booleans, `010` is octal, and dates and
`12:30` are strings. The document is built without recursion, because deep nesting could crash PyYAML's
composer. The expansion of aliases is limited.
"""

import base64
import binascii
import math
import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import msgspec
import yaml

from kube.apimachinery.gofmt import format_value, quote
from kube.apimachinery.json.body_limits import MAX_BYTES, too_many_values_error
from kube.apimachinery.yaml.errors import EXCESSIVE_ALIASING, YamlError

MAX_DEPTH: Final = 500
"""The maximum nesting depth of a document. Every JSON parser accepts this depth."""

MAX_ALIASED_NODES: Final = 10_000
"""The maximum number of nodes that aliases may add. The bytes they add are limited to the request body size."""

_MAX_EVENTS_PER_VALUE: Final = 3
"""The most parser events per YAML value. For example, ``a: []`` has three: key, list start and list end."""

_LOADER: Final[Any] = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def convert_yaml_to_json(data: bytes, repeated: list[str] | None, max_values: int | None) -> bytes:
    """Converts one YAML document to JSON. `kube.apimachinery.yaml.yaml_to_json` documents the arguments and errors."""
    builder = _YamlDocumentBuilder()
    most = math.inf if max_values is None else _MAX_EVENTS_PER_VALUE * max_values
    try:
        for number, event in enumerate(_parse_events(data)):
            if number > most:
                raise too_many_values_error()
            builder.handle_event(event)
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        where = f"line {mark.line + 1}: " if mark else ""
        line, problem = _go_yaml_error_line_number(error), error.problem or error.context
        raise YamlError(f"yaml: {where}{problem}", f"yaml: {line and f'line {line}: '}{problem}") from None
    except yaml.reader.ReaderError as error:
        raise YamlError(f"yaml: {error.reason}") from None
    if builder.repeated and repeated is not None:
        repeated.append("\n  ".join(("yaml: unmarshal errors:", *builder.repeated)))
    return msgspec.json.encode(builder.document)


def _go_yaml_error_line_number(error: yaml.MarkedYAMLError) -> int | str:
    """Returns the line number that go-yaml would report, or "" if it would report none. go-yaml numbers lines
    from 1 in scanner errors but from 0 in other errors, and omits the number if it is 0.
    """
    at, around = (mark.line if mark else 0 for mark in (error.problem_mark, error.context_mark))
    return (at + isinstance(error, yaml.scanner.ScannerError) if at else around) or ""


def _parse_events(data: bytes) -> Iterator[yaml.Event]:
    yield from yaml.parse(data, Loader=_LOADER)


_MERGE_KEY: Final = sentinel("_MERGE_KEY")
"""A sentinel for the YAML merge key ``<<``."""

_NO_KEY: Final = sentinel("_NO_KEY")


class _AnchoredValue(NamedTuple):
    """The value of a YAML anchor (``&name``), and the size that each alias (``*name``) adds to the document."""

    value: Any
    nodes: int
    length: int
    depth: int


class _YamlCollectionInProgress:
    """A collection being parsed, with its node count, total scalar length and nesting depth."""

    __slots__ = ("anchor", "depth", "items", "key", "length", "line", "merged", "nodes")

    def __init__(self, items: dict[str, Any] | list[Any], anchor: str | None) -> None:
        self.items = items
        self.anchor = anchor
        self.key: Any = _NO_KEY
        self.line = 0
        self.merged: set[str] = set()
        self.nodes = self.depth = 1
        self.length = 0


class _YamlDocumentBuilder:
    """Builds a document from YAML parser events. Additional documents in the stream must be empty."""

    def __init__(self) -> None:
        self.document: Any = None
        self.repeated: list[str] = []
        self._stack: list[_YamlCollectionInProgress] = []
        self._anchors: dict[str, _AnchoredValue] = {}
        self._is_found = False
        self._aliased_nodes = self._aliased_bytes = 0

    def handle_event(self, event: yaml.Event) -> None:
        if not self._stack and isinstance(event, yaml.NodeEvent):
            if _is_empty_document(event):
                return
            if self._is_found:
                line = event.start_mark.line + 1 if event.start_mark else 0
                raise YamlError(
                    f"yaml: line {line}: one YAML document is expected, and a second one begins here",
                    "yaml: expected a single document in the stream, but found another document",
                )
            self._is_found = True
        match event:
            case yaml.ScalarEvent():
                self._add_value(_parse_scalar(event), event.anchor, (1, len(event.value), 0), event)
            case yaml.MappingStartEvent():
                self._start_mapping_or_sequence({}, event)
            case yaml.SequenceStartEvent():
                self._start_mapping_or_sequence([], event)
            case yaml.MappingEndEvent() | yaml.SequenceEndEvent():
                frame = self._stack.pop()
                self._add_value(frame.items, frame.anchor, (frame.nodes, frame.length, frame.depth), event)
            case yaml.AliasEvent():
                self._add_alias(event)

    def _start_mapping_or_sequence(self, items: dict[str, Any] | list[Any], event: Any) -> None:
        if len(self._stack) >= MAX_DEPTH:
            raise YamlError(f"yaml: exceeded max depth of {MAX_DEPTH}")
        if event.anchor is not None:
            self._anchors.pop(event.anchor, None)
        self._stack.append(_YamlCollectionInProgress(items, event.anchor))

    def _add_alias(self, event: Any) -> None:
        if event.anchor not in self._anchors:
            if any(frame.anchor == event.anchor for frame in self._stack):
                raise YamlError(f"yaml: anchor '{event.anchor}' value contains itself")
            raise YamlError(f"yaml: unknown anchor '{event.anchor}' referenced")
        value, nodes, length, depth = self._anchors[event.anchor]
        self._aliased_nodes += nodes
        self._aliased_bytes += length
        if self._aliased_nodes > MAX_ALIASED_NODES or self._aliased_bytes > MAX_BYTES:
            raise YamlError(EXCESSIVE_ALIASING)
        if len(self._stack) + depth > MAX_DEPTH:
            raise YamlError(f"yaml: exceeded max depth of {MAX_DEPTH}")
        self._add_value(value, None, (nodes, length, depth), event)

    def _add_value(
        self, value: Any, anchor: str | None, size: tuple[int, int, int], event: yaml.Event
    ) -> None:
        if anchor is not None:
            self._anchors[anchor] = _AnchoredValue(value, *size)
        if not self._stack:
            self.document = None if value is _MERGE_KEY else value
            return
        frame = self._stack[-1]
        nodes, length, depth = size
        frame.nodes += nodes
        frame.length += length
        if depth >= frame.depth:
            frame.depth = depth + 1
        if isinstance(frame.items, list):
            frame.items.append("<<" if value is _MERGE_KEY else value)
        elif frame.key is _NO_KEY:
            frame.key = value if value is _MERGE_KEY else _to_map_key(value)
            frame.line = event.start_mark.line + 1 if event.start_mark else 0
        else:
            self._set_map_entry(frame, frame.items, "<<" if value is _MERGE_KEY else value)
            frame.key = _NO_KEY

    def _set_map_entry(self, frame: _YamlCollectionInProgress, items: dict[str, Any], value: Any) -> None:
        if frame.key is _MERGE_KEY:
            for merged in reversed(value if isinstance(value, list) else [value]):
                if not isinstance(merged, dict):
                    raise YamlError("yaml: map merge requires map or sequence of maps as the value")
                items.update(merged)
                frame.merged.update(merged)
            return
        if frame.key in items and frame.key not in frame.merged:
            self.repeated.append(f"line {frame.line}: key {quote(frame.key)} already set in map")
        items[frame.key] = value
        frame.merged.discard(frame.key)


def _is_empty_document(event: yaml.NodeEvent) -> bool:
    """Returns whether the event is the placeholder scalar of an empty document."""
    start, end = event.start_mark, event.end_mark
    return (
        isinstance(event, yaml.ScalarEvent)
        and start is not None
        and end is not None
        and start.index == end.index
    )


def _to_map_key(value: Any) -> str:
    if isinstance(value, str):
        return value
    if isinstance(value, bool | int | float):
        return format_value(value)
    raise YamlError(f"yaml: invalid map key: {format_value(value)}")


_TAG: Final = "tag:yaml.org,2002:"
_KEYWORD_VALUES: Final[dict[str, Any]] = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL")),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), float("nan")),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), float("inf")),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), float("-inf")),
    "<<": _MERGE_KEY,
}
_INTEGER: Final = re.compile(
    r"([-+]?)(?:0[xX]([0-9a-fA-F]+)|0[bB]([01]+)|0[oO]?([0-7]+)|(0|[1-9][0-9]*))", re.ASCII
)
_BASES: Final = (16, 2, 8, 10)
_FLOAT: Final = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?", re.ASCII)
_NUMBER_START_CHARS: Final = frozenset("+-0123456789.")
_MAX_NUMBER_LENGTH: Final = 400


def _parse_scalar(event: yaml.ScalarEvent) -> Any:
    text, tag = event.value, (event.tag or "").removeprefix(_TAG)
    if tag == "binary":
        return _decode_binary(text)
    if tag in ("", "!") and event.implicit[0]:
        value = _resolve_plain_scalar(text)
    elif tag in ("int", "float", "bool", "null"):
        value = _resolve_tagged_scalar(text, tag)
    else:
        return text
    return _to_json_number(value) if isinstance(value, float) else value


def _resolve_plain_scalar(text: str) -> Any:
    """Resolves an unquoted scalar to a bool, null, number or string."""
    if text in _KEYWORD_VALUES:
        return _KEYWORD_VALUES[text]
    if text[0] not in _NUMBER_START_CHARS or len(text) > _MAX_NUMBER_LENGTH:
        return text
    digits = text.replace("_", "") if text[0] != "." else text
    if match := _INTEGER.fullmatch(digits):
        sign, *bases = match.groups()
        number = next(int(part, base) for part, base in zip(bases, _BASES, strict=True) if part)
        return -number if sign == "-" else number
    return float(digits) if _FLOAT.fullmatch(digits) else text


_DATE_OR_TIME: Final = re.compile(
    r"\d{4}-\d\d?-\d\d?(?:[Tt ].*)?|[-+]?\d[\d_]*(?::[0-5]?\d)+(?:\.[\d_]*)?", re.ASCII
)


def is_safe_as_unquoted_string(text: str) -> bool:
    """Returns whether go-yaml writes this string without quotes. It quotes strings that look like a boolean,
    null, number, date or time.
    """
    if text in _KEYWORD_VALUES:
        return text == "<<"
    return text[0] not in _NUMBER_START_CHARS or (
        _resolve_plain_scalar(text) is text and _DATE_OR_TIME.fullmatch(text) is None
    )


def _resolve_tagged_scalar(text: str, tag: str) -> Any:
    value = _resolve_plain_scalar(text)
    if tag == "float" and type(value) is int:
        return float(value)
    kinds = {"int": int, "float": float, "bool": bool, "null": type(None)}
    if type(value) is kinds[tag]:
        return value
    found = next((name for name, kind in kinds.items() if type(value) is kind), "str")
    raise YamlError(f"yaml: cannot decode !!{found} `{text}` as a !!{tag}")


def _decode_binary(text: str) -> str:
    try:
        return base64.b64decode("".join(text.split()), validate=True).decode("utf-8", "replace")
    except binascii.Error:
        raise YamlError("yaml: !!binary value contains invalid base64 data") from None


_NOT_FINITE: Final = frozendict({"nan": "NaN", "inf": "+Inf", "-inf": "-Inf"})


def _to_json_number(value: float) -> int | float:
    """Returns a whole float as an int, since Go prints it that way. Raises YamlError for NaN and infinity."""
    if not math.isfinite(value):
        raise YamlError(f"json: unsupported value: {_NOT_FINITE[str(value)]}")
    return int(value) if value.is_integer() and abs(value) < 1e21 else value
