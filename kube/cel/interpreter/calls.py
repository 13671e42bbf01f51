"""Closures for function and operator calls."""

from collections.abc import Callable
from typing import Any, Final

from kube.cel.errors import EvaluationError, NoSuchOverloadError
from kube.cel.interpreter.dispatch import build_dispatcher
from kube.cel.interpreter.steps import (
    CompiledEvalStep,
    Frame,
    Run,
    build_constant_evaluator,
    charge_cost,
    charge_work_budget,
)
from kube.cel.patterns import compile_pattern, regex_match_cost
from kube.cel.standard import traversal_cost
from kube.cel.syntax.tree import FunctionCall, Node
from kube.cel.values import ComparedPairsTracker, Uint, cel_size, equal


def plan_call(node: FunctionCall, arguments: list[Node], steps: list[CompiledEvalStep]) -> CompiledEvalStep:
    """Plans a call. `steps` evaluate the arguments, receiver first. Raises EvaluationError if constant
    folding fails.
    """
    special = _SPECIAL_CALL_PLANNERS.get(node.function)
    return (special and special(node, steps)) or _plan_generic_call(node, arguments, steps)


def _plan_generic_call(
    node: FunctionCall, arguments: list[Node], steps: list[CompiledEvalStep]
) -> CompiledEvalStep:
    call, cost = build_dispatcher(node.function, node.overloads, [argument.type for argument in arguments])
    if node.function in _CONVERSIONS and steps[0].is_constant:
        return build_constant_evaluator(call(steps[0].constant))
    fixed = sum(step.cost for step in steps)
    runs = [step.run for step in steps]
    if callable(cost):
        return CompiledEvalStep(_build_call_with_cost_tracking(call, cost, runs), fixed)
    return CompiledEvalStep(_build_call_evaluator(call, runs), fixed + cost)


def _build_call_evaluator(call: Callable[..., Any], runs: list[Run]) -> Run:
    if len(runs) == 1:
        (only,) = runs
        return lambda frame: call(only(frame))
    if len(runs) == 2:
        first, second = runs
        return lambda frame: call(first(frame), second(frame))
    return lambda frame: call(*[run(frame) for run in runs])


def _build_call_with_cost_tracking(
    call: Callable[..., Any], cost: Callable[..., int], runs: list[Run]
) -> Run:
    """Builds a closure for a call whose cost depends on its arguments and result."""

    def run(frame: Frame) -> Any:
        try:
            arguments = [run(frame) for run in runs]
        except EvaluationError:
            frame[0] -= 1  # cel-go charges for the call even if an argument fails.
            raise
        result = call(*arguments)
        charge_cost(frame, cost(*arguments, result))
        if type(result) is list:
            charge_work_budget(frame, 100 * len(result))
        return result

    return run


def _plan_in_constant_list(_: FunctionCall, steps: list[CompiledEvalStep]) -> CompiledEvalStep | None:
    """Plans `x in [1, 2]`, where the list is constant. The search has no CEL cost, and uses a Python set if
    possible.
    """
    value, over = steps
    if not over.is_constant or not isinstance(over.constant, list):
        return None
    elements = over.constant
    if not elements:
        return build_constant_evaluator(False)
    run = value.run
    for kind, equals in _SET_LOOKUP_TYPES.items():
        if all(type(element) is kind for element in elements):
            known = frozenset(elements)
            return CompiledEvalStep(_build_set_lookup(run, known, equals), value.cost)

    def evaluate_membership(frame: Frame) -> bool:
        found = run(frame)
        charge_work_budget(frame, 20 * len(elements))
        return any(equal(element, found) for element in elements)

    return CompiledEvalStep(evaluate_membership, value.cost)


def _build_set_lookup(run: Run, known: frozenset[Any], kinds: tuple[type, ...]) -> Run:
    return lambda frame: type(found := run(frame)) in kinds and found in known


_SET_LOOKUP_TYPES: Final[dict[type, tuple[type, ...]]] = {str: (str,), int: (int, Uint, float)}
"""The element types for which `x in [...]` can use a Python set. The values are the types of `x` that can
match: `1.0 in [1]` is true, so `int` includes `float`.
"""


