"""Compiles a type-checked syntax tree to Python closures.

Running the closures adds up the same CEL cost as cel-go. Each branch or loop iteration pays all of its fixed
costs at once, when it starts.
"""

import operator
from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.cel.checker import is_optional_type
from kube.cel.errors import CostExceeded, EvaluationError
from kube.cel.interpreter import access
from kube.cel.interpreter.calls import plan_call
from kube.cel.interpreter.loops import plan_comprehension
from kube.cel.interpreter.steps import (
    IGNORED_ERROR_WORK,
    CompiledEvalStep,
    Frame,
    Run,
    build_constant_evaluator,
    charge_work_budget,
    wrap_with_bool_check,
)
from kube.cel.syntax import tree as syntax
from kube.cel.types import Kind, Type
from kube.cel.values import NONE, Optional, type_of

_INDEX_OPERATORS: Final = ("_[_]", "_[?_]", "_?._")


class EvaluationPlanner:
    """Compiles one CEL expression to closures.

    `names` maps variable and type names to their compiled form. The closures keep their variables in a list
    called the frame, whose length is `size`.
    """

    def __init__(self, variables: Mapping[str, Type], types: Mapping[str, CompiledEvalStep]) -> None:
        inputs = {
            name: CompiledEvalStep(operator.itemgetter(slot), raw=True)
            for slot, name in enumerate(variables, 2)
        }
        self.names = {**types, **inputs}
        self.size = len(variables) + 2

    def allocate_slot(self) -> int:
        """Allocate a slot in the frame for one more variable."""
        self.size += 1
        return self.size - 1

    def plan_node(self, node: syntax.Node) -> CompiledEvalStep:
        """Returns the step that evaluates a node to a CEL value."""
        step = self.plan_reference(node)
        if step is None:
            planned: CompiledEvalStep = _PLANNERS_BY_NODE_TYPE[type(node)](self, node)
            return planned
        if not (step.is_constant or _is_conditional(node) or (isinstance(node, syntax.Select) and node.test)):
            step = step._replace(cost=step.cost + 1)
        return step.with_json_to_cel_conversion(node.type)

    def compile_operand(self, node: syntax.Node) -> CompiledEvalStep:
        """Compiles a branch of a conditional (`c ? x : y`), or the `a` in `a.b`. In these positions, reading
        a variable adds nothing to the CEL cost.
        """
        return self.plan_reference(node) or self.plan_node(node)

    def plan_reference(self, node: syntax.Node) -> CompiledEvalStep | None:
        """Returns the step for a variable, field access, index or `?:` node, or None for any other node."""
        if isinstance(node, syntax.Identifier):
            return self.names[node.name.removeprefix(".")]
        if isinstance(node, syntax.Select):
            return self.names.get(syntax.qualified_name(node)) or self.plan_select(node)
        if isinstance(node, syntax.FunctionCall) and node.function in _INDEX_OPERATORS:
            return self.plan_index(node)
        if isinstance(node, syntax.FunctionCall) and node.function == "_?_:_":
            return self.plan_conditional(node)
        return None

    def plan_select(self, node: syntax.Select) -> CompiledEvalStep:
        step = self.compile_operand(node.operand)
        declared = _unwrap_optional_type(node.operand.type)
        key, is_object = json_key_for_cel_field(declared, node.field), declared.kind is Kind.OBJECT
        if node.test:
            cost = step.cost + (not _is_conditional(node.operand))
            return CompiledEvalStep(access.build_presence_test(step.run, key, is_object=is_object), cost)
        if is_optional_type(node.operand.type):
            return CompiledEvalStep(
                access.build_optional_field_access(step.run, key, is_object=is_object), step.cost
            )
        return CompiledEvalStep(
            access.build_field_access(step.run, key, is_object=is_object), step.cost + 1, raw=step.raw
        )

    def plan_index(self, node: syntax.FunctionCall) -> CompiledEvalStep:
        target, position = node.arguments
        declared = _unwrap_optional_type(target.type)
        if node.function == "_?._" and declared.kind is Kind.OBJECT and isinstance(position, syntax.Literal):
            step = self.compile_operand(target).with_json_to_cel_conversion(target.type)
            name = json_key_for_cel_field(declared, position.value)
            return CompiledEvalStep(
                access.build_optional_field_access(step.run, name, is_object=True), step.cost
            )
        step = self.compile_operand(target).with_json_to_cel_conversion(target.type)
        key = self.compile_operand(position).with_json_to_cel_conversion(position.type)
        if node.function != "_[_]" or is_optional_type(target.type):
            return CompiledEvalStep(
                access.build_optional_index_access(step.run, key.run), step.cost + key.cost
            )
        return CompiledEvalStep(access.build_index_access(step.run, key.run), step.cost + key.cost + 1)

    def plan_conditional(self, node: syntax.FunctionCall) -> CompiledEvalStep:
        condition, if_true, if_false = node.arguments
        decided = self.plan_node(condition)
        then = self.compile_operand(if_true).with_json_to_cel_conversion(if_true.type)
        otherwise = self.compile_operand(if_false).with_json_to_cel_conversion(if_false.type)
        test = wrap_with_bool_check(decided.run, condition.type)

        def run(frame: Frame) -> Any:
            chosen = then if test(frame) else otherwise
            frame[0] -= chosen.cost
            return chosen.run(frame)

        return CompiledEvalStep(run, decided.cost)

    def plan_list_literal(self, node: syntax.ListLiteral) -> CompiledEvalStep:
        steps = [self.plan_node(element) for element in node.elements]
        runs = [step.run for step in steps]
        if node.optional:
            entries = [(run, index in node.optional) for index, run in enumerate(runs)]
            return _plan_collection_literal(lambda frame: _evaluate_list_literal(frame, entries), steps, 10)
        return _plan_collection_literal(lambda frame: [run(frame) for run in runs], steps, 10)

    def plan_map_literal(self, node: syntax.MapLiteral) -> CompiledEvalStep:
        steps = [self.plan_node(part) for entry in node.entries for part in (entry.key, entry.value)]
        runs = [step.run for step in steps]
        optional = [entry.optional for entry in node.entries]
        entries = list(zip(runs[::2], runs[1::2], optional, strict=True))
        return _plan_collection_literal(lambda frame: _evaluate_map_literal(frame, entries), steps, 30)

    def plan_object_literal(self, node: syntax.ObjectLiteral) -> CompiledEvalStep:
        steps = [self.plan_node(entry.value) for entry in node.entries]
        keys = [
            json_key_for_cel_field(node.type, entry.key.value)
            for entry in node.entries
            if isinstance(entry.key, syntax.Literal)
        ]
        entries = [
            (build_constant_evaluator(key).run, step.run, entry.optional)
            for key, step, entry in zip(keys, steps, node.entries, strict=True)
        ]
        return CompiledEvalStep(
            lambda frame: _evaluate_map_literal(frame, entries), 40 + sum(step.cost for step in steps)
        )

    def plan_logical_operator(self, node: syntax.FunctionCall) -> CompiledEvalStep:
        """Plans `&&` or `||`. An error in one operand is ignored if another operand decides the result."""
        decisive = node.function == "_||_"
        steps = list(map(self.plan_node, node.arguments))  # a comprehension would take a stack frame
        costs = [0, *(step.cost for step in steps[1:])]
        tests = [
            wrap_with_bool_check(step.run, argument.type)
            for step, argument in zip(steps, node.arguments, strict=True)
        ]
        terms = tuple(zip(tests, costs, strict=True))

        def run(frame: Frame) -> Any:
            failure: EvaluationError | None = None
            for test, cost in terms:
                frame[0] -= cost
                try:
                    if test(frame) is decisive:
                        return decisive
                except CostExceeded:
                    raise
                except EvaluationError as error:
                    failure = failure or error
                    charge_work_budget(frame, IGNORED_ERROR_WORK)
            if failure:
                raise failure
            return not decisive

        return CompiledEvalStep(run, steps[0].cost)

    def plan_call_node(self, node: syntax.FunctionCall) -> CompiledEvalStep:
        if node.function in ("_&&_", "_||_"):
            return self.plan_logical_operator(node)
        if node.function in ("or", "orValue"):
            return self.plan_optional_or(node)
        arguments = node.arguments if node.target is None else [node.target, *node.arguments]
        steps = [self.plan_node(argument) for argument in arguments]
        return plan_call(node, arguments, steps)

    def plan_optional_or(self, node: syntax.FunctionCall) -> CompiledEvalStep:
        """Plans `a.or(b)` or `a.orValue(b)`. The call itself costs nothing, and `b` is evaluated only if `a`
        is empty.
        """
        assert node.target is not None
        first, second = self.plan_node(node.target), self.plan_node(node.arguments[0])
        unwrap = node.function == "orValue"

        def run(frame: Frame) -> Any:
            value = first.run(frame)
            if value is NONE:
                frame[0] -= second.cost
                return second.run(frame)
            return value.value if unwrap and type(value) is Optional else value

        return CompiledEvalStep(run, first.cost)


