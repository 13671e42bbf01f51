"""Semantic equality, which treats ``1024`` and ``1Ki`` as the same quantity and ignores whitespace in JSON.

Source of the semantics: k8s.io/apimachinery/pkg/api/equality. The API types do not distinguish nil from
empty.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any, get_args, get_type_hints

from msgspec import Raw, Struct

from kube.apimachinery.json.text import parse_json
from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.apimachinery.serializer import is_json_equal


@cache
def _quantity_flag_by_field_name(cls: type[Struct]) -> Mapping[str, bool]:
    """Maps each field name to whether the field holds quantities, directly or in a list or map."""
    hints = get_type_hints(cls)
    return {name: _contains_quantity_type(hint) for name, hint in hints.items()}


def _contains_quantity_type(hint: object) -> bool:
    return hint is Quantity or any(_contains_quantity_type(argument) for argument in get_args(hint))


def semantic_equal(a: Any, b: Any) -> bool:
    """Returns whether two values of the same API type are semantically equal."""
    if a is b or a == b:
        return True
    if isinstance(a, Struct) and type(a) is type(b):
        cls: type = type(a)
        return all(
            _are_field_values_equal(getattr(a, name), getattr(b, name), holds)
            for name, holds in _quantity_flag_by_field_name(cls).items()
        )
    if isinstance(a, tuple) and isinstance(b, tuple):
        return len(a) == len(b) and all(map(semantic_equal, a, b))
    if isinstance(a, Mapping) and isinstance(b, Mapping):
        return a.keys() == b.keys() and all(semantic_equal(a[key], b[key]) for key in a)
    if isinstance(a, Raw) and isinstance(b, Raw):
        return bool(a and b) and is_json_equal(parse_json(bytes(a)), parse_json(bytes(b)))
    return False


def _are_field_values_equal(a: Any, b: Any, quantity: bool) -> bool:
    if not quantity or a is None or b is None:
        return semantic_equal(a, b)
    if isinstance(a, Mapping):
        return a.keys() == b.keys() and all(_equal_quantities(a[key], b[key]) for key in a)
    if isinstance(a, tuple):
        return len(a) == len(b) and all(map(_equal_quantities, a, b))
    return _equal_quantities(a, b)


def _equal_quantities(a: Quantity, b: Quantity) -> bool:
    return parse_quantity(a) == parse_quantity(b)
