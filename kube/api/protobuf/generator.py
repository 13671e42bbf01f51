r"""Generates the function that encodes one API type as a protobuf message.

For a LocalObjectReference it is::

    def encode(obj):
        out = ""
        if value := obj.name:
            if not value.isascii(): value = utf_8(value)
            out += f"\x0a{V[len(value)]}{value}"
        return out

The generated functions build Latin-1 strings, in which each character is one byte. An f-string can then write
a field in one step, where bytes would need four.
"""

from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime, timedelta
from struct import pack
from typing import Any, Final

from kube.api.protobuf.messages import package_of
from kube.api.schema import Field, GoType, message_of
from kube.apimachinery.time import ZERO_TIME, duration_nanoseconds
from kube.base.cache import memoize, once_for_equals
from kube.base.wire.protowire import BYTES, FIXED64, VARINT, field_tag, varint

LATIN_1: Final = "latin-1"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_SECOND: Final = timedelta(seconds=1)
_CACHED_VARINTS: Final = 4096
_IN_EVERY_POD: Final = ("ProjectedVolumeSource", "Toleration")
"""The types whose encodings are cached, because admission gives nearly all pods identical values."""
_WIRE_TYPES: Final = {"bool": VARINT, "int": VARINT, "int32": VARINT, "int64": VARINT, "float64": FIXED64}

Encoder = Callable[[Any], str]
"""A function that encodes a value as a message, without a length prefix."""


class _Varints(dict[int, str]):
    def __missing__(self, number: int) -> str:
        text = varint(number).decode(LATIN_1)
        if 0 <= number < _CACHED_VARINTS:
            self[number] = text
        return text


class _Encoders(dict[type[Any], Encoder]):
    """Maps types to their encoders, generating each on first use, because types are recursive and most are
    never needed.
    """

    def __missing__(self, cls: type[Any]) -> Encoder:
        attributes = dict(zip(cls.__struct_encode_fields__, cls.__struct_fields__, strict=True))
        lines = [*_message("out", package_of(cls), cls.__name__, attributes), "return out"]
        source = "\n".join(("def encode(obj):", *_indented(lines)))
        scope: dict[str, Any] = {"V": _V, "E": self, "utf_8": _utf_8, "double": _double, **_SPECIAL}
        exec(compile(source, f"<protobuf {cls.__name__}>", "exec"), scope)  # noqa: S102  # generated from the field table only
        encoder: Encoder = scope["encode"]
        if cls.__name__ in _IN_EVERY_POD:
            encoder = once_for_equals(encoder)
        self[cls] = encoder
        return encoder


def _message(target: str, package: str, name: str, attributes: Mapping[str, str]) -> Iterator[str]:
    """Yields the source lines that encode the message into the variable ``target``. ``attributes`` maps JSON
    names to attributes.
    """
    yield f'{target} = ""'
    for field in sorted(message_of(package, name), key=lambda field: field.proto):
        if not field.proto:
            continue
        if field.json:
            is_optional = field.type.wrappers[:1] == ("*",) and field.type.name != "Raw"
            value = f"value := obj.{attributes[field.json]}"
            yield f"if ({value}) is not None:" if is_optional else f"if {value}:"
            yield from _indented(_field(target, field))
        else:  # an embedded struct is flattened in Python but nested in protobuf
            inner = f"{target}_"
            yield from _message(inner, field.type.package, field.type.name, attributes)
            yield f"if {inner}: {_append_sized(target, field.proto, inner)}"


def _field(target: str, field: Field) -> list[str]:
    kind = field.type
    wrappers = [wrapper for wrapper in kind.wrappers if wrapper != "*"]
    if kind.name == "byte":  # []byte is one value
        wrappers.pop()
    if field.is_message and wrappers == ["[]"]:
        return _list_as_message(target, field.proto, kind)
    if wrappers == ["[]"]:
        return _each(target, field.proto, kind)
    if not wrappers:
        return _value(target, field.proto, kind)
    entry = _list_as_message if wrappers[1:] else _value
    body = [
        "if not key.isascii(): key = utf_8(key)",
        f'entry = f"{_tag(1, BYTES)}{{V[len(key)]}}{{key}}"',
        *entry("entry", 2, kind),
        _append_sized(target, field.proto, "entry"),
    ]
    return ["for key, value in sorted(value.items()):", *_indented(body)]