def _plan_regex_matches_call(node: FunctionCall, steps: list[CompiledEvalStep]) -> CompiledEvalStep:
    """Plans `matches`. A literal pattern is compiled only once."""
    subject, pattern = steps
    known = compile_pattern(pattern.constant) if type(pattern.constant) is str else None
    member = node.target is not None

    def run(frame: Frame) -> bool:
        try:
            text, source = subject.run(frame), pattern.run(frame)
        except EvaluationError:
            # Match cel-go's cost: a failed operand adds 1 to the cost, unless the regex is a literal.
            frame[0] -= 0 if known else 1
            raise
        if type(text) is not str or type(source) is not str:
            raise NoSuchOverloadError
        charge_cost(frame, regex_match_cost(text, source) if member else 1)
        expression = known or compile_pattern(source)
        charge_work_budget(frame, expression.size * (len(text) if known else 100 + len(text)))
        return expression.matches(text)

    return CompiledEvalStep(run, subject.cost + pattern.cost)


def _plan_equality(node: FunctionCall, steps: list[CompiledEvalStep]) -> CompiledEvalStep:
    """Plans `==` or `!=`, with a fast path for strings and integers."""
    left, right = (step.run for step in steps)
    expected = node.function == "_==_"
    price = 0 if any(step.is_constant and cel_size(step.constant) == 0 for step in steps) else 1

    def run(frame: Frame) -> bool:
        try:
            one, other = left(frame), right(frame)
        except EvaluationError:
            frame[0] -= price  # cel-go charges for the call even if an operand fails.
            raise
        kind = type(one)
        if kind is type(other) and (kind is str or kind is int):
            frame[0] -= 1 if kind is int else traversal_cost(min(len(one), len(other)))
            return (one == other) is expected
        frame[0] -= traversal_cost(min(cel_size(one), cel_size(other)))
        seen = ComparedPairsTracker()
        result = equal(one, other, seen) is expected
        charge_work_budget(frame, 50 * seen.elements)
        return result

    return CompiledEvalStep(run, sum(step.cost for step in steps))


def _plan_list_or_dynamic_addition(
    node: FunctionCall, steps: list[CompiledEvalStep]
) -> CompiledEvalStep | None:
    """Plans `+` for operands that are lists or have type `dyn`."""
    if len(node.overloads) == 1 and node.overloads[0].id != "add_list":
        return None
    call, _ = build_dispatcher(node.function, node.overloads, [argument.type for argument in node.arguments])
    left, right = (step.run for step in steps)

    def run(frame: Frame) -> Any:
        result = call(left(frame), right(frame))
        if type(result) in (str, bytes, list):
            # The CEL cost of this `+` is always 1, so a separate budget has to limit huge concatenations.
            charge_work_budget(frame, 20 * len(result))
        return result

    return CompiledEvalStep(run, sum(step.cost for step in steps) + 1)


def _plan_regex_find(node: FunctionCall, steps: list[CompiledEvalStep]) -> CompiledEvalStep | None:
    """Compiles a call to CEL's `find` or `findAll`. A literal pattern is compiled in advance, and the result
    keeps a reference to it so that it stays in the pattern cache.
    """
    if type(steps[1].constant) is not str:
        return None
    held = compile_pattern(steps[1].constant)
    step = _plan_generic_call(node, [*([] if node.target is None else [node.target]), *node.arguments], steps)
    return CompiledEvalStep(lambda frame, _=held: step.run(frame), step.cost)  # type: ignore[misc]


_SPECIAL_CALL_PLANNERS: Final[
    dict[str, Callable[[FunctionCall, list[CompiledEvalStep]], CompiledEvalStep | None]]
] = {
    "_==_": _plan_equality,
    "_!=_": _plan_equality,
    "_+_": _plan_list_or_dynamic_addition,
    "@in": _plan_in_constant_list,
    "find": _plan_regex_find,
    "findAll": _plan_regex_find,
    "matches": _plan_regex_matches_call,
}
_CONVERSIONS: Final = frozenset(
    ("bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint")
)
