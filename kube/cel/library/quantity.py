"""Quantities: `quantity('1.5Gi').isGreaterThan(quantity('500Mi'))`.

The behavior follows k8s.io/apiserver/pkg/cel/library/quantity.go.
"""

from dataclasses import dataclass
from typing import ClassVar, Final

from kube.apimachinery.quantity import NANO, QuantityError, as_scaled_int64, parse_quantity
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.library import costs
from kube.cel.types import BOOL, DOUBLE, INT, STRING, Type, opaque_type

QUANTITY: Final = opaque_type("kubernetes.Quantity")
_INT64: Final = range(-(1 << 63), 1 << 63)


@dataclass(frozen=True, slots=True, eq=False)
class QuantityValue:
    """A quantity stored as `number * 10**scale`, as in Go. `1.0` has number 10 and scale -1, and the negative
    scale means that it does not count as an integer.
    """

    cel_type: ClassVar[Type] = QUANTITY
    number: int
    scale: int
    small: bool
    """Whether the number fits into 64 bits."""

    @property
    def nano(self) -> int:
        return self.number * _power_of_ten(self.scale + 9)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, QuantityValue) and self.nano == other.nano

    def __hash__(self) -> int:
        return hash(self.nano)


def _power_of_ten(exponent: int) -> int:
    return int(10**exponent)


def parse_quantity_value(text: str) -> QuantityValue:
    try:
        nano = parse_quantity(text)
    except QuantityError as error:
        raise EvaluationError(str(error)) from None
    small = as_scaled_int64(text)
    return QuantityValue(*small, small=True) if small else QuantityValue(nano, -9, small=False)


def _is_quantity(text: str) -> bool:
    try:
        parse_quantity(text)
    except QuantityError:
        return False
    return True


def _add(left: QuantityValue, right: QuantityValue) -> QuantityValue:
    if not right.number:
        return left
    if not left.number:
        return right
    scale = min(left.scale, right.scale)
    number = left.number * _power_of_ten(left.scale - scale) + right.number * _power_of_ten(
        right.scale - scale
    )
    return QuantityValue(number, scale, small=left.small and right.small and number in _INT64)


def _subtract_quantities(left: QuantityValue, right: QuantityValue) -> QuantityValue:
    return _add(left, QuantityValue(-right.number, right.scale, right.small))


def _quantity_from_int(number: int) -> QuantityValue:
    return QuantityValue(number, 0, small=True)


def _is_integer(quantity: QuantityValue) -> bool:
    return quantity.small and quantity.scale >= 0 and quantity.nano // NANO in _INT64


def _as_integer(quantity: QuantityValue) -> int:
    if not _is_integer(quantity):
        raise EvaluationError("cannot convert value to integer")
    return quantity.nano // NANO


def _as_float(quantity: QuantityValue) -> float:
    try:
        return float(quantity.number) * float(f"1e{quantity.scale}")
    except OverflowError:
        return float("inf") if quantity.number > 0 else float("-inf")


def _compare_quantities(left: QuantityValue, right: QuantityValue) -> int:
    return (left.nano > right.nano) - (left.nano < right.nano)


def _sign(quantity: QuantityValue) -> int:
    return (quantity.number > 0) - (quantity.number < 0)


_TWO_QUANTITIES: Final = (QUANTITY, QUANTITY)
_QUANTITY_AND_INT: Final = (QUANTITY, INT)

FUNCTIONS: Final = (
    Overload(
        "quantity", "string_to_quantity", (STRING,), QUANTITY, parse_quantity_value, **costs.STRING_SCAN_COST
    ),
    Overload("isQuantity", "is_quantity_string", (STRING,), BOOL, _is_quantity, **costs.STRING_SCAN_COST),
    Overload("sign", "quantity_sign", (QUANTITY,), INT, _sign),
    Overload(
        "isGreaterThan",
        "quantity_is_greater_than",
        _TWO_QUANTITIES,
        BOOL,
        lambda a, b: a.nano > b.nano,
        member=True,
    ),
    Overload(
        "isLessThan",
        "quantity_is_less_than",
        _TWO_QUANTITIES,
        BOOL,
        lambda a, b: a.nano < b.nano,
        member=True,
    ),
    Overload("compareTo", "quantity_compare_to", _TWO_QUANTITIES, INT, _compare_quantities, member=True),
    Overload("asApproximateFloat", "quantity_get_float", (QUANTITY,), DOUBLE, _as_float, member=True),
    Overload("asInteger", "quantity_get_int", (QUANTITY,), INT, _as_integer, member=True),
    Overload("isInteger", "quantity_is_integer", (QUANTITY,), BOOL, _is_integer, member=True),
    Overload("add", "quantity_add", _TWO_QUANTITIES, QUANTITY, _add, member=True),
    Overload(
        "add",
        "quantity_add_int",
        _QUANTITY_AND_INT,
        QUANTITY,
        lambda a, b: _add(a, _quantity_from_int(b)),
        member=True,
    ),
    Overload("sub", "quantity_sub", _TWO_QUANTITIES, QUANTITY, _subtract_quantities, member=True),
    Overload(
        "sub",
        "quantity_sub_int",
        _QUANTITY_AND_INT,
        QUANTITY,
        lambda a, b: _subtract_quantities(a, _quantity_from_int(b)),
        member=True,
    ),
)
