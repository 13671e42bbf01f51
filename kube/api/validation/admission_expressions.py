"""Validates the CEL expressions of a webhook or policy."""

lazy from collections.abc import Sequence

from kube.api.releases.features import unavailable_cel_functions
lazy from kube.api.admission.expressions import AdmissionCelCompiler, CompiledExpression
lazy from kube.api.validation_base.field import Field
lazy from kube.cel.types import Type


class ExpressionValidator:
    """Validates the CEL expressions of one webhook configuration or policy. If `composed` is true, the
    expressions may use the policy's variables.
    """

    def __init__(self, *, params: bool, composed: bool = False) -> None:
        self._params = params
        self._composed = composed
        self._cached_compiler: AdmissionCelCompiler | None = None

    def _get_compiler(self, field: Field) -> AdmissionCelCompiler:
        # Imported here because the CEL compiler takes 50 ms, and most webhooks have no expressions.
        if self._cached_compiler is None:
            self._cached_compiler = AdmissionCelCompiler(
                params=self._params,
                composed=self._composed,
                without=unavailable_cel_functions(field.features),
            )
        return self._cached_compiler

    def define_variable(self, name: str, source: str, field: Field) -> None:
        """Validates a variable's expression and makes the variable available to later expressions."""
        _report_compile_error(self._get_compiler(field).define_variable(name, source), source, field)

    def check(
        self, source: str, returns: Sequence[Type], field: Field, *, authorizer: bool = True, shown: str = ""
    ) -> None:
        """Checks that an expression compiles to one of the types in `returns`. Error messages display
        `shown`, if given, instead of the expression's source.
        """
        _report_compile_error(
            self._get_compiler(field).compile(source, returns, authorizer=authorizer), shown or source, field
        )

    def check_patch(self, source: str, kind: str, field: Field) -> None:
        """Validates a mutation's patch expression. `kind` is the mutation's patchType."""
        _report_compile_error(self._get_compiler(field).compile_patch(source, kind), source, field)


def _report_compile_error(expression: CompiledExpression, source: str, field: Field) -> None:
    if expression.fault:
        field.report_invalid(source, expression.fault)
