"""Splits YAML and JSON input into documents and converts each to JSON, without any I/O.

Modelled on ``util/yaml`` in k8s.io/apimachinery. Unlike kubectl, this module never silently drops a document,
such as a second JSON value after ``---`` or YAML after ``...``. It either reads the document or rejects the
input.
"""

import json
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from kube.apimachinery.config_files import find_line
from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.body_limits import MAX_BYTES
from kube.apimachinery.yaml import YamlError, yaml_to_json
from kube.apimachinery.yaml.errors import EXCESSIVE_ALIASING
from kube.apimachinery.yaml.remedies import syntax_error_hint
from kube.base import text as texts

_SEPARATOR: Final = re.compile(r"^---(.*)\n?", re.MULTILINE)
_JSON_OBJECT: Final = re.compile(r'\{\s*["}]')
_SPACE: Final = re.compile(r"[ \t\n]*")
_JSON: Final = json.JSONDecoder(parse_int=str, parse_float=str)
"""A decoder that is used only to find the end of a JSON value, so it leaves numbers as strings."""
_MAX_REPORTED_ERRORS: Final = 20
"""The maximum number of errors to report. Each reported error costs a pass over the whole input."""
_MAX_JSON_TO_YAML_RATIO: Final = 8
"""The maximum ratio of JSON size to YAML size, which limits the expansion of YAML aliases across all
documents of an input.
"""


class DocumentError(ValueError):
    """The input cannot be parsed. The message gives the line number in the whole input, and a suggested fix
    if one is known.
    """


class ManifestDocument(NamedTuple):
    json: bytes
    text: str
    """The whole input, in which this document begins at ``start``."""
    start: int

    @property
    def line(self) -> int:
        return _line_number(self.text, self.start)

    def find_line(self, steps: tuple[str | int, ...]) -> int:
        """Returns the line of the value at this path of keys and indexes, or of its closest existing ancestor."""
        if not steps:
            return self.line
        indent = " " * (self.start - self.text.rfind("\n", 0, self.start) - 1)
        return self.line + max(find_line((indent + self.text[self.start :]).encode(), steps) - 1, 0)


def parse_manifest_documents(
    data: str | bytes, repeated: list[str] | None = None
) -> Iterator[ManifestDocument]:
    """Yields all non-empty documents, or raises DocumentError. Duplicate keys are appended to ``repeated`` if
    it is given, and are an error otherwise.
    """
    try:
        text = texts.decode_and_normalize_text(data)
        room = MAX_BYTES + _MAX_JSON_TO_YAML_RATIO * len(text)
        for start, found in _split_documents_to_json(text, repeated):
            room -= len(found)
            if room < 0:
                raise _error_at(text, start, EXCESSIVE_ALIASING)
            if found != b"null":
                yield ManifestDocument(jsontext.require_limited_depth(found), text, start)
    except (texts.EncodingError, YamlError) as error:
        raise DocumentError(str(error)) from None
    except jsontext.JsonLimitError, RecursionError:
        raise DocumentError(jsontext.MAX_DEPTH_EXCEEDED) from None


def _split_documents_to_json(text: str, repeated: list[str] | None) -> Iterator[tuple[int, bytes]]:
    for start, end in _split_at_separators(text):
        values, problem = _scan_json_values(text, start, end)
        for first, last in values:
            yield first, text[first:last].encode()
        behind = values[-1][1] if values else start
        first = _skip_whitespace(text, behind)
        if len(values) > 1 and first < len(text):
            raise _error_at(text, first, 'only JSON may follow JSON values that have no "---" between them')
        if first >= end:
            continue
        try:
            yield first, _yaml_to_json(text, behind, end, repeated)
        except YamlError:
            if problem is None or not _JSON_OBJECT.match(text, first):
                raise
            raise _error_at(text, start + problem.pos, f"json: {problem.msg}") from None


def _split_at_separators(text: str) -> Iterator[tuple[int, int]]:
    start = 0
    for separator in _SEPARATOR.finditer(text):
        yield start, separator.start()
        start = separator.end()
        behind = separator[1].strip()
        if behind and not behind.startswith("#"):
            remedy = "indent it" if behind.startswith("-") else "begin the document on the next line"
            raise _error_at(text, separator.start(), f"invalid Yaml document separator: {behind}: {remedy}")
    yield start, len(text)


def _scan_json_values(
    text: str, start: int, end: int
) -> tuple[list[tuple[int, int]], json.JSONDecodeError | None]:
    """Returns the spans of the consecutive JSON values in ``text[start:end]``, and the parse error, if any.

    The first value must be an object. The error's position is relative to ``start``.
    """
    values: list[tuple[int, int]] = []
    # Slice for speed: a JSONDecodeError counts all lines before the error, from the start of the string.
    part = text[start:end]
    position = _skip_whitespace(part, 0)
    while position < len(part) and (values or part[position] == "{"):
        try:
            _, stop = _JSON.raw_decode(part, position)
        except json.JSONDecodeError as error:
            return values, error
        values.append((start + position, start + stop))
        position = _skip_whitespace(part, stop)
    return values, None


def _skip_whitespace(text: str, position: int) -> int:
    found = _SPACE.match(text, position)
    return found.end() if found else position


def _line_number(text: str, position: int) -> int:
    return text.count("\n", 0, position) + 1


def _error_at(text: str, position: int, why: str) -> DocumentError:
    return DocumentError(f"line {_line_number(text, position)}: {why}")


def _yaml_to_json(text: str, start: int, end: int, repeated: list[str] | None) -> bytes:
    document = text[start:end].encode()
    complaints: list[str] = []
    try:
        found = yaml_to_json(document, complaints)
        if not complaints or len(repeated or ()) >= _MAX_REPORTED_ERRORS:
            return found
    except YamlError:
        pass
    # Parse again with leading blank lines, so that the error has the line number in the whole input.
    complaints.clear()
    try:
        found = yaml_to_json(b"\n" * text.count("\n", 0, start) + document, complaints)
        complaint = complaints[0]
    except YamlError as error:
        complaint, repeated = str(error), None
    complaint += syntax_error_hint(complaint, text)
    if repeated is None:
        raise YamlError(complaint)
    repeated.append(complaint)
    return found
