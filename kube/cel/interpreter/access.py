"""Closures for field, key and index access on values whose type may be known only at run time."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kube.cel.errors import EvaluationError, NoSuchKeyError
from kube.cel.interpreter.steps import Frame, Run
from kube.cel.standard import map_contains_key
from kube.cel.values import NONE, MapWithDefaultValue, Optional, type_of

_ABSENT: Final = sentinel("_ABSENT")


def build_field_access(run: Run, key: str, *, is_object: bool = False) -> Run:
    """Builds a closure that reads a field. With ``is_object`` (an object declared by a schema), a null field
    counts as absent.
    """

    def select_field(frame: Frame) -> Any:
        try:
            value = run(frame)
        except EvaluationError:
            frame[0] += 1  # This field access was charged in advance but never happens, so refund its cost.
            raise
        found = value.get(key) if type(value) is dict else None
        if found is not None:
            return found
        if is_object and type(value) is dict:
            raise NoSuchKeyError(key)
        return _refund_cost_if_empty_optional(frame, get_item(value, key))

    return select_field


def build_presence_test(run: Run, key: str, *, is_object: bool = False) -> Run:
    def has_field(frame: Frame) -> bool:
        try:
            value = run(frame)
        except EvaluationError:
            frame[0] += 1
            raise
        if is_object and type(value) is dict:
            return value.get(key) is not None
        return key in value if type(value) is dict else has_key(value, key)

    return has_field


def build_optional_field_access(run: Run, key: str, *, is_object: bool = False) -> Run:
    get_field = build_optional_index_access(run, lambda _: key)
    if not is_object:
        return get_field

    def select_optional_field(frame: Frame) -> Optional:
        found = get_field(frame)
        return NONE if found.value is None else found

    return select_optional_field


def build_index_access(run: Run, position: Run) -> Run:
    def evaluate_index(frame: Frame) -> Any:
        try:
            value = run(frame)
        except EvaluationError:
            frame[0] += 1
            raise
        key = position(frame)
        if type(value) is list and type(key) is int and 0 <= key < len(value):
            return value[key]
        if type(value) is dict and type(key) is str and key in value:
            return value[key]
        return _refund_cost_if_empty_optional(frame, get_item(value, key))

    return evaluate_index


def _refund_cost_if_empty_optional(frame: Frame, found: Any) -> Any:
    """Returns ``found``, and refunds the access cost if it is an empty optional."""
    if found is NONE:
        frame[0] += 1
    return found


def build_optional_index_access(run: Run, position: Run) -> Run:
    """Builds a closure for `value[?key]`. Its CEL cost is 1 if the key is present, and 0 otherwise."""

    def evaluate_optional_index(frame: Frame) -> Optional:
        found = get_optional(run(frame), position(frame))
        if found is not NONE:
            frame[0] -= 1
        return found

    return evaluate_optional_index


def get_item(value: Any, key: Any) -> Any:
    """Evaluates `value[key]`. If ``value`` is an optional, so is the result."""
    if type(value) is Optional:
        return get_optional(value, key)
    found = _lookup_index_or_key(value, key)
    if found is not _ABSENT:
        return found
    if _is_list(value):
        raise EvaluationError(f"index out of bounds: {key}")
    raise NoSuchKeyError(key)


def get_optional(value: Any, key: Any) -> Optional:
    """Evaluates `value[?key]`, which is `optional.none()` if the key is missing."""
    if type(value) is Optional:
        if value is NONE:
            return NONE
        value = value.value
    found = _lookup_index_or_key(value, key)
    return NONE if found is _ABSENT else Optional(found)


def has_key(value: Any, key: str) -> bool:
    if type(value) is Optional:
        return value is not NONE and has_key(value.value, key)
    return _lookup_index_or_key(value, key) is not _ABSENT


def _lookup_index_or_key(value: Any, key: Any) -> Any:
    if type(value) is dict and type(key) is str:
        return value.get(key, _ABSENT)
    if isinstance(value, Mapping):
        if map_contains_key(value, key):
            return value[key]
        return value.default if type(value) is MapWithDefaultValue else _ABSENT
    if not _is_list(value):
        return _ABSENT
    if type(key) is float and key.is_integer():
        key = int(key)
    if isinstance(key, int) and not isinstance(key, bool):
        return value[key] if 0 <= key < len(value) else _ABSENT
    if type(key) is float:
        raise EvaluationError(f"unsupported index value {key} in list")
    raise EvaluationError(f"unsupported index type '{type_of(key).name}' in list")


def _is_list(value: Any) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, (str, bytes))


def iterable_for_comprehension(value: Any, *, pairs: bool) -> Any:
    """Returns the elements or keys to iterate over. With `pairs`, returns (index, element) or (key, value) pairs."""
    if type(value) is list or _is_list(value):
        return list(enumerate(value)) if pairs else value
    if isinstance(value, Mapping):
        return value.items() if pairs else value
    name = type_of(value).name.removesuffix("_type").rpartition(".")[2]
    name = f"types.{name[0].upper()}{name[1:]}"
    if pairs:
        raise EvaluationError(f"unsupported comprehension range type: {name}")
    raise EvaluationError(f"got '{name}', expected iterable type")
