"""64-bit arithmetic. Overflow is an error in CEL, whereas Python integers are unbounded."""

import math
from collections.abc import Callable
from decimal import Decimal
from typing import Any, Final

from kube.apimachinery.gofmt import format_number
from kube.cel.errors import EvaluationError
from kube.cel.values import Uint

_MIN_INT64: Final = -(1 << 63)
_MAX_INT64: Final = (1 << 63) - 1
_MAX_UINT64: Final = (1 << 64) - 1


def check_int64(value: int) -> int:
    if _MIN_INT64 <= value <= _MAX_INT64:
        return value
    raise EvaluationError("integer overflow")


def check_uint64(value: int) -> Uint:
    if 0 <= value <= _MAX_UINT64:
        return Uint(value)
    raise EvaluationError("unsigned integer overflow")


def add(left: int, right: int) -> int:
    return check_int64(left + right)


def subtract_int(left: int, right: int) -> int:
    return check_int64(left - right)


def multiply(left: int, right: int) -> int:
    return check_int64(left * right)


def divide(left: int, right: int) -> int:
    """Divide and round towards zero, as Go does."""
    if right == 0:
        raise EvaluationError("division by zero")
    value = abs(left) // abs(right)
    return check_int64(value if (left < 0) == (right < 0) else -value)


def modulo(left: int, right: int) -> int:
    """Returns the remainder, which has the sign of the dividend."""
    if right == 0:
        raise EvaluationError("modulus by zero")
    if left == _MIN_INT64 and right == -1:
        raise EvaluationError("integer overflow")
    value = abs(left) % abs(right)
    return -value if left < 0 else value


def wrap_unsigned_operation(operation: Callable[[int, int], int]) -> Callable[[Uint, Uint], Uint]:
    """Wraps an integer operation so that it returns a range-checked ``Uint``."""

    def apply_with_overflow_check(left: Uint, right: Uint) -> Uint:
        return check_uint64(operation(int(left), int(right)))

    return apply_with_overflow_check


def divide_unsigned(left: int, right: int) -> int:
    if right == 0:
        raise EvaluationError("division by zero")
    return left // right


def modulo_unsigned(left: int, right: int) -> int:
    if right == 0:
        raise EvaluationError("modulus by zero")
    return left % right


def divide_double(left: float, right: float) -> float:
    if right != 0:
        return left / right
    if left == 0 or math.isnan(left):
        return math.nan
    return math.copysign(math.inf, left) * math.copysign(1, right)


def double_to_int(value: float) -> int:
    if math.isfinite(value) and _MIN_INT64 < value < _MAX_INT64:
        return int(value)
    raise EvaluationError("integer overflow")


def double_to_uint(value: float) -> Uint:
    if math.isfinite(value) and 0 <= value < 1 << 64:
        return Uint(value)
    raise EvaluationError("unsigned integer overflow")


def format_double(value: float) -> str:
    """Returns the shortest representation of the number, like Go's `%g`."""
    if math.isfinite(value):
        return format_number(value)
    return "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"


def format_fixed(value: float) -> str:
    """Returns the shortest representation of the number that has no exponent."""
    text = format(Decimal(repr(value)), "f")
    return text.removesuffix(".0")


def parse_double(text: str) -> float | None:
    """Parses a float like Go's `strconv.ParseFloat`. Returns None if the string is invalid."""
    if not text.isascii() or text != text.strip():
        return None
    try:
        value = float.fromhex(text) if "x" in text.lower() else float(text)
    except ValueError, OverflowError:
        return None
    return None if math.isinf(value) and "inf" not in text.lower() else value


def parse_int(text: str, least: int, most: int) -> int | None:
    """Parses a decimal integer. Returns None if the string is invalid or out of range."""
    digits = text[1:] if text[:1] in ("+", "-") and least < 0 else text
    if not digits.isdecimal() or not digits.isascii() or len(digits.lstrip("0")) > 20:
        return None
    value = int(text)
    return value if least <= value <= most else None


def conversion_error(source: str, target: str) -> EvaluationError:
    return EvaluationError(f"type conversion error from '{source}' to '{target}'")


def build_from_string_converter(parse: Callable[[str], Any], target: str) -> Callable[[str], Any]:
    """Builds a string conversion function that raises EvaluationError if ``parse`` returns None."""

    def convert_string(text: str) -> Any:
        value = parse(text)
        if value is None:
            raise conversion_error("string", target)
        return value

    return convert_string
