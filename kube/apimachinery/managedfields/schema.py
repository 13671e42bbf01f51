"""The schema used for merging: the allowed forms of each value, and which lists and maps are atomic.

A built-in kind gets its schema from ``fields.tsv``, and a custom resource from its CRD.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, Literal

Scalar = Literal["", "string", "numeric", "boolean", "untyped"]
Relation = Literal["atomic", "set", "map"]


class SchemaNode:
    """The schema of a value, which may allow any combination of scalar, map and list."""

    __slots__ = ("list", "map", "scalar")

    def __init__(
        self,
        scalar: Scalar = "",
        map: MapSchema | None = None,  # noqa: A002  # upstream's term
        list: ListSchema | None = None,  # noqa: A002  # upstream's term
    ) -> None:
        self.scalar: Scalar = scalar
        self.map = map
        self.list = list

    @property
    def is_atomic(self) -> bool:
        """Whether a field manager can only own the value as a whole. If the schema allows both a map and a
        list, the map's setting applies.
        """
        if self.map is not None:
            return self.map.atomic
        return not self.scalar and self.list is not None and self.list.relation == "atomic"


class MapSchema:
    """The schema of an object. ``element`` is the schema for undeclared keys, or None if they are not allowed."""

    __slots__ = ("_declare", "atomic", "element", "fields")

    fields: Mapping[str, SchemaNode]

    def __init__(
        self,
        fields: Mapping[str, SchemaNode] | Callable[[], Mapping[str, SchemaNode]] = {},  # noqa: B006  # never written to
        element: SchemaNode | None = None,
        *,
        atomic: bool = False,
    ) -> None:
        """``fields`` may be a function that returns the fields. It is called on first use, which allows types
        to refer to each other.
        """
        self.element = element
        self.atomic = atomic
        if callable(fields):
            self._declare = fields
        else:
            self.fields = fields

    def __getattr__(self, name: str) -> Any:
        """Resolves ``fields`` lazily on first access."""
        if name != "fields":
            raise AttributeError(name)
        self.fields = self._declare()
        return self.fields

    def child(self, key: str) -> SchemaNode:
        """Returns the schema of the value under ``key``. An undeclared key gets the schema ``self.element``
        if that is set, and otherwise a schema that accepts any value.
        """
        return self.fields.get(key) or self.element or DEDUCED


class ListSchema:
    """The merge schema of a list. A list of type ``set`` holds scalars, and a list of type ``map`` holds
    objects that are identified by key fields.

    ``keys`` has a (name, default) pair for each key field, sorted by name. The default may be None.
    """

    __slots__ = ("element", "keys", "relation")

    def __init__(
        self, element: SchemaNode, relation: Relation = "atomic", keys: tuple[tuple[str, Any], ...] = ()
    ) -> None:
        self.element = element
        self.relation: Relation = relation
        self.keys = tuple(sorted(keys, key=lambda pair: pair[0]))


STRING: Final = SchemaNode("string")
NUMERIC: Final = SchemaNode("numeric")
BOOLEAN: Final = SchemaNode("boolean")
SCALAR: Final = SchemaNode("untyped")
"""A scalar of any type: a quantity, a time, a port by number or name."""

UNTYPED: Final = SchemaNode("untyped")
"""Any value, treated as atomic."""
UNTYPED.map = MapSchema(element=UNTYPED, atomic=True)
UNTYPED.list = ListSchema(UNTYPED)

DEDUCED: Final = SchemaNode("untyped")
"""A schema that accepts any value and merges objects key by key."""
DEDUCED.map = MapSchema(element=DEDUCED)
DEDUCED.list = ListSchema(UNTYPED)
