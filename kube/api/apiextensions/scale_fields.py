"""Validates the custom resource fields that the ``scale`` subresource reads.

Source of the semantics: apiextensions-apiserver's pkg/registry/customresource/validator.go.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from kube.api.types.apiextensions_v1 import CustomResourceSubresourceScale
from kube.apimachinery.errors import ApiError
from kube.apimachinery.field import FieldError, Path, invalid
from kube.apimachinery.gofmt import format_value
from kube.apimachinery.json.text import JsonTree

_MAX_REPLICAS: Final = 2**31 - 1
_GO_TYPES: Final = frozendict(
    {
        bool: "bool",
        dict: "map[string]interface {}",
        float: "float64",
        int: "int64",
        list: "[]interface {}",
        str: "string",
        type(None): "<nil>",
    }
)


def find_scale_field_errors(
    tree: Mapping[str, JsonTree], paths: CustomResourceSubresourceScale, *, with_spec: bool = True
) -> Iterator[FieldError]:
    """Yields the errors in an object's scale fields. Pass ``with_spec=False`` for status updates, to skip the
    spec's replicas.
    """
    if with_spec:
        yield from _find_replica_field_errors(tree, paths.spec_replicas_path)
    yield from _find_replica_field_errors(tree, paths.status_replicas_path)
    if paths.label_selector_path:
        _, error = _get_nested_field(tree, paths.label_selector_path, "")
        if error:
            yield invalid(Path(paths.label_selector_path), "", error)


def read_scale_field(tree: Mapping[str, JsonTree], path: str | None, absent: Any) -> Any:
    """Returns the value at ``path``. ``absent`` is the default for a missing field, and also sets the
    expected type. Raises ApiError (500) for a value of another type.
    """
    value, error = _get_nested_field(tree, path, absent) if path else (absent, "")
    if error:
        raise ApiError(500, "", error)
    return value


def _find_replica_field_errors(tree: Mapping[str, JsonTree], path: str) -> Iterator[FieldError]:
    value, error = _get_nested_field(tree, path, 0)
    if not error and value < 0:
        error = "should be a non-negative integer"
    elif not error and value > _MAX_REPLICAS:
        error = f"should be less than or equal to {_MAX_REPLICAS}"
    if error:
        yield invalid(Path(path), value, error)


def _get_nested_field(tree: JsonTree, path: str, absent: Any) -> tuple[Any, str]:
    """Returns (the value at ``path``, ""). The value defaults to ``absent`` if the path is missing. If a type
    is wrong, returns (``absent``, an error message).
    """
    steps = path.removeprefix(".").split(".")
    for index, step in enumerate(steps):
        if tree is None:
            return absent, ""
        if not isinstance(tree, dict):
            return absent, _type_mismatch_message(steps[: index + 1], tree, "map[string]interface{}")
        if step not in tree:
            return absent, ""
        tree = tree[step]
    if type(tree) is not type(absent):
        return absent, _type_mismatch_message(steps, tree, _GO_TYPES[type(absent)])
    return tree, ""


def _type_mismatch_message(steps: Iterable[str], value: JsonTree, wanted: str) -> str:
    at = "".join(f".{step}" for step in steps)
    return f"{at} accessor error: {format_value(value)} is of the type {_GO_TYPES[type(value)]}, expected {wanted}"
