"""Decides which Stage applies to an object next, when it runs, and what it changes.

Modelled on pkg/utils/lifecycle in kubernetes-sigs/kwok.
"""

import random
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from kube.apimachinery.quantity import NANO
from kube.apimachinery.time import TimeError, duration_seconds, to_seconds
from kube.apimachinery.yaml import yaml_to_json
from kube.cel.errors import EvaluationError
from kube.controllers.kwok.expressions import CelEvaluator, JqQueries
from kube.controllers.kwok.go_template import render
from kube.controllers.kwok.stage import (
    CelExpressionSpec,
    ExpressionFrom,
    JqQuerySpec,
    Stage,
    StageFinalizerChanges,
    StagePatch,
)
from kube.controllers.kwok.template_expressions import Functions

_UNSET: Final = -1


class ObjectWithExpressionResults:
    """An API object, together with the results of evaluating the expressions of KWOK's Stages on it."""

    def __init__(
        self, encoded: bytes, found: Mapping[str, Sequence[Any] | None], conditions: CelEvaluator
    ) -> None:
        """``encoded`` is the object's JSON. ``found`` maps each jq expression to its results for this object."""
        self.tree: dict[str, Any] = msgspec.json.decode(encoded)
        self._found = found
        self._conditions = conditions

    def jq_results(self, expression: str) -> Sequence[Any] | None:
        return self._found[expression]

    def evaluate_cel(self, expression: str) -> Any:
        """Evaluates a CEL expression for the object. Raises EvaluationError if it fails."""
        return self._conditions.evaluate(expression, self.tree)


class StageLifecycle:
    """The Stages for one kind."""

    def __init__(self, stages: Iterable[Stage], conditions: CelEvaluator) -> None:
        """Raises ExpressionError if an expression in a Stage does not compile."""
        self.stages = [stage for stage in stages if stage.spec.selector is not None]
        self.conditions = conditions
        queries = []
        for each in _iter_expressions(self.stages):
            if isinstance(each, CelExpressionSpec):
                conditions.check(each.expression)
            else:
                queries.append(each)
        self.queries = JqQueries(queries)

    def select_stage(self, subject: ObjectWithExpressionResults, rng: random.Random) -> Stage | None:
        """Picks one of the KWOK Stages that match the object, at random by weight."""
        fitting = [stage for stage in self.stages if _stage_matches(stage, subject)]
        if len(fitting) < 2:
            return fitting[0] if fitting else None
        weights = [_compute_stage_weight(stage, subject) for stage in fitting]
        if not any(weight > 0 for weight in weights):
            # No weight is positive. Prefer the Stages whose weight is at least valid.
            known = [stage for stage, weight in zip(fitting, weights, strict=True) if weight != _UNSET]
            return rng.choice(known or fitting)
        return rng.choices(fitting, [max(weight, 0) for weight in weights])[0]


def compute_stage_delay(
    stage: Stage, subject: ObjectWithExpressionResults, now: float, rng: random.Random
) -> float:
    """Returns the seconds until the Stage runs."""
    spec = stage.spec.delay
    shortest = _resolve_duration(spec.duration_milliseconds or 0, spec.duration_from, subject, now)
    if shortest is None:
        return 0.0
    longest = None
    if spec.jitter_duration_milliseconds is not None or spec.jitter_duration_from is not None:
        longest = _resolve_duration(
            spec.jitter_duration_milliseconds, spec.jitter_duration_from, subject, now
        )
    if longest is None:
        return max(shortest, 0.0)
    return max(longest if longest <= shortest else rng.uniform(shortest, longest), 0.0)


def render_object(template: str, subject: ObjectWithExpressionResults, functions: Functions) -> Any:
    """Raises TemplateError or YamlError."""
    return msgspec.json.decode(yaml_to_json(render(template.strip(), subject.tree, functions).encode()))


