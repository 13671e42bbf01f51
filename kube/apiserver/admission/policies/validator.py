"""Evaluates one ValidatingAdmissionPolicy for one request and one set of parameters, without side effects."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec import Struct

from kube.api.admission.expressions import (
    ANNOTATION_RESULT_TYPES,
    CONDITION_RESULT_TYPES,
    MESSAGE_RESULT_TYPES,
    CompiledExpression,
)
from kube.api.types.admissionregistration_v1 import ValidatingAdmissionPolicy, Validation
from kube.apiserver.admission.evaluation import (
    POLICY_COST_BUDGET,
    Activation,
    CostBudgetExceededError,
    ExpressionError,
)
from kube.apiserver.admission.policies.compiled import CompiledPolicy

_MAX_MESSAGE_BYTES: Final = 5 * 1024


class Denial(Struct, frozen=True):
    """A failed validation, or an expression that could not be evaluated."""

    message: str
    reason: str = ""
    index: int = 0
    """The index of the validation in the policy."""


class PolicyValidationOutcome(Struct, frozen=True):
    denials: Sequence[Denial] = ()
    annotations: Sequence[tuple[str, str]] = ()
    """The (key, value) audit annotations."""
    faults: Sequence[Denial] = ()
    """Errors from evaluating audit annotations. Any such error rejects the request, regardless of the policy
    binding's ``validationActions``.
    """


class CompiledValidatingPolicy(CompiledPolicy):
    def __init__(self, policy: ValidatingAdmissionPolicy) -> None:
        super().__init__(policy.spec)
        spec, compiler = policy.spec, self.compiler
        self._validations: list[tuple[Validation, CompiledExpression, CompiledExpression | None]] = [
            (
                each,
                compiler.compile(each.expression, CONDITION_RESULT_TYPES),
                compiler.compile(each.message_expression, MESSAGE_RESULT_TYPES, authorizer=False)
                if each.message_expression
                else None,
            )
            for each in spec.validations
        ]
        self._annotations = [
            (each.key, compiler.compile(each.value_expression, ANNOTATION_RESULT_TYPES))
            for each in spec.audit_annotations
        ]

    def validate(self, values: Mapping[str, Any]) -> PolicyValidationOutcome:
        """Evaluates the policy. `values` holds all CEL variables except for the policy's own `variables`."""
        try:
            if not self.matches(values):
                return PolicyValidationOutcome()
            denials = self._run_validations(Activation(values, POLICY_COST_BUDGET, self.variables))
            annotations, faults = self._evaluate_audit_annotations(
                Activation(values, POLICY_COST_BUDGET, self.variables)
            )
        except (ExpressionError, CostBudgetExceededError) as error:
            return PolicyValidationOutcome(self._denials_for_error(str(error), 0))
        return PolicyValidationOutcome(denials, annotations, faults)

    def _denials_for_error(self, message: str, index: int) -> list[Denial]:
        return [] if self.ignores else [Denial(message, index=index)]

    def _run_validations(self, activation: Activation) -> list[Denial]:
        """Runs the policy's validations and returns the failures. Raises CostBudgetExceededError."""
        denials = []
        for index, (validation, expression, message) in enumerate(self._validations):
            try:
                if activation.run(expression) is not True:
                    text = _failure_message(validation, message, activation)
                    denials.append(Denial(text, validation.reason or "Invalid", index))
            except ExpressionError as error:
                denials += self._denials_for_error(str(error), index)
        return denials

    def _evaluate_audit_annotations(
        self, activation: Activation
    ) -> tuple[list[tuple[str, str]], list[Denial]]:
        """Evaluates the audit annotations, and returns their values and errors. Raises CostBudgetExceededError."""
        annotations, faults = [], []
        for key, expression in self._annotations:
            try:
                value = activation.run(expression)
            except ExpressionError as error:
                faults += self._denials_for_error(str(error), 0)
                continue
            if isinstance(value, str) and value.strip():
                annotations.append((key, value.strip()))
        return annotations, faults


def _failure_message(
    validation: Validation, expression: CompiledExpression | None, activation: Activation
) -> str:
    """Returns the failure message. In order of preference, it comes from messageExpression, message, or the
    source of the failed expression.
    """
    if expression is not None:
        try:
            text = activation.run(expression)
        except ExpressionError:
            text = ""
        except CostBudgetExceededError as error:
            raise ExpressionError(f"failed messageExpression: {error}") from None
        text = text.strip() if isinstance(text, str) else ""
        if text and "\n" not in text and len(text.encode()) <= _MAX_MESSAGE_BYTES:
            return text
    return validation.message.strip() or f"failed expression: {validation.expression.strip()}"
