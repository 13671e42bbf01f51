"""Field validation errors, each with a path, an error type and upstream's message.

Source: k8s.io/apimachinery/pkg/util/validation/field.
"""

from collections.abc import Iterable
from enum import Enum
from typing import Any, Final

import msgspec

from kube.apimachinery.gofmt import escape_json_like_go, quote
from kube.apimachinery.time import ZERO_TIME


class Path(msgspec.Struct, frozen=True):
    """The path of a field: `Path("spec").child("containers").index(0).child("image")`.

    A path stores only its last step and a link to its parent, which makes it cheap to create. ``Path("")`` is
    the root of the object, and is printed as `[]`.
    """

    name: str | int | tuple[str]
    parent: Path | None = None

    def child(self, name: str, *more: str) -> Path:
        path = Path(name, self)
        for segment in more:
            path = Path(segment, path)
        return path

    def index(self, index: int) -> Path:
        """Returns the path of a list item, such as `[0]`."""
        return Path(index, self)

    def key(self, key: str) -> Path:
        """Returns the path of a map entry, such as `[app]`."""
        return Path((key,), self)

    def __str__(self) -> str:
        segments: list[str] = []
        path: Path | None = self
        while path is not None:
            name, parent = path.name, path.parent
            if type(name) is str:
                segments.append(name if parent is None or parent.name == "" else f".{name}")
            else:
                segments.append(f"[{name[0] if isinstance(name, tuple) else name}]")
            path = parent
        return "".join(reversed(segments)) or "[]"


class FieldErrorType(Enum):
    """The machine-readable reason of a status cause."""

    NOT_FOUND = "FieldValueNotFound"
    REQUIRED = "FieldValueRequired"
    DUPLICATE = "FieldValueDuplicate"
    INVALID = "FieldValueInvalid"
    NOT_SUPPORTED = "FieldValueNotSupported"
    FORBIDDEN = "FieldValueForbidden"
    TOO_LONG = "FieldValueTooLong"
    TOO_MANY = "FieldValueTooMany"
    INTERNAL = "InternalError"
    TYPE_INVALID = "FieldValueTypeInvalid"


_ERROR_TYPE_DESCRIPTIONS: Final = frozendict(
    {
        FieldErrorType.NOT_FOUND: "Not found",
        FieldErrorType.REQUIRED: "Required value",
        FieldErrorType.DUPLICATE: "Duplicate value",
        FieldErrorType.INVALID: "Invalid value",
        FieldErrorType.NOT_SUPPORTED: "Unsupported value",
        FieldErrorType.FORBIDDEN: "Forbidden",
        FieldErrorType.TOO_LONG: "Too long",
        FieldErrorType.TOO_MANY: "Too many",
        FieldErrorType.INTERNAL: "Internal error",
        FieldErrorType.TYPE_INVALID: "Invalid value",
    }
)
_ERROR_TYPES_WITHOUT_VALUE: Final = frozenset(
    {
        FieldErrorType.REQUIRED,
        FieldErrorType.FORBIDDEN,
        FieldErrorType.TOO_LONG,
        FieldErrorType.INTERNAL,
    }
)


class _OmittedValueMarker(Enum):
    VALUE = "<value omitted>"


OMITTED: Final = _OmittedValueMarker.VALUE
"""A sentinel for a value that is omitted from the error message."""


class GoNamedString(str):
    """A string whose Go type is a named type, such as ``v1.Protocol``. Error messages format it as JSON
    instead of with `%q`.
    """

    __slots__ = ()


MAX_PRINTED_VALUE_LENGTH: Final = 10_000
"""The maximum length of a value in an error message. Longer values are truncated, or the messages could be
many times as large as the request.
"""

_TRUNCATED_LENGTH: Final = 1_000


class FieldError(msgspec.Struct, frozen=True):
    """A validation error for a single field. `str()` returns `field: body`."""

    type: FieldErrorType
    field: str
    bad_value: Any = ""
    detail: str = ""

    @property
    def body(self) -> str:
        """The message without the field: `Invalid value: "x": must be ...`."""
        text = _ERROR_TYPE_DESCRIPTIONS[self.type]
        if self.type not in _ERROR_TYPES_WITHOUT_VALUE and self.bad_value is not OMITTED:
            text = f"{text}: {_format_value(self.bad_value)}"
        return f"{text}: {self.detail}" if self.detail else text

    def __str__(self) -> str:
        return f"{self.field}: {self.body}"


def _format_value(value: object) -> str:
    if value is None or value is ZERO_TIME or value == ():  # Upstream prints an empty list as nil.
        return "null"
    if isinstance(value, GoNamedString):
        value = str(value)
    elif isinstance(value, str):
        return quote(_truncate(value))
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e21:
        return str(int(value))
    return escape_json_like_go(
        _truncate(msgspec.json.encode(value, enc_hook=_json_encode_hook, order="deterministic").decode())
    )


def _json_encode_hook(value: Any) -> Any:
    """The JSON encoding hook for the zero time and for read-only maps."""
    return None if value is ZERO_TIME else dict(value)


def _truncate(text: str) -> str:
    return (
        text
        if len(text) <= MAX_PRINTED_VALUE_LENGTH
        else f"{text[:_TRUNCATED_LENGTH]}... ({len(text)} characters)"
    )


def required(path: Path, detail: str = "") -> FieldError:
    return FieldError(FieldErrorType.REQUIRED, str(path), "", detail)


def invalid(path: Path, value: object, detail: str) -> FieldError:
    return FieldError(FieldErrorType.INVALID, str(path), value, detail)


def not_supported(path: Path, value: object, supported: Iterable[str]) -> FieldError:
    """Returns the error for an unsupported value. The message lists `supported` in the given order."""
    values = ", ".join(map(quote, supported))
    return FieldError(
        FieldErrorType.NOT_SUPPORTED, str(path), value, f"supported values: {values}" if values else ""
    )


def duplicate(path: Path, value: object, detail: str = "") -> FieldError:
    return FieldError(FieldErrorType.DUPLICATE, str(path), value, detail)


def not_found(path: Path, value: object, detail: str = "") -> FieldError:
    return FieldError(FieldErrorType.NOT_FOUND, str(path), value, detail)


def forbidden(path: Path, detail: str) -> FieldError:
    return FieldError(FieldErrorType.FORBIDDEN, str(path), "", detail)


def internal_error(path: Path, error: Exception) -> FieldError:
    return FieldError(FieldErrorType.INTERNAL, str(path), OMITTED, str(error))


def _pluralize(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def too_long(path: Path, max_bytes: int) -> FieldError:
    """Returns the error for a value longer than `max_bytes`. A negative limit is omitted from the message."""
    detail = (
        f"may not be more than {_pluralize(max_bytes, 'byte')}" if max_bytes >= 0 else "value is too long"
    )
    return FieldError(FieldErrorType.TOO_LONG, str(path), OMITTED, detail)


def too_many(path: Path, actual: int, most: int) -> FieldError:
    """Returns the error for a list with too many items. Negative counts are omitted from the message."""
    detail = f"must have at most {_pluralize(most, 'item')}" if most >= 0 else "has too many items"
    return FieldError(FieldErrorType.TOO_MANY, str(path), actual if actual >= 0 else OMITTED, detail)


def aggregate_error_messages(messages: Iterable[object]) -> str:
    """Joins the messages as `[a, b]`, without duplicates."""
    distinct = list(dict.fromkeys(map(str, messages)))
    return f"[{', '.join(distinct)}]" if len(distinct) > 1 else "".join(distinct)
