"""The declaration format for CEL functions, with one entry per overload."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from kube.cel.types import Kind, Type


@dataclass(frozen=True, slots=True, eq=False)
class Overload:
    """One signature of a function.

    The implementation takes CEL values, receiver first, and returns a CEL value or raises EvaluationError. A
    CEL value is one of:

    - a bool, int, float, str, bytes, None, list or dict
    - a `Uint`, `Timestamp`, `Duration`, `Optional` or `Type`
    - an opaque object with a `cel_type` attribute and its own `__eq__`
    """

    name: str
    id: str
    """cel-go's overload ID, such as `string_lower_ascii`."""
    arguments: tuple[Type, ...]
    result: Type
    implementation: Callable[..., Any]
    member: bool = False
    cost: Callable[..., int] | int = 1
    """The cost at run time: a number, or a function of the arguments and the result."""
    estimate: Callable[..., Any] | None = None
    """A function that statically estimates the cost of a call. If it is None, the estimate is 1."""
    parameters: tuple[str, ...] = field(init=False)
    """The names of the type parameters, such as A in `list(A)`."""

    def __post_init__(self) -> None:
        object.__setattr__(
            self, "parameters", tuple(sorted(_collect_type_parameters((*self.arguments, self.result))))
        )


def _collect_type_parameters(types: tuple[Type, ...]) -> set[str]:
    found = {subject.name for subject in types if subject.kind is Kind.PARAMETER}
    return found.union(*(_collect_type_parameters(subject.parameters) for subject in types))
