"""Evaluates the CEL expressions of webhooks and policies for one request, within a cost budget.

Source of the semantics: k8s.io/apiserver/pkg/admission/plugin/cel (activation.go, composition.go) and
plugin/webhook/matchconditions.
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from kube.apimachinery import field
from kube.apiserver.authorization.interface import retry_while_authorization_pending
from kube.base.concurrency.offload import offload
from kube.cel.errors import EvaluationError
lazy from kube.api.admission.expressions import CompiledExpression

Runner = Callable[[Callable[[], Any]], Awaitable[Any]]

POLICY_COST_BUDGET: Final = 10_000_000
"""The CEL cost budget for all expressions of one policy binding."""
CONDITIONS_BUDGET: Final = 2_500_000
"""The CEL cost budget for the match conditions of one webhook or policy."""

_BUDGET_EXHAUSTED: Final = (
    "validation failed due to running out of cost budget, no further validation rules will be run"
)


class ExpressionError(Exception):
    """Raised if a CEL expression fails to compile or evaluate."""


class CostBudgetExceededError(Exception):
    """Raised if the cost budget is exhausted, after which no further expressions may run."""


def choose_cel_executor(*, asks: bool) -> Runner:
    """Returns the runner for a request's CEL expressions. Set ``asks`` if they call the authorizer."""
    # The authorizer is not thread-safe, and ``offload`` may use a thread.
    return retry_while_authorization_pending if asks else offload


class Activation:
    """The CEL variable bindings for one request, and the remaining cost budget."""

    def __init__(
        self,
        values: Mapping[str, Any],
        budget: int,
        variables: Mapping[str, CompiledExpression] | None = None,
    ) -> None:
        self.budget = budget
        self._values = {**values, "variables": _LazyPolicyVariables(self, variables or {})}

    def run(self, expression: CompiledExpression) -> Any:
        """Returns the value of an expression. Raises ExpressionError or CostBudgetExceededError."""
        if expression.program is None:
            raise ExpressionError(f"compilation error: {expression.fault}")
        try:
            return self.evaluate(expression)
        except EvaluationError as error:
            text = f"expression '{expression.source}' resulted in error: {error}"
            raise ExpressionError(text) from None

    def evaluate(self, expression: CompiledExpression) -> Any:
        """Evaluates an expression that compiled successfully. Raises EvaluationError or CostBudgetExceededError."""
        assert expression.program is not None
        try:
            value, cost = expression.program.evaluate(self._values)
        except EvaluationError as error:
            self._charge_cost(error.cost)
            raise
        self._charge_cost(cost)
        return value

    def _charge_cost(self, cost: int) -> None:
        self.budget -= cost
        if self.budget < 0:
            raise CostBudgetExceededError(_BUDGET_EXHAUSTED)


class _LazyPolicyVariables(Mapping[str, Any]):
    """The variables of a policy. Each is evaluated when an expression first reads it."""

    def __init__(self, activation: Activation, expressions: Mapping[str, CompiledExpression]) -> None:
        self._activation = activation
        self._expressions = expressions
        self._known: dict[str, Any] = {}

    def __getitem__(self, name: str) -> Any:
        if name not in self._known:
            expression = self._expressions[name]
            if expression.program is None:
                raise EvaluationError(f'composited variable "{name}" fails to compile: {expression.fault}')
            try:
                self._known[name] = self._activation.evaluate(expression)
            except EvaluationError as error:
                text = f'composited variable "{name}" fails to evaluate: {error}'
                raise EvaluationError(text) from None
        return self._known[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._expressions)

    def __len__(self) -> int:
        return len(self._expressions)


def evaluate_match_conditions(
    conditions: Sequence[CompiledExpression], activation: Activation, *, ignore: bool
) -> bool:
    """Returns whether a request meets all match conditions.

    Raises ExpressionError if a condition fails to evaluate and no other condition is false. With `ignore`
    (failurePolicy Ignore), returns False instead of raising.
    """
    faults = []
    for condition in conditions:
        try:
            if activation.run(condition) is False:
                return False
        except ExpressionError as error:
            faults.append(str(error))
        except CostBudgetExceededError as error:
            faults = [str(error)]
            break
    if faults and not ignore:
        raise ExpressionError(field.aggregate_error_messages(faults))
    return not faults