def _indented(lines: list[str]) -> list[str]:
    return [f"    {line}" for line in lines]


def _each(target: str, number: int, kind: GoType) -> list[str]:
    return ["for value in value:", *_indented(_value(target, number, kind))]


def _list_as_message(target: str, number: int, kind: GoType) -> list[str]:
    """Returns the source lines that encode a list as a wrapper message with a repeated field 1. This applies
    to named list types and lists inside maps.
    """
    return ['items = ""', *_each("items", 1, kind), _append_sized(target, number, "items")]


def _value(target: str, number: int, kind: GoType) -> list[str]:
    """Returns the source lines that append the variable ``value`` to ``target``."""
    wire_type = BYTES if kind.is_struct else _WIRE_TYPES.get(kind.name, BYTES)
    if wire_type != BYTES:
        content = "V[value]" if wire_type == VARINT else "double(value)"
        return [f'{target} += f"{_tag(number, wire_type)}{{{content}}}"']
    if kind.name == "string":
        conversion = "if not value.isascii(): value = utf_8(value)"
    elif kind.name in _SPECIAL:
        conversion = f"value = {kind.name}(value)"
    else:
        conversion = "value = E[value.__class__](value)"
    return [conversion, _append_sized(target, number, "value")]


def _append_sized(target: str, number: int, variable: str) -> str:
    return f'{target} += f"{_tag(number, BYTES)}{{V[len({variable})]}}{{{variable}}}"'


def _tag(number: int, wire_type: int) -> str:
    """Returns a field tag as f-string source. Brace bytes are doubled, because even a hex-escaped brace would
    be interpreted.
    """
    return "".join(
        2 * chr(byte) if byte in b"{}" else f"\\x{byte:02x}" for byte in field_tag(number, wire_type)
    )


# ---- encoders for types with a custom protobuf form


def _utf_8(text: str) -> str:
    return text.encode().decode(LATIN_1)


def _sized(number: int, text: str) -> str:
    return f"{_V[number << 3 | BYTES]}{_V[len(text)]}{text}"


def _double(value: float) -> str:
    return pack("<d", value).decode(LATIN_1)


@memoize(1024)
def _time(text: str | None) -> str:
    if text is None or text == ZERO_TIME:
        return ""
    moment = datetime.fromisoformat(text)
    return f"\x08{_V[(moment - _EPOCH) // _SECOND]}\x10{_V[moment.microsecond * 1000]}"


def _int_or_string(value: int | str) -> str:
    return (
        f"\x08\x00\x10{_V[value]}\x1a\x00"
        if isinstance(value, int)
        else f"\x08\x01\x10\x00{_sized(3, _utf_8(value))}"
    )


def _schema(number: int, value: Any) -> str:
    return _sized(number, ENCODERS[value.__class__](value))


def _schema_or_array(value: Any) -> str:
    return "".join(_schema(2, item) for item in value) if isinstance(value, tuple) else _schema(1, value)


def _schema_or_bool(value: Any) -> str:
    return f"\x08{_V[value]}" if isinstance(value, bool) else f"\x08\x01{_schema(2, value)}"


def _schema_or_strings(value: Any) -> str:
    return (
        "".join(_sized(2, _utf_8(item)) for item in value) if isinstance(value, tuple) else _schema(1, value)
    )


_V: Final = _Varints()
_SPECIAL: Final[Mapping[str, Encoder]] = {
    "byte": lambda value: value.decode(LATIN_1),
    "Quantity": lambda value: f"\x0a{_V[len(value)]}{value}",
    "Time": _time,
    "MicroTime": _time,
    "Duration": lambda value: f"\x08{_V[duration_nanoseconds(value)]}",
    "IntOrString": _int_or_string,
    "Raw": lambda value: _sized(1, str(value, LATIN_1)),
    "JSONSchemaPropsOrArray": _schema_or_array,
    "JSONSchemaPropsOrBool": _schema_or_bool,
    "JSONSchemaPropsOrStringArray": _schema_or_strings,
}
ENCODERS: Final = _Encoders()
