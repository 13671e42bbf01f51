"""Type unification: checks whether types are compatible, and binds the type parameters of a call."""

from collections.abc import Sequence
from typing import Any, Final

from kube.cel.types import DYN, Kind, Type

_NULLABLE: Final = (Kind.OPAQUE, Kind.OBJECT, Kind.DURATION, Kind.TIMESTAMP)
_WILDCARD_KINDS: Final = (Kind.DYN, Kind.ERROR)
_PARAMETERIZED_KINDS: Final = (Kind.LIST, Kind.MAP, Kind.OPAQUE)
_MAX_TYPE_SIZE: Final = 600
"""A larger type counts as `dyn`. Each link of ``.map(a, {a: a})`` doubles a type, and the time to check it."""
_BASE_LOOKUPS: Final = 100_000


class TypesTooComplexError(Exception):
    pass


class TypeParameterBindings(dict[str, Type]):
    """Maps each type parameter's name to the type that it is bound to."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        self._changes: list[tuple[str, Type | None]] = []
        self.lookups_left = _BASE_LOOKUPS

    def look_up(self, name: str) -> Type | None:
        """Raises TypesTooComplexError, because parameters that are bound to each other can hide a type of any size."""
        self.lookups_left -= 1
        if self.lookups_left < 0:
            raise TypesTooComplexError("the types of the expression are too complex")
        return self.get(name)

    def bind(self, name: str, subject: Type) -> None:
        self._changes.append((name, self.get(name)))
        self[name] = subject

    def unify(self, given: Sequence[Type], wanted: Sequence[Type]) -> bool:
        """Binds parameters so that the ``given`` types match the ``wanted`` types. On failure, binds nothing
        and returns False.
        """
        self._changes.clear()
        if _all_assignable(self, given, wanted):
            return True
        for name, previous in reversed(self._changes):
            if previous is None:
                del self[name]
            else:
                self[name] = previous
        return False


def substitute_type_parameters(
    bindings: TypeParameterBindings, subject: Type, *, rest_dyn: bool = False
) -> Type:
    """Replaces the bound parameters in a type. If `rest_dyn` is true, unbound parameters become `dyn`."""
    if subject.kind is Kind.PARAMETER:
        bound = bindings.look_up(subject.name)
        if bound is not None:
            return substitute_type_parameters(bindings, bound, rest_dyn=rest_dyn)
        return DYN if rest_dyn else subject
    if not subject.parameters:
        return subject
    replaced = tuple(
        substitute_type_parameters(bindings, inner, rest_dyn=rest_dyn) for inner in subject.parameters
    )
    if all(map(_is_identical, replaced, subject.parameters)):
        # Nothing was substituted. A rebuilt type would lose any fields and limits that came from a schema.
        return subject
    return limit_type_size(Type(subject.kind, subject.name, replaced))


def limit_type_size(subject: Type) -> Type:
    return subject if subject.size <= _MAX_TYPE_SIZE else DYN


def _is_identical(left: object, right: object) -> bool:
    return left is right


def most_general_type(left: Type, right: Type) -> Type:
    """Returns the more general of two compatible types."""
    return left if _is_equal_or_less_specific(left, right) else right


def _is_equal_or_less_specific(left: Type, right: Type) -> bool:
    if left.kind in (Kind.DYN, Kind.PARAMETER):
        return True
    if right.kind in (Kind.DYN, Kind.PARAMETER) or left.kind is not right.kind:
        return False
    if left.kind in _PARAMETERIZED_KINDS:
        return (
            left.name == right.name
            and len(left.parameters) == len(right.parameters)
            and all(map(_is_equal_or_less_specific, left.parameters, right.parameters))
        )
    return left.kind is Kind.TYPE or left == right


def _all_assignable(bindings: TypeParameterBindings, given: Sequence[Type], wanted: Sequence[Type]) -> bool:
    return len(given) == len(wanted) and all(
        _is_assignable(bindings, left, right) for left, right in zip(given, wanted, strict=True)
    )


def _is_assignable(bindings: TypeParameterBindings, given: Type, wanted: Type) -> bool:
    if wanted.kind is Kind.PARAMETER:
        valid, bound = _try_bind_type_parameter(bindings, given, wanted)
        if valid or bound:
            return valid
    if given.kind is Kind.PARAMETER:
        return _try_bind_type_parameter(bindings, wanted, given)[0]
    if given.kind in _WILDCARD_KINDS or wanted.kind in _WILDCARD_KINDS:
        return True
    if given.kind is Kind.NULL or wanted.kind is Kind.NULL:
        other = wanted if given.kind is Kind.NULL else given
        return other.kind in _NULLABLE or other.kind is Kind.NULL
    if given.kind is not wanted.kind:
        return False
    if given.kind in _PARAMETERIZED_KINDS:
        return given.name == wanted.name and _all_assignable(bindings, given.parameters, wanted.parameters)
    return given.kind is Kind.TYPE or given.name == wanted.name


def _try_bind_type_parameter(
    bindings: TypeParameterBindings, subject: Type, parameter: Type
) -> tuple[bool, bool]:
    """Tries to bind ``parameter`` to ``subject``. Returns (success, whether the parameter was already bound)."""
    if subject == parameter:
        return True, True
    bound = bindings.look_up(parameter.name)
    if bound is None:
        if _type_parameter_occurs_in(bindings, parameter, subject):
            return False, False
        bindings.bind(parameter.name, subject)
        return True, False
    if subject.kind is bound.kind and subject == bound:
        return True, True
    if not _is_assignable(bindings, subject, bound):
        return False, True
    wider = most_general_type(subject, bound)
    if not _type_parameter_occurs_in(bindings, parameter, wider):
        bindings.bind(parameter.name, wider)
    return True, True


def _type_parameter_occurs_in(bindings: TypeParameterBindings, parameter: Type, within: Type) -> bool:
    if parameter == within:
        return True
    if within.kind is Kind.PARAMETER:
        bound = bindings.look_up(within.name)
        return bound is not None and _type_parameter_occurs_in(bindings, parameter, bound)
    return any(_type_parameter_occurs_in(bindings, parameter, inner) for inner in within.parameters)
