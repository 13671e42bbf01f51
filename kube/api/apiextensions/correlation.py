"""Matches each part of an updated object with its old value, for validation ratcheting and transition rules.

Source of the semantics: k8s.io/apiserver/pkg/cel/common (equality.go, maplist.go).
"""

from functools import cached_property
from typing import Final

from kube.api.apiextensions.schema import StructuralSchema
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.api.validation_base.field import COST_PER_ITEM
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.serializer import encode, is_json_equal
from kube.base.concurrency.cost import charge_loop_work_budget

NEVER_RATCHETED: Final = ("kind", "apiVersion")
"""The top-level fields that are never ratcheted: they must be valid even if unchanged."""


def element_key(element: JsonTree, schema: JSONSchemaProps) -> bytes:
    """Returns the values of an element's key fields. They identify the element in a list of type map."""
    keys = schema.x_kubernetes_list_map_keys
    return encode([element.get(key) for key in keys] if isinstance(element, dict) else None)


def index_list_map_items(elements: JsonTree, schema: JSONSchemaProps) -> dict[bytes, JsonTree]:
    """Indexes a list of type map by key, keeping the first of any duplicates. Returns an empty dict for other
    list types.
    """
    if schema.x_kubernetes_list_type != "map" or not isinstance(elements, list):
        return {}
    return {element_key(element, schema): element for element in reversed(elements)}


def is_unchanged(new: JsonTree, old: JsonTree, schema: StructuralSchema | None) -> bool:
    """Returns whether a value is unchanged, so that validation ratcheting lets it stay invalid.

    Item order is ignored in lists of type map. An object always counts as changed if one of its fields has no
    schema, such as the root object's ``metadata``.
    """
    if schema is None:
        return False
    if schema.declares_all_nested_fields and is_json_equal(new, old):  # avoids the recursion
        return True
    if type(new) is dict and type(old) is dict:
        charge_loop_work_budget(COST_PER_ITEM * len(new))
        return new.keys() == old.keys() and all(
            is_unchanged(item, old[name], schema.child(name)) for name, item in new.items()
        )
    if type(new) is list and type(old) is list and (known := index_list_map_items(old, schema.source)):
        charge_loop_work_budget(COST_PER_ITEM * len(new))
        return len(new) == len(old) and all(
            is_unchanged(item, known.get(element_key(item, schema.source)), schema.items) for item in new
        )
    return is_json_equal(new, old)


class OldNewValuePair:
    """A value in the updated object, paired with the corresponding value in the old object."""

    def __init__(self, new: JsonTree, old: JsonTree, schema: StructuralSchema) -> None:
        self.new = new
        self.old = old
        self.schema = schema

    def field(self, name: str) -> OldNewValuePair | None:
        """Returns the old and new values of a field or map entry. Returns None if either value is missing, or
        if the schema does not declare the field.
        """
        new, old = self.new, self.old
        if not (isinstance(new, dict) and isinstance(old, dict) and name in new and name in old):
            return None
        schema = self.schema.child(name)
        return None if schema is None else OldNewValuePair(new[name], old[name], schema)

    def element(self, index: int) -> OldNewValuePair | None:
        """Returns the new and old values of a list item. Returns None if the old list has no item with the
        same key, or if the list is not of type map.
        """
        items = self.schema.items
        if not self._old_list_items_by_key or items is None:
            return None
        new = self.new[index]
        old = self._old_list_items_by_key.get(element_key(new, self.schema.source))
        return None if old is None else OldNewValuePair(new, old, items)

    @cached_property
    def _old_list_items_by_key(self) -> dict[bytes, JsonTree]:
        return index_list_map_items(self.old, self.schema.source)
