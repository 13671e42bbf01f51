"""The functions that convert between types, such as `int('5')`."""

from collections.abc import Callable
from typing import Any, Final

from kube.cel import arithmetic, times
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    STRING,
    TIMESTAMP,
    UINT,
    Type,
    type_of,
    type_parameter,
)
from kube.cel.values import Uint, cel_size
from kube.cel.values import type_of as type_of_value

_A: Final = type_parameter("A")


def _string_copy_cost(subject: str | bytes, _: Any) -> int:
    return -(-cel_size(subject) // 10)


def _identity(value: Any) -> Any:
    return value


def _decode_utf8(value: bytes) -> str:
    try:
        return value.decode()
    except UnicodeDecodeError:
        raise EvaluationError("invalid UTF-8 in bytes, cannot convert to string") from None


def _reject_int_to_duration(_: int) -> Any:
    raise arithmetic.conversion_error("int", DURATION.name)


def _build_conversion_overloads() -> list[Overload]:
    signed = (-(1 << 63), (1 << 63) - 1)
    unsigned = (0, (1 << 64) - 1)

    def parse_uint(text: str) -> Uint | None:
        value = arithmetic.parse_int(text, *unsigned)
        return None if value is None else Uint(value)

    names = {
        BOOL: "bool",
        BYTES: "bytes",
        DOUBLE: "double",
        DURATION: "duration",
        INT: "int64",
        STRING: "string",
        TIMESTAMP: "timestamp",
        UINT: "uint64",
    }
    truth = dict.fromkeys(("1", "t", "T", "TRUE", "true", "True"), True)
    truth |= dict.fromkeys(("0", "f", "F", "FALSE", "false", "False"), False)
    overloads: list[tuple[str, Type, Type, Callable[[Any], Any]]] = [
        ("bool", STRING, BOOL, arithmetic.build_from_string_converter(truth.get, "bool")),
        ("bytes", STRING, BYTES, str.encode),
        ("double", INT, DOUBLE, float),
        ("double", STRING, DOUBLE, arithmetic.build_from_string_converter(arithmetic.parse_double, "double")),
        ("double", UINT, DOUBLE, float),
        ("duration", INT, DURATION, _reject_int_to_duration),
        (
            "duration",
            STRING,
            DURATION,
            arithmetic.build_from_string_converter(times.parse_duration, DURATION.name),
        ),
        ("int", DOUBLE, INT, arithmetic.double_to_int),
        ("int", DURATION, INT, int),
        (
            "int",
            STRING,
            INT,
            arithmetic.build_from_string_converter(lambda text: arithmetic.parse_int(text, *signed), "int"),
        ),
        ("int", TIMESTAMP, INT, lambda moment: moment.nanoseconds // 10**9),
        ("int", UINT, INT, lambda value: arithmetic.check_int64(int(value))),
        ("string", BOOL, STRING, lambda value: "true" if value else "false"),
        ("string", BYTES, STRING, _decode_utf8),
        ("string", DOUBLE, STRING, arithmetic.format_double),
        ("string", DURATION, STRING, lambda span: f"{arithmetic.format_fixed(span / 1e9)}s"),
        ("string", INT, STRING, str),
        ("string", TIMESTAMP, STRING, times.format_timestamp),
        ("string", UINT, STRING, lambda value: str(int(value))),
        ("timestamp", INT, TIMESTAMP, lambda seconds: times.make_range_checked_timestamp(seconds * 10**9)),
        (
            "timestamp",
            STRING,
            TIMESTAMP,
            arithmetic.build_from_string_converter(times.parse_timestamp, TIMESTAMP.name),
        ),
        ("uint", DOUBLE, UINT, arithmetic.double_to_uint),
        ("uint", INT, UINT, arithmetic.check_uint64),
        ("uint", STRING, UINT, arithmetic.build_from_string_converter(parse_uint, "uint")),
    ]
    overloads += [(str(kind).removesuffix("64"), kind, kind, _identity) for kind in names]
    return [
        Overload(
            name,
            f"{names[source]}_to_{names[target]}",
            (source,),
            target,
            call,
            cost=_string_copy_cost if {source, target} == {STRING, BYTES} else 1,
        )
        for name, source, target, call in sorted(
            overloads, key=lambda row: (row[0], names[row[1]] != names[row[2]])
        )
    ]


FUNCTIONS: Final = (
    Overload("type", "type", (_A,), type_of(_A), type_of_value),
    Overload("dyn", "to_dyn", (_A,), DYN, _identity),
    *_build_conversion_overloads(),
)
