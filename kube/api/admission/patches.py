"""The CEL types that MutatingAdmissionPolicy expressions use to build patches: `Object{}` and `JSONPatch{}`.

A nested object's type is named after its field path: `Object.spec.template{...}`. Any field may be set,
because an expression can apply to several kinds. The behavior follows k8s.io/apiserver/pkg/cel/mutation.
"""

import re
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kube.apimachinery.json.text import JsonTree
from kube.cel.environment import CelEnvironment
from kube.cel.library.strings import JSON_PATCH
from kube.cel.syntax.tree import ListLiteral, Literal, MapLiteral, Node, ObjectLiteral
from kube.cel.times import format_timestamp
from kube.cel.types import DYN, STRING, CelField, Kind, Type, list_of
from kube.cel.values import DurationValue, Timestamp

_OBJECT_NAME: Final = re.compile(r"\bObject(?:\.[A-Za-z_][A-Za-z0-9_]*)*")
_NANOSECONDS_PER_SECOND: Final = 10**9


class _DynFieldMapping(Mapping[str, CelField]):
    """A field mapping in which every name exists and has the type `dyn`."""

    def __getitem__(self, name: str) -> CelField:
        return CelField(DYN, name)

    def __iter__(self) -> Iterator[str]:
        return iter(())

    def __len__(self) -> int:
        return 0


_JSON_PATCH_OPERATION_TYPE: Final = Type(
    Kind.OBJECT,
    "JSONPatch",
    fields={
        "op": CelField(STRING, "op"),
        "path": CelField(STRING, "path"),
        "from": CelField(STRING, "from"),
        "value": CelField(DYN, "value"),
    },
)
PATCH_RESULT_TYPES: Final = frozendict(
    {
        "ApplyConfiguration": Type(Kind.OBJECT, "Object", fields=_DynFieldMapping()),
        "JSONPatch": list_of(_JSON_PATCH_OPERATION_TYPE),
    }
)
"""The type of a mutation's expression, by its patchType."""


def build_patch_cel_environment(variables: Mapping[str, Type], source: str) -> CelEnvironment:
    """Returns a CEL environment that declares the `Object...` types mentioned in ``source``."""
    names = _OBJECT_NAME.findall(source)
    types = {name: Type(Kind.OBJECT, name, fields=_DynFieldMapping()) for name in names}
    return CelEnvironment(variables, types | {"JSONPatch": _JSON_PATCH_OPERATION_TYPE}, JSON_PATCH)


def find_type_name_mismatch(node: Node, place: str = "") -> str:
    """Checks that each nested object literal is named after its field path, as in `Object{spec:
    Object.spec{}}`. Returns the first error, or "". The outermost literal may have any name.
    """
    if isinstance(node, ObjectLiteral) and node.name == "JSONPatch":
        children = [(entry.value, "") for entry in node.entries]
    elif isinstance(node, ObjectLiteral):
        if place not in ("", node.name):
            return (
                f'unexpected type name "{node.name}", expected "{place}", '
                "which matches field name path from root Object type"
            )
        children = [
            (entry.value, f"{node.name}.{_map_key_literal_or_empty(entry.key)}") for entry in node.entries
        ]
    elif isinstance(node, ListLiteral):
        children = [(element, place) for element in node.elements]
    elif isinstance(node, MapLiteral):
        children = [(entry.value, place) for entry in node.entries]
    else:
        return ""
    return next((found for child, where in children if (found := find_type_name_mismatch(child, where))), "")


def _map_key_literal_or_empty(key: Node) -> str:
    return str(key.value) if isinstance(key, Literal) else ""


def cel_value_to_json(value: Any) -> JsonTree:
    if isinstance(value, Mapping):
        return {str(key): cel_value_to_json(below) for key, below in value.items()}
    if isinstance(value, bytes):
        return b64encode(value).decode()
    if isinstance(value, Timestamp):
        return format_timestamp(value)
    if isinstance(value, DurationValue):
        return f"{value / _NANOSECONDS_PER_SECOND:.9f}".rstrip("0").rstrip(".") + "s"
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [cel_value_to_json(element) for element in value]
    return int(value) if isinstance(value, int) and not isinstance(value, bool) else value
