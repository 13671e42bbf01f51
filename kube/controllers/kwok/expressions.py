"""Compiles and evaluates the jq and CEL expressions in Stages.

All jq expressions for one kind are combined into a single program, so that each object is parsed once.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

lazy import jq

from kube.base.cache import memoize
from kube.base.chance import SeededRandom
from kube.base.extras import build_pip_install_command
from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError
from kube.cel.types import DYN
from kube.controllers.kwok.cel_functions import build_cel_functions, convert_quantities


class StageExpressionError(ValueError):
    """An expression cannot be compiled."""


class JqQueries:
    """Combines several jq expressions into one jq program. Each expression evaluates to a list of its
    non-null outputs, or to None if it fails.
    """

    def __init__(self, expressions: Iterable[str]) -> None:
        """Raises ExpressionError if an expression does not compile."""
        self._expressions = tuple(dict.fromkeys(expressions))
        for each in self._expressions:
            _compile_jq(each)
        parts = [f"(try [{each}] catch null)" for each in self._expressions]
        self.program = f"[{','.join(parts)}]"
        _compile_jq(self.program)

    def results_by_expression(self, found: Sequence[Any]) -> dict[str, Sequence[Any] | None]:
        return {
            expression: None if result is None else [value for value in result if value is not None]
            for expression, result in zip(self._expressions, found, strict=True)
        }


def evaluate_jq(program: str, obj: bytes) -> Any:
    """Returns the first result of a jq program for a JSON object."""
    return _compile_jq(program).input_text(obj.decode()).first()


@memoize(64)
def _compile_jq(expression: str) -> Any:
    try:
        return jq.compile(expression)
    except ModuleNotFoundError:
        raise StageExpressionError(f"Stages need the package jq: {build_pip_install_command('jq')}") from None
    except ValueError as error:
        raise StageExpressionError(f"{expression}: {error}") from None


class CelEvaluator:
    """Compiles and evaluates CEL expressions in which ``self`` is the object."""

    def __init__(self, now: Callable[[], float], rng: SeededRandom) -> None:
        self._now, self._rng = now, rng
        self._program = memoize(1024)(self._compile)

    def check(self, expression: str) -> None:
        """Raises ExpressionError if the expression does not compile."""
        try:
            self._program(expression)
        except CompileError as error:
            raise StageExpressionError(str(error)) from None

    def evaluate(self, expression: str, tree: Mapping[str, Any]) -> Any:
        """Evaluates the expression with ``tree`` as ``self``. Raises EvaluationError if it fails."""
        if (tree.get("apiVersion"), tree.get("kind")) in (("v1", "Pod"), ("v1", "Node")):
            tree = convert_quantities(tree)
        return self._program(expression).evaluate({"self": tree})[0]

    @cached_property
    def _environment(self) -> CelEnvironment:
        return CelEnvironment({"self": DYN}, functions=build_cel_functions(self._now, self._rng))

    def _compile(self, expression: str) -> Any:
        return self._environment.compile(expression)
