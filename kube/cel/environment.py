"""The package's entry point. An environment compiles expressions to programs, which can then be evaluated."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, Final

from kube.base.concurrency.cost import TooSlowForLoopError, charge_loop_work_budget, remaining_work_budget
from kube.cel import optionals, standard
from kube.cel.checker import Checker
from kube.cel.errors import (
    CompileIssue,
    ConstantFoldingError,
    CostExceeded,
    EvaluationError,
    NoSuchOverloadError,
    build_compile_error,
)
from kube.cel.functions import Overload
from kube.cel.interpreter.planner import EvaluationPlanner
from kube.cel.interpreter.steps import (
    MAX_WORK,
    WORK_PER_COST,
    CompiledEvalStep,
    Frame,
    build_constant_evaluator,
)
from kube.cel.library import functions as library
from kube.cel.syntax.parser import parse
from kube.cel.syntax.tree import Node
from kube.cel.types import Type
from kube.cel.unification import TypesTooComplexError
from kube.cel.validators import validate_literals

PER_CALL_LIMIT: Final = 1_000_000
"""The cost limit of one evaluation, as in Kubernetes."""
_COMPILE_COST_PER_CHARACTER: Final = 50
"""The estimated time to compile one character of a CEL expression, in the units of `kube.base.concurrency.cost`."""


def _group_by_name(functions: Iterable[Overload]) -> dict[str, tuple[Overload, ...]]:
    named: dict[str, list[Overload]] = {}
    for overload in functions:
        named.setdefault(overload.name, []).append(overload)
    return {name: tuple(overloads) for name, overloads in named.items()}


@cache
def _builtin_functions() -> dict[str, tuple[Overload, ...]]:
    return _group_by_name((*standard.FUNCTIONS, *optionals.FUNCTIONS, *library.FUNCTIONS))


def _type_name_constants(types: Mapping[str, Type]) -> dict[str, CompiledEvalStep]:
    """Returns the constant that each type name evaluates to in an expression."""
    return {name: build_constant_evaluator(Type(named.kind, named.name)) for name, named in types.items()}


_TYPE_NAMES: Final = _type_name_constants(standard.TYPES)


class Program:
    """A compiled expression. It can be evaluated any number of times."""

    def __init__(self, tree: Node, step: CompiledEvalStep, names: Sequence[str], size: int) -> None:
        self.tree = tree
        self._step = step
        self._names = names
        self._spare = [None] * (size - len(names) - 2)

    @property
    def result_type(self) -> Type:
        return self.tree.type

    def evaluate(self, values: Mapping[str, Any], budget: int = PER_CALL_LIMIT) -> tuple[Any, int]:
        """Returns the value and its cost. Raises EvaluationError, or CostExceeded if the budget is too small.

        The variables are JSON values, which are neither copied nor modified. When called through
        `kube.base.concurrency.offload`, a slow evaluation raises TooSlowForLoopError, so that it is rerun
        in a thread.
        """
        short = remaining_work_budget()
        if short is None:
            return self._evaluate_in_frame(values, budget, [budget, MAX_WORK])
        most, work = min(budget, short), short * WORK_PER_COST
        frame: Frame = [most, work]
        try:
            return self._evaluate_in_frame(values, most, frame)
        except CostExceeded:
            raise TooSlowForLoopError from None
        finally:
            charge_loop_work_budget(max(most - frame[0], (work - frame[1]) // WORK_PER_COST))

    def _evaluate_in_frame(self, values: Mapping[str, Any], budget: int, frame: Frame) -> tuple[Any, int]:
        frame[0] -= self._step.cost
        try:
            frame += [values[name] for name in self._names]
            frame += self._spare
            value = self._step.run(frame)
            if frame[0] < 0:
                raise CostExceeded("operation cancelled: actual cost limit exceeded")
        except KeyError as error:
            raise EvaluationError(f"no such attribute(s): {error.args[0]}") from None
        except AttributeError, TypeError:
            # Report a Python type error as a CEL error. It can occur despite type checking, because the
            # literal `[]` matches any list type.
            raise NoSuchOverloadError from None
        except RecursionError:
            raise EvaluationError("expression recursion limit exceeded") from None
        except EvaluationError as error:
            error.cost = budget - frame[0]
            raise
        return value, budget - frame[0]


class CelEnvironment:
    """The variables, types and functions that are available to expressions."""

    def __init__(
        self,
        variables: Mapping[str, Type],
        types: Mapping[str, Type] | None = None,
        functions: Sequence[Overload] = (),
        *,
        binds: bool = False,
    ) -> None:
        """`functions` are added to the built-in functions. `binds` enables the `cel.bind` macro."""
        self._binds = binds
        self.variables = dict(variables)
        self._functions = (
            _builtin_functions() | _group_by_name(functions) if functions else _builtin_functions()
        )
        self.types = standard.TYPES | dict(types or {})
        self._constants = _TYPE_NAMES | _type_name_constants(types or {})

    def extend(self, variables: Mapping[str, Type]) -> CelEnvironment:
        extended = CelEnvironment(self.variables | dict(variables), self.types, binds=self._binds)
        extended._functions = self._functions
        return extended

    def compile(self, source: str, without: Collection[str] = ()) -> Program:
        """Compiles an expression. Raises CompileError for a syntax or type error, or a call to a function in
        ``without``.

        Inside `offload`, raises TooSlowForLoopError if compiling would block the event loop for
        too long.
        """
        charge_loop_work_budget(_COMPILE_COST_PER_CHARACTER * len(source))
        tree = parse(source, binds=self._binds)
        functions = self._functions
        if without:
            functions = {name: each for name, each in functions.items() if name not in without}
        try:
            issues = Checker(self.variables, functions, self.types).run(tree) or validate_literals(tree)
            if issues:
                raise build_compile_error(source, issues)
            planner = EvaluationPlanner(self.variables, self._constants)
            step = planner.plan_node(tree)
        except RecursionError:
            raise build_compile_error(source, [CompileIssue(-1, "max recursion depth exceeded")]) from None
        except TypesTooComplexError as error:
            raise build_compile_error(source, [CompileIssue(-1, str(error))]) from None
        except EvaluationError as error:
            raise ConstantFoldingError(str(error)) from None
        return Program(tree, step, list(self.variables), planner.size)
