"""Tracks the decoder's current path in a request body, and the unknown and duplicate fields found so far.

Sources of the messages: Go's encoding/json, sigs.k8s.io/json (strict decoding).
"""

from abc import ABC, abstractmethod
from decimal import Decimal
from typing import Any, Final

import msgspec

from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.text import Number, is_int64, json_type_name

MAX_PROBLEMS: Final = 100
"""The maximum number of unknown and duplicate fields to report."""


class TypeMismatch(msgspec.Struct, frozen=True):
    """A value of the wrong type in a field of a Struct.

    ``wanted`` is the underlying Go type, such as ``string`` or ``[]string``. ``path`` has a (Struct, field
    name) pair for each step to the field.
    """

    held: str
    """The Go type of the value: ``string``, ``bool``, ``int64``, ``float64``, ``slice`` or ``map``."""
    shown: str
    """How the error message describes the value: its JSON type, followed by the number itself if it is out of range."""
    wanted: str
    path: tuple[tuple[type[msgspec.Struct], str], ...]
    is_apart: bool = False
    """Whether the field's Go type has a custom decoder, whose errors do not include the path."""

    def message(self, field: str, wanted: str) -> str:
        return f"json: cannot unmarshal {self.shown} into Go struct field {field} of type {wanted}"


class BadValueError(ValueError):
    """Raised for a value that is invalid for its field. The message matches that of Go's decoder."""

    def __init__(self, message: str, mismatch: TypeMismatch | None = None) -> None:
        super().__init__(message)
        self.mismatch = mismatch


_GO_TYPES: Final = frozendict({"array": "slice", "number": "int64", "object": "map"})
"""Maps JSON types to the Go types used for untyped decoding, where the names differ."""


class GoTypeDecoder(ABC):
    """Describes how Go decodes a type: its Go name, its zero value, and which JSON values it accepts."""

    go: str = "interface {}"

    def zero_value(self) -> Any:
        """Returns the value that Go uses for null in a list or a map."""
        return None

    @abstractmethod
    def normalize(self, value: Any, walk: DecodeContext) -> Any:
        """Returns the value in a form that msgspec accepts. Raises BadValueError."""

    def accepts_json_type(self, kind: str) -> bool:
        """Returns whether the Go type accepts values of the JSON type ``kind``. Used to choose a member of a union."""
        return kind == self.go


class DecodeContext:
    """The decoder's current path in a request body, and the unknown and duplicate fields found so far."""

    __slots__ = ("_fields", "converts", "cuts_numbers", "path", "problems")

    def __init__(self, *, cuts_numbers: bool = False, converts: bool = False) -> None:
        """If ``cuts_numbers`` is true, an IntOrString outside the int32 range is clamped instead of rejected.
        Earlier releases stored such values.

        If ``converts`` is true, an integer field also accepts a float such as 1.0, as in upstream's
        unstructured converter (k8s.io/apimachinery/pkg/runtime/converter.go).
        """
        self.cuts_numbers = cuts_numbers
        self.converts = converts
        self.problems: dict[str, None] = {}
        self.path: list[str] = []
        """The steps to the current value: ``.name`` or ``[0]``."""
        self._fields: list[tuple[type[msgspec.Struct], str]] = []

    def report_field_problem(self, what: str, name: str) -> None:
        """Records a problem with the field `name` of the current object. `what` is "unknown" or "duplicate"."""
        if len(self.problems) < MAX_PROBLEMS:
            path = "".join((*self.path, f".{name}")).removeprefix(".")
            self.problems[f"{what} field {quote(path)}"] = None

    def normalize_field(
        self, struct: type[msgspec.Struct], name: str, shape: GoTypeDecoder, value: Any
    ) -> Any:
        self._fields.append((struct, name))
        cleaned = self.normalize_map_value(name, shape, value)
        self._fields.pop()
        return cleaned

    def normalize_map_value(self, key: str, shape: GoTypeDecoder, value: Any) -> Any:
        return self._normalize_at(f".{key}", shape, value)

    def normalize_list_item(self, index: int, shape: GoTypeDecoder, value: Any) -> Any:
        return self._normalize_at(f"[{index}]", shape, value)

    def _normalize_at(self, segment: str, shape: GoTypeDecoder, value: Any) -> Any:
        self.path.append(segment)
        cleaned = shape.normalize(value, self)
        self.path.pop()
        return cleaned

    def type_mismatch_error(
        self, value: Any, go_type: str, *, literal: bool = False, is_apart: bool = False
    ) -> BadValueError:
        """Returns the error for a JSON value of the wrong type. If `literal` is true and the value is a
        number, the message includes the number.
        """
        kind = shown = json_type_name(value)
        if literal and kind == "number":
            shown = f"number {_format_json_number(to_int64_or_float(value)) if self.converts else number_literal(value)}"
        if not self._fields:
            return BadValueError(f"json: cannot unmarshal {shown} into Go value of type {go_type}")
        held = "float64" if isinstance(value, Number) else _GO_TYPES.get(kind, kind)
        mismatch = TypeMismatch(held, shown, go_type, tuple(self._fields), is_apart)
        names = ".".join(name for _, name in self._fields)
        return BadValueError(mismatch.message(f"{self._fields[-1][0].__name__}.{names}", go_type), mismatch)


def number_literal(value: int | Number) -> str:
    return bytes(value).decode() if isinstance(value, Number) else str(value)


def to_int64_or_float(value: int | Number) -> int | float:
    """Returns the number as upstream's unstructured objects store it: an int64 if it fits, otherwise a float64."""
    return value if type(value) is int and is_int64(value) else float(number_literal(value))


def _format_json_number(number: float) -> str:
    """Formats a number like Go's JSON encoder, which uses no exponent below 1e21."""
    return format(Decimal(repr(number)), "f") if abs(number) < 1e21 else repr(number)
