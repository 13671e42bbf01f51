"""CEL's types. The checker compares them, schemas declare them, and `type(x)` returns them."""

import enum
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple


class Kind(enum.Enum):
    BOOL = enum.auto()
    BYTES = enum.auto()
    DOUBLE = enum.auto()
    DURATION = enum.auto()
    DYN = enum.auto()
    ERROR = enum.auto()
    INT = enum.auto()
    LIST = enum.auto()
    MAP = enum.auto()
    NULL = enum.auto()
    OBJECT = enum.auto()
    OPAQUE = enum.auto()
    PARAMETER = enum.auto()
    STRING = enum.auto()
    TIMESTAMP = enum.auto()
    TYPE = enum.auto()
    UINT = enum.auto()


# The names that error messages use for types, where they differ from the names in expressions.
_DISPLAY = {
    Kind.DURATION: "duration",
    Kind.ERROR: "!error!",
    Kind.NULL: "null",
    Kind.TIMESTAMP: "timestamp",
}


class CelField(NamedTuple):
    """A field of an object type."""

    type: Type
    key: str
    """The key in the JSON object. It differs from the CEL field name if that name is escaped."""


class Type:
    """A CEL type. Types are compared by kind, name and parameters.

    Types derived from a schema also have:

    - ``convert``: turns a JSON value into a CEL value, such as a string into a timestamp.
    - ``max_elements``, ``min_size``: the maximum length and the minimum JSON bytes, for cost estimation.
    """

    __slots__ = ("convert", "fields", "kind", "max_elements", "min_size", "name", "parameters", "size")

    def __init__(
        self,
        kind: Kind,
        name: str,
        parameters: tuple[Type, ...] = (),
        *,
        fields: Mapping[str, CelField] | None = None,
        convert: Callable[[Any], Any] | None = None,
        max_elements: int | None = None,
        min_size: int = 0,
    ) -> None:
        self.kind = kind
        self.name = name
        self.parameters = parameters
        self.size: int = 1 + sum([each.size for each in parameters]) if parameters else 1
        """The number of names in the type's text."""
        self.fields = {} if fields is None else fields
        self.convert = convert
        self.max_elements = max_elements
        self.min_size = min_size

    def __eq__(self, other: object) -> bool:
        return self is other or (
            isinstance(other, Type)
            and self.kind is other.kind
            and self.name == other.name
            and self.parameters == other.parameters
        )

    def __hash__(self) -> int:
        return hash((self.kind, self.name, self.parameters))

    def __str__(self) -> str:
        name = _DISPLAY.get(self.kind, self.name)
        return f"{name}({', '.join(map(str, self.parameters))})" if self.parameters else name

    __repr__ = __str__


BOOL = Type(Kind.BOOL, "bool")
BYTES = Type(Kind.BYTES, "bytes")
DOUBLE = Type(Kind.DOUBLE, "double")
DURATION = Type(Kind.DURATION, "google.protobuf.Duration")
DYN = Type(Kind.DYN, "dyn")
ERROR = Type(Kind.ERROR, "error")
INT = Type(Kind.INT, "int")
NULL = Type(Kind.NULL, "null_type")
STRING = Type(Kind.STRING, "string")
TIMESTAMP = Type(Kind.TIMESTAMP, "google.protobuf.Timestamp")
TYPE = Type(Kind.TYPE, "type")
UINT = Type(Kind.UINT, "uint")


def list_of(element: Type) -> Type:
    return Type(Kind.LIST, "list", (element,))


def map_of(key: Type, value: Type) -> Type:
    return Type(Kind.MAP, "map", (key, value))


def optional_of(value: Type) -> Type:
    return Type(Kind.OPAQUE, "optional_type", (value,))


def type_of(value: Type) -> Type:
    """Returns the type of a type. For example, `int` in an expression is a value of type `type(int)`."""
    return Type(Kind.TYPE, "type", (value,))


def opaque_type(name: str) -> Type:
    """Returns a type whose values are accessible only through functions, such as `kubernetes.Quantity`."""
    return Type(Kind.OPAQUE, name)


def type_parameter(name: str) -> Type:
    """Returns a type parameter, such as A in `list(A)`. It is bound separately for each function call."""
    return Type(Kind.PARAMETER, name)
