"""Validates the CEL expressions of a webhook or policy."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kube.api.releases.features import unknown_functions

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kube.api.admission.expressions import Compiler, Expression
    from kube.api.validation_base.field import Field
    from kube.cel.types import Type


class Expressions:
    """Validates the CEL expressions of one object. `composed` lets them use the policy's variables."""

    def __init__(self, *, params: bool, composed: bool = False) -> None:
        self._params = params
        self._composed = composed
        self._made: Compiler | None = None

    def _compiler(self, field: Field) -> Compiler:
        # Imported here because the CEL compiler takes 50 ms, and most webhooks have no expressions.
        from kube.api.admission.expressions import Compiler  # noqa: PLC0415

        if self._made is None:
            self._made = Compiler(
                params=self._params, composed=self._composed, without=unknown_functions(field.features)
            )
        return self._made

    def define(self, name: str, source: str, field: Field) -> None:
        """Validates a variable's expression and makes the variable available to later expressions."""
        _report(self._compiler(field).define(name, source), source, field)

    def check(
        self, source: str, returns: Sequence[Type], field: Field, *, authorizer: bool = True, shown: str = ""
    ) -> None:
        """Checks that an expression compiles to one of the types in `returns`. `shown` replaces its source in
        error messages.
        """
        _report(self._compiler(field).compile(source, returns, authorizer=authorizer), shown or source, field)

    def check_patch(self, source: str, kind: str, field: Field) -> None:
        """Validates a mutation's patch expression. `kind` is the mutation's patchType."""
        _report(self._compiler(field).compile_patch(source, kind), source, field)


def _report(expression: Expression, source: str, field: Field) -> None:
    if expression.fault:
        field.invalid(source, expression.fault)
