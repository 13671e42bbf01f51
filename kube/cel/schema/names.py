"""Escapes property names for use in expressions: `foo-bar` becomes `foo__dash__bar`.

The behavior follows k8s.io/apiserver/pkg/cel/escaping.go.
"""

import re
from typing import Final

from kube.cel.syntax.words import RESERVED_AND_KEYWORDS

_ESCAPES: Final = frozendict({"__": "__underscores__", ".": "__dot__", "-": "__dash__", "/": "__slash__"})
_ESCAPED: Final = re.compile("__|[-./]")
_NAME: Final = re.compile("[a-zA-Z_./-][a-zA-Z0-9_./-]*")


def escape_property_name(name: str) -> str | None:
    """Returns the escaped name, or None if the property is not accessible from CEL."""
    if name in RESERVED_AND_KEYWORDS:
        return f"__{name}__"
    if not _NAME.fullmatch(name):
        return None
    return name if name.isalnum() else _ESCAPED.sub(lambda match: _ESCAPES[match[0]], name)
