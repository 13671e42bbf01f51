"""Expressions with the results, costs and estimates that Kubernetes 1.36 has for them.

`expressions.tsv` has the language, and `library/expressions.tsv` the functions that Kubernetes adds. A result
begins with `=`, an error at run time with `!`, and one of the compiler with `?`. Without variables of its
own, an expression has X.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kube.cel.costs import estimate_expression_cost
from kube.cel.environment import CelEnvironment
from kube.cel.errors import CompileError, EvaluationError
from kube.cel.library.formatting import format_cel_string
from kube.cel.types import DYN, Kind
from kube.cel.values import type_of

X = {
    "a": 1,
    "b": "s",
    "l": [1, 2, 3],
    "m": {"k": "v"},
    "t": True,
    "n": None,
    "f": 1.5,
    "o": [{"n": "a", "v": 1}, {"n": "b"}],
}


def rows() -> Iterator[Any]:
    folder = Path(__file__).parent
    for path in sorted(folder.rglob("expressions.tsv")):
        _, *lines = path.read_text(encoding="utf-8").splitlines()
        for number, line in enumerate(lines, 2):
            yield pytest.param(*line.split("\t"), id=f"{path.relative_to(folder)}:{number}")


@pytest.mark.parametrize(("source", "variables", "result", "cost", "least", "most"), list(rows()))
def test_expressions_behave_as_upstream(
    source: str, variables: str, result: str, cost: str, least: str, most: str
) -> None:
    outcome = outcome_of(source, json.loads(variables) if variables else {"x": X})
    assert outcome == (json.loads(f'"{result}"'), cost, least, most)


def outcome_of(source: str, values: dict[str, Any]) -> tuple[str, str, str, str]:
    try:
        program = CelEnvironment(dict.fromkeys(values, DYN)).compile(source)
    except CompileError as error:
        return f"? {error}", "", "", ""
    least, most = map(str, estimate_expression_cost(program.tree))
    try:
        value, cost = program.evaluate(values)
    except EvaluationError as error:
        return f"! {error}", "", least, most
    found = type_of(value)
    shown = f"<{found}>" if found.kind is Kind.OPAQUE else format_cel_string("%s", [value])
    return f"= {shown}", str(cost), least, most
