"""The printer columns of a custom resource, which its CRD defines with JSONPath.

Source of the semantics: apiextensions-apiserver's pkg/registry/customresource/tableconvertor.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.custom_object import tree_of
from kube.api.printers.columns import NAME, Cells, Printer, definition, since
from kube.api.types.apiextensions_v1 import CustomResourceColumnDefinition, CustomResourceDefinitionVersion
from kube.apimachinery import jsonpath
from kube.apimachinery.gofmt import plain
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.jsonpath import JSONPath, JSONPathError
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import Time

_AGE: Final = CustomResourceColumnDefinition(
    name="Age",
    type="date",
    description="Time since the object was created.",
    json_path=".metadata.creationTimestamp",
)


def _text(value: JsonTree, _: float) -> str | None:
    if isinstance(value, dict | list):
        return encode(value).decode()
    return "<no value>" if value is None else plain(value)


def _number(kind: type[float]) -> Callable[[JsonTree, float], float | None]:
    def number(value: JsonTree, _: float) -> float | None:
        return None if isinstance(value, bool) or not isinstance(value, int | float) else kind(value)

    return number


def _boolean(value: JsonTree, _: float) -> bool | None:
    return value if isinstance(value, bool) else None


def _age(value: JsonTree, now: float) -> str | None:
    if not isinstance(value, str):
        return None
    try:
        return since(None if value in ("", "null") else Time(value), now)
    except ValueError:
        return "<invalid>"


_CELLS: Final[Mapping[str, Callable[[JsonTree, float], Any]]] = {
    "boolean": _boolean,
    "date": _age,
    "integer": _number(int),
    "number": _number(float),
    "string": _text,
}
"""Maps each column type to a function that converts a JSON value and the current Unix time to a table cell."""


def printer(version: CustomResourceDefinitionVersion) -> Printer:
    """Returns a printer with the Name column and the CRD's additional columns, or Age if the CRD defines no columns."""
    columns = version.additional_printer_columns or (_AGE,)
    headers = [NAME.definition]
    readers: list[tuple[JSONPath, Callable[[JsonTree, float], Any]]] = []
    for column in columns:
        try:
            readers.append((jsonpath.parse(column.json_path), _CELLS[column.type]))
        except (JSONPathError, KeyError):
            break  # as upstream, keep the columns before the invalid one
        text = f"Custom resource definition column (in JSONPath format): {column.json_path}"
        header = definition(column.name, column.description or text, column.type, format_=column.format)
        headers.append(replace(header, priority=column.priority))

    def cells(obj: Any, now: float) -> Cells:
        tree = tree_of(obj)
        return (obj.metadata.name, *(_cell(tree, path, make, now) for path, make in readers))

    return Printer(tuple(headers), cells)


def _cell(tree: JsonTree, path: JSONPath, make: Callable[[JsonTree, float], Any], now: float) -> Any:
    """Returns the cell for a JSONPath, or None if the path matches nothing."""
    try:
        found = path.find(tree)
    except JSONPathError:
        return None
    return make(found[0], now) if found else None
