"""The compiled form of a syntax tree node: a closure that computes its value, and its cost.

Each closure takes a frame, which is a list of:

- the remaining cost budget, charged as in cel-go
- the remaining work budget, which limits slow operations that cel-go undercharges, such as list concatenation
- the variables
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from kube.cel.errors import CostExceeded, NoSuchOverloadError
from kube.cel.types import BOOL, Type

Frame = list[Any]
Run = Callable[[Frame], Any]
_NOT_CONSTANT: Final = sentinel("_NOT_CONSTANT")


class CompiledEvalStep(NamedTuple):
    """A compiled CEL subexpression: a closure that computes its value, and the fixed part of its evaluation
    cost.

    `constant` is the value if it is known at compile time. `raw` is true if the closure returns JSON that
    must still be converted to a CEL value.
    """

    run: Run
    cost: int = 0
    constant: Any = _NOT_CONSTANT
    raw: bool = False

    @property
    def is_constant(self) -> bool:
        return self.constant is not _NOT_CONSTANT

    def with_json_to_cel_conversion(self, declared: Type) -> CompiledEvalStep:
        """Returns a wrapper around this compiled expression that converts its result from raw JSON to a CEL value."""
        if not self.raw:
            return self
        convert = declared.convert
        if convert is None:
            return self._replace(raw=False)
        run = self.run
        return CompiledEvalStep(lambda frame: convert(run(frame)), self.cost)


def build_constant_evaluator(value: Any) -> CompiledEvalStep:
    return CompiledEvalStep(lambda _: value, 0, value)


def charge_cost(frame: Frame, cost: int) -> None:
    frame[0] -= cost
    if frame[0] < 0:
        raise CostExceeded("operation cancelled: actual cost limit exceeded")


MAX_WORK: Final = 100_000_000
"""Limits the CPU time of one CEL evaluation. One unit of work takes about 10 ns."""
IGNORED_ERROR_WORK: Final = 500
"""The work units charged for each evaluation error that `&&`, `||` or a loop swallows."""
WORK_PER_COST: Final = 10
"""Converts CEL cost to work units: one unit of cost takes about as long as this many work units."""


def charge_work_budget(frame: Frame, steps: int) -> None:
    frame[1] -= steps
    if frame[1] < 0:
        raise CostExceeded("operation cancelled: actual cost limit exceeded")


def wrap_with_bool_check(run: Run, declared: Type) -> Run:
    """Wraps a closure to reject non-bool results at run time, unless its static type is already bool."""
    if declared == BOOL:
        return run

    def evaluate_and_require_bool(frame: Frame) -> bool:
        value = run(frame)
        if value is True or value is False:
            return value
        raise NoSuchOverloadError

    return evaluate_and_require_bool
