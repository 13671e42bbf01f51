"""Closures for comprehension macros.

Iterations are charged as in cel-go's general comprehension form (`tree.ComprehensionFold`), but run as plain
Python loops for speed.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, Protocol

from kube.cel.errors import CostExceeded, EvaluationError
from kube.cel.interpreter.access import iterable_for_comprehension
from kube.cel.interpreter.steps import (
    IGNORED_ERROR_WORK,
    CompiledEvalStep,
    Frame,
    Run,
    charge_cost,
    charge_work_budget,
    wrap_with_bool_check,
)
from kube.cel.syntax.tree import Comprehension, Node

_END_OF_ITERATION: Final = sentinel("_END_OF_ITERATION")
_LOOP_CONDITION_COSTS: Final = frozendict({"all": 2, "exists": 3})
"""The cost of the loop condition, which checks before each iteration whether the result is already decided."""
_APPEND_COSTS: Final = frozendict({"entries": 2, "exists_one": 2, "list": 12, "map": 3})
"""The CEL cost of adding one element to each kind of macro result. Appending a literal to a list is an
exception and costs 2.
"""


class LoopExpressionPlanner(Protocol):
    """The part of `planner.EvaluationPlanner` that loops use."""

    names: dict[str, CompiledEvalStep]

    def plan_node(self, node: Node) -> CompiledEvalStep: ...

    def allocate_slot(self) -> int: ...


def plan_comprehension(planner: LoopExpressionPlanner, node: Comprehension) -> CompiledEvalStep:
    if node.macro == "bind":
        return _plan_variable_binding(planner, node)
    over = planner.plan_node(node.over)
    slot = planner.allocate_slot()
    first, second = node.variables
    outer = planner.names
    if second:
        pair = {
            first: CompiledEvalStep(lambda frame: frame[slot][0]),
            second: CompiledEvalStep(lambda frame: frame[slot][1]),
        }
        planner.names = outer | pair
    else:
        planner.names = outer | {first: CompiledEvalStep(lambda frame: frame[slot])}
    test = planner.plan_node(node.test) if node.test else None
    body = planner.plan_node(node.body)
    planner.names = outer
    values = _build_loop_iterable_evaluator(over.run, node)
    if node.macro in _LOOP_CONDITION_COSTS:
        return CompiledEvalStep(_build_all_or_exists_evaluator(values, slot, node, body), over.cost)
    cheaper = 10 if node.macro == "list" and body.is_constant else 0
    rounds = _build_filtered_loop(values, slot, node, test, _APPEND_COSTS[node.macro] + body.cost - cheaper)
    return CompiledEvalStep(_COLLECTORS[node.macro](rounds, slot, body.run), over.cost)


def _build_loop_iterable_evaluator(run: Run, node: Comprehension) -> Run:
    """Builds a closure that returns the elements to iterate over. It also charges the loop's fixed cost."""
    pairs = bool(node.variables[1])
    cost = 2 if node.macro == "exists_one" else 1

    def evaluate_range(frame: Frame) -> Any:
        found = run(frame)
        if pairs or type(found) is not list:
            found = iterable_for_comprehension(found, pairs=pairs)
        frame[0] -= cost
        charge_work_budget(frame, 50 * len(found))
        return found

    return evaluate_range


def _build_all_or_exists_evaluator(
    values: Run, slot: int, node: Comprehension, body: CompiledEvalStep
) -> Run:
    """Plans `all` or `exists`. An error for one element is ignored if another element decides the result."""
    decisive = node.macro == "exists"
    check = _LOOP_CONDITION_COSTS[node.macro]
    cost = check + 1 + body.cost
    test = wrap_with_bool_check(body.run, node.body.type)

    def run(frame: Frame) -> Any:
        failure: EvaluationError | None = None
        rest = iter(values(frame))
        for frame[slot] in rest:
            frame[0] -= cost
            if frame[0] < 0:
                charge_cost(frame, 0)
            try:
                if test(frame) is decisive:
                    frame[0] -= 0 if next(rest, _END_OF_ITERATION) is _END_OF_ITERATION else check
                    return decisive
            except CostExceeded:
                raise
            except EvaluationError as error:
                failure = failure or error
                charge_work_budget(frame, IGNORED_ERROR_WORK)
        if failure:
            raise failure
        return not decisive

    return run


def _build_filtered_loop(
    values: Run, slot: int, node: Comprehension, test: CompiledEvalStep | None, cost: int
) -> Callable[[Frame], Iterator[bool]]:
    """Builds a closure that iterates over the elements that pass the filter. It sets the loop variable and
    charges ``cost`` for each one.

    If the filter raises for several elements, the last error is reported.
    """
    passes = wrap_with_bool_check(test.run, node.test.type) if test and node.test else None
    price = test.cost if test else 0

    def run(frame: Frame) -> Iterator[bool]:
        over = values(frame)
        failure: EvaluationError | None = None
        for frame[slot] in over:
            charge_cost(frame, price)
            try:
                kept = passes is None or passes(frame)
            except CostExceeded:
                raise
            except EvaluationError as error:
                failure = error
                charge_work_budget(frame, IGNORED_ERROR_WORK)
                continue
            if kept:
                charge_cost(frame, cost)
                yield True
        if failure:
            raise failure

    return run


def _collect_map_entries(entries: Iterable[tuple[Any, Any]]) -> dict[Any, Any]:
    built: dict[Any, Any] = {}
    for key, value in entries:
        if key in built:
            raise EvaluationError(f"insert failed: key {key} already exists")
        built[key] = value
    return built


_Rounds = Callable[[Frame], Iterator[bool]]
_COLLECTORS: Final[dict[str, Callable[[_Rounds, int, Run], Run]]] = {
    "entries": lambda rounds, _, run: (
        lambda frame: _collect_map_entries(entry for _ in rounds(frame) for entry in run(frame).items())
    ),
    "exists_one": lambda rounds, _, __: lambda frame: sum(rounds(frame)) == 1,
    "list": lambda rounds, _, run: lambda frame: [run(frame) for _ in rounds(frame)],
    "map": lambda rounds, slot, run: (
        lambda frame: _collect_map_entries((frame[slot][0], run(frame)) for _ in rounds(frame))
    ),
}


def _plan_variable_binding(planner: LoopExpressionPlanner, node: Comprehension) -> CompiledEvalStep:
    """Plans the binding of a value to a variable name, as in `optMap`. The syntax tree represents it as a
    loop with no iterations.
    """
    value = planner.plan_node(node.fold.initial)
    slot = planner.allocate_slot()
    outer = planner.names
    planner.names = outer | {node.fold.accumulator: CompiledEvalStep(lambda frame: frame[slot])}
    body = planner.plan_node(node.body)
    planner.names = outer

    def run(frame: Frame) -> Any:
        frame[slot] = value.run(frame)
        return body.run(frame)

    return CompiledEvalStep(run, value.cost + body.cost)