def render_patch(patch: StagePatch, subject: ObjectWithExpressionResults, functions: Functions) -> Any:
    """Renders the patch template and nests it under ``patch.root``. Raises TemplateError or YamlError."""
    found = render_object(patch.template, subject, functions)
    if not patch.root:
        return found
    if patch.type == "json":
        return [{**each, "path": f"/{patch.root}{each['path']}"} for each in found]
    return {patch.root: found}


def apply_finalizer_changes(finalizers: StageFinalizerChanges, present: Sequence[str]) -> list[str]:
    removed = {each.value for each in finalizers.remove}
    kept = [] if finalizers.empty else [each for each in present if each not in removed]
    return [*kept, *[each.value for each in finalizers.add if each.value not in kept]]


def _iter_expressions(stages: Iterable[Stage]) -> Iterator[str | CelExpressionSpec]:
    """Yields all expressions in the Stages, with jq expressions as strings."""
    for stage in stages:
        spec = stage.spec
        if spec.selector is not None:
            for each in spec.selector.match_expressions:
                yield each.cel or each.as_jq_requirement.key
        for source in (spec.weight_from, spec.delay.duration_from, spec.delay.jitter_duration_from):
            if source is not None:
                yield source.cel or _jq_expression(source)


def _jq_expression(source: ExpressionFrom) -> str:
    return source.expression_from if source.jq is None else source.jq.expression


def _stage_matches(stage: Stage, subject: ObjectWithExpressionResults) -> bool:
    selector = stage.spec.selector
    assert selector is not None
    metadata: Mapping[str, Any] = subject.tree["metadata"]
    return (
        selector.match_labels.items() <= metadata.get("labels", {}).items()
        and selector.match_annotations.items() <= metadata.get("annotations", {}).items()
        and all(
            _jq_condition_holds(each.as_jq_requirement, subject)
            if each.cel is None
            else _cel_condition_holds(each.cel.expression, subject)
            for each in selector.match_expressions
        )
    )


def _cel_condition_holds(expression: str, subject: ObjectWithExpressionResults) -> bool:
    try:
        return subject.evaluate_cel(expression) is True
    except EvaluationError:
        return False


def _jq_condition_holds(condition: JqQuerySpec, subject: ObjectWithExpressionResults) -> bool:
    found = subject.jq_results(condition.key) or ()
    texts = [str(value).lower() if isinstance(value, bool) else str(value) for value in found]
    match condition.operator:
        case "In":
            return any(text in condition.values for text in texts)
        case "NotIn":
            return not any(text in condition.values for text in texts)
        case "Exists":
            return bool(texts)
    return not texts


def _compute_stage_weight(stage: Stage, subject: ObjectWithExpressionResults) -> int:
    spec = stage.spec
    if spec.weight_from is None:
        return spec.weight
    found = _evaluate_expression_from(spec.weight_from, subject)
    if found is None:
        return spec.weight
    try:
        return int(found)
    except TypeError, ValueError:
        return _UNSET


def _evaluate_expression_from(source: ExpressionFrom, subject: ObjectWithExpressionResults) -> Any:
    """Returns the expression's value, or None if it has no result or fails."""
    if source.cel is not None:
        with suppress(EvaluationError):
            return subject.evaluate_cel(source.cel.expression)
        return None
    return next(iter(subject.jq_results(_jq_expression(source)) or ()), None)


def _resolve_duration(
    milliseconds: int | None, source: ExpressionFrom | None, subject: ObjectWithExpressionResults, now: float
) -> float | None:
    """Returns a delay in seconds from the expression ``source``, which may yield a duration or a timestamp to
    wait for. Falls back to ``milliseconds``. Returns None if no delay is given.
    """
    default = None if milliseconds is None else milliseconds / 1000
    found = None if source is None else _evaluate_expression_from(source, subject)
    if source is not None and source.cel is not None and isinstance(found, int | float):
        return found / NANO  # CEL gives durations in nanoseconds
    if not isinstance(found, str):
        return default
    if not found:
        return None
    with suppress(ValueError):
        return to_seconds(found) - now  # type: ignore[arg-type]  # an unvalidated string
    with suppress(TimeError):
        return duration_seconds(found)  # type: ignore[arg-type]  # an unvalidated string
    return default
