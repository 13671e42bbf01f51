r"""Generates the function that encodes one type of the field table as a protobuf message.

For a LocalObjectReference it is::

    def encode(tree):
        out = ""
        if "name" in tree and (value := tree["name"]) is not None:
            out += f"\x0a{V[len(value)]}{value}"
        return out

These functions work on Latin-1 text, in which each character is a byte. An f-string then writes a field in one step, where
bytes would need four. The strings of the tree must be in this form too.
"""

from base64 import b64decode
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from struct import pack
from typing import Any, Final

import msgspec

from kube.api.schema import Field, GoType, message_of
from kube.apimachinery.time import duration_nanoseconds
from kube.base.cache import memoize
from kube.base.wire.protowire import BYTES, FIXED64, VARINT, field_tag, varint

LATIN_1: Final = "latin-1"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_SECOND: Final = timedelta(seconds=1)
_CACHED_VARINTS: Final = 4096
_WIRE_TYPES: Final = {"bool": VARINT, "int": VARINT, "int32": VARINT, "int64": VARINT, "float64": FIXED64}

Encoder = Callable[[Any], str]
"""Returns the message of a JSON value, without its length."""


class _Varints(dict[int, str]):
    def __missing__(self, number: int) -> str:
        text = varint(number).decode(LATIN_1)
        if 0 <= number < _CACHED_VARINTS:
            self[number] = text
        return text


class _Encoders(dict[str, Encoder]):
    """By ``package.Name``. Types contain themselves, and an object has few of those that it may have, so each is
    generated at its first use.
    """

    def __missing__(self, key: str) -> Encoder:
        package, _, name = key.rpartition(".")
        scope: dict[str, Any] = {"V": _V, "E": self, "double": _double}
        exec(compile(_source(package, name), f"<protobuf {key}>", "exec"), scope)  # noqa: S102  # only the table goes in
        encoder: Encoder = scope["encode"]
        self[key] = encoder
        return encoder


def _source(package: str, name: str) -> str:
    fields = sorted(message_of(package, name), key=lambda field: field.proto)
    lines = ['out = ""', *(line for field in fields if field.proto for line in _field(field)), "return out"]
    return "def encode(tree):\n" + "".join(f"    {line}\n" for line in lines)


def _field(field: Field) -> Iterator[str]:
    kind = field.type
    if not field.json:  # the struct's fields are those of the outer JSON object, but a message of their own
        yield f'if value := E["{kind.package}.{kind.name}"](tree):'
        yield f"    {_append_sized('out', field.proto, 'value')}"
        return
    wrappers = [wrapper for wrapper in kind.wrappers if wrapper != "*"]
    if kind.name == "byte":  # []byte is one value
        wrappers.pop()
    if field.is_message and wrappers == ["[]"]:
        lines = _list_as_message("out", field.proto, kind)
    elif wrappers == ["[]"]:
        lines = _each("out", field.proto, kind)
    elif wrappers:
        entry = _list_as_message if wrappers[1:] else _value
        body = ['entry = ""', _append_sized("entry", 1, "key"), *entry("entry", 2, kind)]
        body.append(_append_sized("out", field.proto, "entry"))
        lines = ["for key, value in sorted(value.items()):", *_indented(body)]
    else:
        lines = _value("out", field.proto, kind)
    yield f'if "{field.json}" in tree and (value := tree["{field.json}"]) is not None:'
    yield from _indented(lines)


def _indented(lines: list[str]) -> list[str]:
    return [f"    {line}" for line in lines]


def _each(target: str, number: int, kind: GoType) -> list[str]:
    return ["for value in value:", *_indented(_value(target, number, kind))]


def _list_as_message(target: str, number: int, kind: GoType) -> list[str]:
    """A list within a map, and one with a named type, is a message whose field 1 is repeated."""
    return ['items = ""', *_each("items", 1, kind), _append_sized(target, number, "items")]


def _value(target: str, number: int, kind: GoType) -> list[str]:
    """The statements that append the variable ``value`` to ``target``."""
    wire_type = BYTES if kind.is_struct else _WIRE_TYPES.get(kind.name, BYTES)
    if wire_type != BYTES:
        content = "V[value]" if wire_type == VARINT else "double(value)"
        return [f'{target} += f"{_tag(number, wire_type)}{{{content}}}"']
    conversion = [] if kind.name == "string" else [f'value = E["{kind.package}.{kind.name}"](value)']
    return [*conversion, _append_sized(target, number, "value")]


def _append_sized(target: str, number: int, variable: str) -> str:
    return f'{target} += f"{_tag(number, BYTES)}{{V[len({variable})]}}{{{variable}}}"'


def _tag(number: int, wire_type: int) -> str:
    """A tag as the text of an f-string, in which even an escaped brace would count as one."""
    return "".join(
        2 * chr(byte) if byte in b"{}" else f"\\x{byte:02x}" for byte in field_tag(number, wire_type)
    )


# ---- types whose JSON differs from their message


def _sized(number: int, text: str) -> str:
    return f"{_V[number << 3 | BYTES]}{_V[len(text)]}{text}"


def _double(value: float) -> str:
    return pack("<d", value).decode(LATIN_1)


@memoize(1024)
def _time(text: str) -> str:
    moment = datetime.fromisoformat(text)
    return f"\x08{_V[(moment - _EPOCH) // _SECOND]}\x10{_V[moment.microsecond * 1000]}"


def _int_or_string(value: int | str) -> str:
    return (
        f"\x08\x00\x10{_V[value]}\x1a\x00"
        if isinstance(value, int)
        else f"\x08\x01\x10\x00{_sized(3, value)}"
    )


def _schema(number: int, value: Any) -> str:
    return _sized(number, ENCODERS["apiextensions/v1.JSONSchemaProps"](value))


def _schema_or_array(value: Any) -> str:
    return "".join(_schema(2, item) for item in value) if isinstance(value, list) else _schema(1, value)


def _schema_or_bool(value: Any) -> str:
    return f"\x08{_V[value]}" if isinstance(value, bool) else f"\x08\x01{_schema(2, value)}"


def _schema_or_strings(value: Any) -> str:
    return "".join(_sized(2, item) for item in value) if isinstance(value, list) else _schema(1, value)


_V: Final = _Varints()
ENCODERS: Final = _Encoders(
    {
        ".byte": lambda value: b64decode(value).decode(LATIN_1),
        ".Quantity": lambda value: _sized(1, value),
        ".Time": _time,
        ".MicroTime": _time,
        ".Duration": lambda value: f"\x08{_V[duration_nanoseconds(value)]}",
        ".IntOrString": _int_or_string,
        ".Raw": lambda value: _sized(1, msgspec.json.encode(value).decode()),
        "apiextensions/v1.JSONSchemaPropsOrArray": _schema_or_array,
        "apiextensions/v1.JSONSchemaPropsOrBool": _schema_or_bool,
        "apiextensions/v1.JSONSchemaPropsOrStringArray": _schema_or_strings,
    }
)
