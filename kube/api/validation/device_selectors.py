"""Compiles the CEL expressions of device selectors and derived attributes, and checks their estimated cost.

Source of the semantics: k8s.io/dynamic-resource-allocation/cel (compile.go); KEP-4381.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any, Final

from kube.api.types.resource_v1 import DeviceSelector
from kube.api.validation_base.field import Field
from kube.cel.costs import estimate_expression_cost
from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError
from kube.cel.library.quantity import QUANTITY
from kube.cel.library.semver import SEMVER
from kube.cel.types import BOOL, DYN, INT, STRING, CelField, Kind, Type, list_of

MAX_SELECTORS: Final = 32
_MAX_EXPRESSION_BYTES: Final = 10 * 1024
MAX_COST: Final = 1_000_000
_MAX_ENTRIES: Final = 32
_SCALARS: Final[tuple[Type, ...]] = (BOOL, INT, STRING, DYN, SEMVER)


class _WildcardCelFieldMapping(dict[str, CelField]):
    """Returns the same CEL type for every key. The cost estimator can then look up any key of a CEL map."""

    def __init__(self, value: Type) -> None:
        super().__init__()
        self._value = value

    def get(self, name: str, _: Any = None) -> Any:
        return CelField(self._value, name)


def _bounded_cel_string_type(length: int) -> Type:
    return Type(Kind.STRING, "string", max_elements=length)


def _cel_map_type_keyed_by_domain(value: Type, fields: Mapping[str, CelField] | None = None) -> Type:
    """Returns the CEL type of a nested map: domain -> name -> value."""
    names = Type(
        Kind.MAP, "map", (_bounded_cel_string_type(32), value), fields=fields, max_elements=_MAX_ENTRIES
    )
    return Type(Kind.MAP, "map", (_bounded_cel_string_type(63), names), max_elements=_MAX_ENTRIES)


_ATTRIBUTE: Final = Type(Kind.DYN, "dyn", max_elements=64)
_DEVICE: Final = Type(
    Kind.OBJECT,
    "kubernetes.DRADevice",
    fields={
        "driver": CelField(_bounded_cel_string_type(63), "driver"),
        "allowMultipleAllocations": CelField(
            Type(Kind.BOOL, "bool", max_elements=1), "allowMultipleAllocations"
        ),
        "attributes": CelField(
            _cel_map_type_keyed_by_domain(_ATTRIBUTE, _WildcardCelFieldMapping(_ATTRIBUTE)), "attributes"
        ),
        "capacity": CelField(_cel_map_type_keyed_by_domain(QUANTITY), "capacity"),
    },
)


@cache
def device_selector_cel_environment() -> CelEnvironment:
    return CelEnvironment({"device": _DEVICE}, {_DEVICE.name: _DEVICE}, binds=True)


def validate_selector(selector: DeviceSelector, field: Field) -> None:
    if selector.cel is None:
        field.child("cel").required()
        return
    expected = "bool or the unknown type"
    _validate_expression(selector.cel.expression, (BOOL, DYN), expected, field.child("cel", "expression"))


def validate_derived_attribute_cel(source: str, field: Field) -> int:
    """Validates the expression of a derived attribute, and returns its estimated cost."""
    allowed, expected = _SCALARS, "a primitive scalar (string, integer, boolean, semver)"
    if "DRAListTypeAttributes" in field.features:
        allowed, expected = (*allowed, *map(list_of, allowed)), f"{expected} or a list of these scalars"
    return _validate_expression(source, allowed, expected, field)


def _validate_expression(source: str, allowed: tuple[Type, ...], expected: str, field: Field) -> int:
    """Returns the estimated cost, or 0 if the expression does not compile to one of the ``allowed`` types."""
    if len(source.encode()) > _MAX_EXPRESSION_BYTES:
        field.too_long(_MAX_EXPRESSION_BYTES)
        return 0
    try:
        program = device_selector_cel_environment().compile(source)
    except CompileError as error:
        field.report_invalid(source, f"compilation failed: {error}")
        return 0
    if program.result_type not in allowed:
        field.report_invalid(source, f"must evaluate to {expected}, not {program.result_type}")
        return 0
    cost = estimate_expression_cost(program.tree, _DEVICE).most
    if cost > MAX_COST:
        field.forbidden("too complex, exceeds cost limit")
    return cost
