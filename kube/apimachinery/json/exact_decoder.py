"""Decodes request bodies that msgspec rejects, with the behavior of Go's decoder.

Like Go's decoder, this decoder accepts nulls and zero times, and reports unknown and duplicate fields. It
uses Go's error messages. It is slow, but few request bodies need it.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.apimachinery.json import text as jsontext
from kube.apimachinery.json.shapes import go_decoder_for_type
from kube.apimachinery.json.text import JsonObjectPairs, json_type_name
from kube.apimachinery.json.walk import BadValueError, DecodeContext


def parse_body_with_go_rules(kind: type, data: bytes, walk: DecodeContext) -> Any:
    """Parses the body into a tree that msgspec accepts for ``kind``. Raises JsonSyntaxError or BadValueError."""
    tree = jsontext.parse_json_losslessly(data)
    return go_decoder_for_type(kind).normalize(JsonObjectPairs() if tree is None else tree, walk)


def find_duplicate_fields(data: bytes) -> tuple[str, ...]:
    """Returns a message for each duplicate field in an untyped body. Raises JsonSyntaxError."""
    walk = DecodeContext()
    _report_duplicate_keys(jsontext.parse_json_losslessly(data), walk)
    return tuple(walk.problems)


def _report_duplicate_keys(value: Any, walk: DecodeContext) -> None:
    """Reports the duplicate keys in a value, recursively. It uses only one stack frame per level, so that
    deeply nested bodies don't overflow the stack.
    """
    is_object = isinstance(value, JsonObjectPairs)
    members: Iterable[tuple[Any, Any]] = value if is_object else enumerate(value)
    seen: set[str] = set()
    for step, each in members:
        if is_object:
            if step in seen:
                walk.report_field_problem("duplicate", step)
            seen.add(step)
        if isinstance(each, list):
            walk.path.append(f".{step}" if is_object else f"[{step}]")
            _report_duplicate_keys(each, walk)
            walk.path.pop()


def peek_type_meta(data: bytes) -> tuple[str, str]:
    """Returns the apiVersion and kind of a body. Raises JsonSyntaxError or BadValueError."""
    tree = jsontext.parse_json_losslessly(data)
    if not isinstance(tree, JsonObjectPairs):
        raise DecodeContext().type_mismatch_error(tree, _GO_TYPE_META)
    return _get_optional_string(dict(tree), "apiVersion"), _get_optional_string(dict(tree), "kind")


_GO_TYPE_META: Final = (
    'struct { APIVersion string "json:\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }'
)


def _get_optional_string(tree: Mapping[str, Any], name: str) -> str:
    value = tree.get(name)
    if value is None or isinstance(value, str):
        return value or ""
    raise BadValueError(
        f"json: cannot unmarshal {json_type_name(value)} into Go struct field .{name} of type string"
    )