def _is_conditional(node: syntax.Node) -> bool:
    """Whether the node is a conditional (`a ? b : c`), possibly followed by field selections or indexing."""
    while True:
        if isinstance(node, syntax.Select):
            node = node.operand
        elif isinstance(node, syntax.FunctionCall) and node.function in _INDEX_OPERATORS:
            node = node.arguments[0]
        else:
            return isinstance(node, syntax.FunctionCall) and node.function == "_?_:_"


def _unwrap_optional_type(declared: Type) -> Type:
    """Returns the type inside an optional type. Other types are returned as they are."""
    return declared.parameters[0] if is_optional_type(declared) else declared


def json_key_for_cel_field(declared: Type, field: str) -> str:
    """Returns the JSON key for a field name, which may be escaped in expressions."""
    known = declared.fields.get(field) if declared.kind is Kind.OBJECT else None
    return known.key if known else field


def _plan_collection_literal(build: Run, steps: list[CompiledEvalStep], cost: int) -> CompiledEvalStep:
    if all(step.is_constant for step in steps):
        return build_constant_evaluator(build([]))
    return CompiledEvalStep(build, cost + sum(step.cost for step in steps))


def _evaluate_list_literal(frame: Frame, entries: list[tuple[Run, bool]]) -> list[Any]:
    built = []
    for run, optional in entries:
        value = run(frame)
        if optional:
            if type(value) is not Optional:
                raise EvaluationError(
                    f"cannot initialize optional list element from non-optional value {value}"
                )
            if value is NONE:
                continue
            value = value.value
        built.append(value)
    return built


def _evaluate_map_literal(frame: Frame, entries: list[tuple[Run, Run, bool]]) -> dict[Any, Any]:
    built: dict[Any, Any] = {}
    for get_key, get_value, optional in entries:
        key, value = get_key(frame), get_value(frame)
        if optional:
            if type(value) is not Optional:
                raise EvaluationError(
                    f"cannot initialize optional entry '{key}' from non-optional value {value}"
                )
            if value is NONE:
                built.pop(key, None)
                continue
            value = value.value
        try:
            built[key] = value
        except TypeError:
            raise EvaluationError(f"unsupported key type: {type_of(key).name}") from None
    return built


_PLANNERS_BY_NODE_TYPE: Final[dict[type[syntax.Node], Callable[..., CompiledEvalStep]]] = {
    syntax.FunctionCall: EvaluationPlanner.plan_call_node,
    syntax.Comprehension: plan_comprehension,
    syntax.ListLiteral: EvaluationPlanner.plan_list_literal,
    syntax.Literal: lambda _, node: build_constant_evaluator(node.value),
    syntax.MapLiteral: EvaluationPlanner.plan_map_literal,
    syntax.ObjectLiteral: EvaluationPlanner.plan_object_literal,
}
