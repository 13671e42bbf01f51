"""Parses the field paths used in CRDs, such as `.spec.size` and `.metadata.labels['a']`.

Source of the semantics: ValidFieldPath of apiextensions-apiserver's pkg/apiserver/schema/cel.
"""

import re
from typing import Final

from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.field import Path

_TOKEN: Final = re.compile(r"'(?:[^'\\]|\\.)*'|[.\[\]]|[^.\[\]]+")
_ESCAPE: Final = re.compile(r"\\(.)")
_ESCAPE_TO_CHAR: Final = dict(zip("abfnrtv'\\", "\a\b\f\n\r\t\v'\\", strict=True))


def resolve_field_path(
    text: str, schema: JSONSchemaProps, *, brackets: bool = True
) -> tuple[Path, JSONSchemaProps | None]:
    """Returns the parsed path and the schema of its field. ``brackets`` allows the ``['name']`` syntax.
    Raises ValueError.
    """
    tokens = _TOKEN.findall(text)
    path, part, at = Path(""), schema, 0
    while at < len(tokens):
        if tokens[at] == "[":
            if not brackets:
                raise ValueError("array notation is not allowed")
            name, at = _parse_quoted_name(tokens, at + 1), at + 3
        elif tokens[at] == ".":
            if at + 1 == len(tokens):
                raise ValueError("unexpected end of JSON path")
            name, at = tokens[at + 1], at + 2
        else:
            raise ValueError(f"expected [ or . but got: {tokens[at]}")
        additional = part.additional_properties
        if name in part.properties:
            path, part = path.child(name), part.properties[name]
        elif not part.properties and additional is not None:
            path = path.key(name)
            if not isinstance(additional, JSONSchemaProps):
                return path, None
            part = additional
        else:
            raise ValueError("does not refer to a valid field")
    return path, part


def _parse_quoted_name(tokens: list[str], at: int) -> str:
    """Returns the unescaped name from a ``['name']`` segment. Raises ValueError."""
    if at >= len(tokens):
        raise ValueError("unexpected end of JSON path")
    token = tokens[at]
    if len(token) < 2 or token[0] != "'" or token[-1] != "'":
        raise ValueError(f"expected single quoted string but got {token}")
    if at + 1 >= len(tokens):
        raise ValueError("unexpected end of JSON path")
    if tokens[at + 1] != "]":
        raise ValueError(f"expected ] but got {tokens[at + 1]}")
    return _ESCAPE.sub(_unescape_char, token[1:-1])


def _unescape_char(match: re.Match[str]) -> str:
    if match[1] not in _ESCAPE_TO_CHAR:
        raise ValueError(f"invalid string literal: invalid escape char {match[0]}")
    return _ESCAPE_TO_CHAR[match[1]]
