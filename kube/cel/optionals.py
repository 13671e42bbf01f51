"""Functions on optional values. The planner implements `or`, `orValue` and the `?` operators itself."""

from typing import Any, Final

from kube.cel.errors import EvaluationError
from kube.cel.functions import Overload
from kube.cel.standard import placeholder_implementation
from kube.cel.types import BOOL, DYN, INT, STRING, list_of, map_of, optional_of, type_parameter
from kube.cel.values import NONE, Optional

_K: Final = type_parameter("K")
_V: Final = type_parameter("V")
_OPTIONAL: Final = optional_of(_V)
_LIST: Final = list_of(_V)
_MAP: Final = map_of(_K, _V)


def _get_optional_value(subject: Optional) -> Any:
    if subject is NONE:
        raise EvaluationError("optional.none() dereference")
    return subject.value


def _optional_of_non_zero(value: Any) -> Optional:
    """Zero, empty and null values become `optional.none()`."""
    return Optional(value) if value else NONE


def _unwrap_optionals(values: list[Any]) -> list[Any]:
    for value in values:
        if type(value) is not Optional:
            raise EvaluationError(f"value {value} is not optional")
    return [value.value for value in values if value is not NONE]


FUNCTIONS: Final = (
    Overload("optional.of", "optional_of", (_V,), _OPTIONAL, Optional),
    Overload("optional.ofNonZeroValue", "optional_ofNonZeroValue", (_V,), _OPTIONAL, _optional_of_non_zero),
    Overload("optional.none", "optional_none", (), _OPTIONAL, lambda: NONE),
    Overload("value", "optional_value", (_OPTIONAL,), _V, _get_optional_value, member=True),
    Overload(
        "hasValue", "optional_hasValue", (_OPTIONAL,), BOOL, lambda value: value is not NONE, member=True
    ),
    Overload(
        "or",
        "optional_or_optional",
        (_OPTIONAL, _OPTIONAL),
        _OPTIONAL,
        placeholder_implementation,
        member=True,
    ),
    Overload(
        "orValue", "optional_orValue_value", (_OPTIONAL, _V), _V, placeholder_implementation, member=True
    ),
    Overload("_?._", "select_optional_field", (DYN, STRING), _OPTIONAL, placeholder_implementation),
    Overload("_[?_]", "list_optindex_optional_int", (_LIST, INT), _OPTIONAL, placeholder_implementation),
    Overload(
        "_[?_]",
        "optional_list_optindex_optional_int",
        (optional_of(_LIST), INT),
        _OPTIONAL,
        placeholder_implementation,
    ),
    Overload("_[?_]", "map_optindex_optional_value", (_MAP, _K), _OPTIONAL, placeholder_implementation),
    Overload(
        "_[?_]",
        "optional_map_optindex_optional_value",
        (optional_of(_MAP), _K),
        _OPTIONAL,
        placeholder_implementation,
    ),
    Overload(
        "_[_]", "optional_list_index_int", (optional_of(_LIST), INT), _OPTIONAL, placeholder_implementation
    ),
    Overload(
        "_[_]", "optional_map_index_value", (optional_of(_MAP), _K), _OPTIONAL, placeholder_implementation
    ),
    Overload("last", "list_last", (_LIST,), _OPTIONAL, lambda v: Optional(v[-1]) if v else NONE, member=True),
    Overload(
        "first", "list_first", (_LIST,), _OPTIONAL, lambda v: Optional(v[0]) if v else NONE, member=True
    ),
    Overload("optional.unwrap", "optional_unwrap", (list_of(_OPTIONAL),), _LIST, _unwrap_optionals),
    Overload("unwrapOpt", "optional_unwrapOpt", (list_of(_OPTIONAL),), _LIST, _unwrap_optionals, member=True),
    Overload("cel.@mapInsert", "@mapInsert_map_map", (_MAP, _MAP), _MAP, placeholder_implementation),
    Overload("cel.@mapInsert", "@mapInsert_map_key_value", (_MAP, _K, _V), _MAP, placeholder_implementation),
)
