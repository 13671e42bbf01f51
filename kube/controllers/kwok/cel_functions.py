"""KWOK's CEL extensions, which add functions and arithmetic on resource quantities.

Modelled on pkg/utils/cel in kubernetes-sigs/kwok. Quantities are represented as floats, in CPU cores or
bytes.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.apimachinery.quantity import NANO, QuantityError, parse_quantity
from kube.apimachinery.time import to_seconds
from kube.base.chance import SeededRandom
from kube.cel import arithmetic, standard
from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.types import DOUBLE, DYN, INT, STRING, TIMESTAMP, UINT, Type
from kube.cel.values import MapWithDefaultValue, Timestamp

_OPERATORS: Final[Mapping[str, Callable[[float, float], float]]] = frozendict(
    {
        "_*_": lambda left, right: left * right,
        "_/_": arithmetic.divide_double,
    }
)
"""The CEL operators that also accept a resource quantity and an integer as operands."""


def build_cel_functions(now: Callable[[], float], rng: SeededRandom) -> tuple[Overload, ...]:
    """Returns KWOK's CEL functions. Each function that takes an argument can also be called as a method on it."""

    def age_in_seconds(obj: Any) -> float:
        return now() - to_seconds(obj["metadata"]["creationTimestamp"])

    rows: tuple[tuple[str, tuple[Type, ...], Type, Callable[..., Any]], ...] = (
        ("Now", (), TIMESTAMP, lambda: Timestamp(int(now() * NANO))),
        ("Rand", (), DOUBLE, rng.random),
        ("UnixSecond", (TIMESTAMP,), DOUBLE, lambda time: time.nanoseconds / NANO),
        ("SinceSecond", (DYN,), DOUBLE, age_in_seconds),
        ("Quantity", (STRING,), DOUBLE, _quantity_to_float),
        ("Quantity", (DOUBLE,), DOUBLE, float),
    )
    found = [each for each in standard.FUNCTIONS if each.name in _OPERATORS]
    for sign, apply in _OPERATORS.items():
        found += [Overload(sign, f"{sign}{kind.name}", (DOUBLE, kind), DOUBLE, apply) for kind in (INT, UINT)]
    for name, arguments, result, implementation in rows:
        call_styles = (False, True) if arguments else (False,)
        for is_member in call_styles:
            form = f"{name}_{'member' if is_member else 'call'}_{'_'.join(each.name for each in arguments)}"
            found.append(Overload(name, form, arguments, result, implementation, member=is_member))
    return tuple(found)


def _quantity_to_float(text: str) -> float:
    """Parses a resource quantity. Raises EvaluationError if it is invalid."""
    try:
        return parse_quantity(text) / NANO
    except QuantityError as error:
        raise EvaluationError(str(error)) from None


def convert_quantities(tree: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a pod, node or container with its resource quantities converted to floats. Missing resources
    default to 0.
    """
    found = dict(tree)
    if "resources" in found:
        found["resources"] = _convert_resource_lists(found["resources"], "requests", "limits")
    if "spec" in found:
        spec = found["spec"] = dict(found["spec"])
        for field in ("containers", "initContainers"):
            if field in spec:
                spec[field] = [convert_quantities({"resources": {}, **each}) for each in spec[field]]
    if "capacity" in found.get("status", ()):
        found["status"] = _convert_resource_lists(found["status"], "capacity", "allocatable")
    return found


def _convert_resource_lists(lists: Mapping[str, Any], *fields: str) -> dict[str, Any]:
    def quantities_to_floats(given: Mapping[str, Any]) -> MapWithDefaultValue:
        return MapWithDefaultValue(
            {name: parse_quantity(str(amount)) / NANO for name, amount in given.items()}, 0.0
        )

    return {**lists, **{field: quantities_to_floats(lists.get(field) or {}) for field in fields}}
