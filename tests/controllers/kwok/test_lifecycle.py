"""Which Stage comes next, and when."""

import json
from collections import Counter

import msgspec
import pytest

from kube.apimachinery.yaml import yaml_to_json
from kube.base.chance import SeededRandom
from kube.controllers.kwok.expressions import CelEvaluator, StageExpressionError, evaluate_jq
from kube.controllers.kwok.lifecycle import (
    ObjectWithExpressionResults,
    StageLifecycle,
    apply_finalizer_changes,
    compute_stage_delay,
    render_patch,
)
from kube.controllers.kwok.stage import Stage, StageFinalizerChanges, StagePatch, StageSpec

NOW = 1_700_000_000.0
CPU = "self.spec.containers[0].resources.requests.cpu"
CONDITIONS = CelEvaluator(lambda: NOW, SeededRandom(1))
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "spec": {"containers": [{"name": "web", "resources": {"requests": {"cpu": "1500m"}}}]},
    "metadata": {
        "name": "web",
        "creationTimestamp": "2023-11-14T22:13:10Z",
        "labels": {"app": "web"},
        "annotations": {"late": "90s", "heavy": "7", "when": "2023-11-14T22:14:20Z"},
    },
    "status": {"phase": "Pending", "conditions": [{"type": "Ready", "status": "False"}]},
}


def stage(text: str, name: str = "s") -> Stage:
    spec = msgspec.json.decode(yaml_to_json(f"resourceRef: {{kind: Pod}}\n{text}".encode()), type=StageSpec)
    return Stage(name, spec)


def subject(lifecycle: StageLifecycle) -> ObjectWithExpressionResults:
    encoded, queries = json.dumps(POD).encode(), lifecycle.queries
    return ObjectWithExpressionResults(
        encoded, queries.results_by_expression(evaluate_jq(queries.program, encoded)), CONDITIONS
    )


def expression(key: str, operator: str, *values: str) -> str:
    return f"selector: {{matchExpressions: [{json.dumps({'key': key, 'operator': operator, 'values': values})}]}}"


@pytest.mark.parametrize(
    ("fits", "selector"),
    [
        (False, ""),
        (True, "selector: {}"),
        (True, "selector: {matchLabels: {app: web}}"),
        (False, "selector: {matchLabels: {app: db}}"),
        (False, "selector: {matchAnnotations: {late: x}}"),
        (True, expression(".status.phase", "In", "Pending", "Running")),
        (True, expression(".metadata.deletionTimestamp", "DoesNotExist")),
        (False, expression(".metadata.deletionTimestamp", "Exists")),
        (True, expression('.status.conditions.[] | select( .type == "Ready" ) | .status', "NotIn", "True")),
        (True, expression(".metadata.ownerReferences.[].kind", "NotIn", "Job")),
        (True, "selector: {matchExpressions: [{jq: {key: .status.phase, operator: Exists}}]}"),
        (True, "selector: {matchExpressions: [{cel: {expression: self.status.phase == 'Pending'}}]}"),
        (False, "selector: {matchExpressions: [{cel: {expression: self.status.gone == 'Pending'}}]}"),
        (True, "selector: {matchExpressions: [{cel: {expression: self.SinceSecond() == 10.0}}]}"),
        (True, "selector: {matchExpressions: [{cel: {expression: UnixSecond(Now()) > 1.6e9}}]}"),
        (True, f"selector: {{matchExpressions: [{{cel: {{expression: '{CPU} > Quantity(\"1\") * 1'}}}}]}}"),
    ],
)
def test_selectors_choose_the_stage(fits, selector):
    lifecycle = StageLifecycle([stage(selector)], CONDITIONS)
    assert (lifecycle.select_stage(subject(lifecycle), SeededRandom(1)) is not None) is fits


def test_weights_choose_among_stages():
    texts = (
        "weight: 1",
        "weight: 0",
        "weight: 1\nweightFrom: {expressionFrom: .metadata.annotations.heavy}",
    )
    lifecycle = StageLifecycle(
        [stage(f"selector: {{}}\n{text}", str(at)) for at, text in enumerate(texts)], CONDITIONS
    )
    chance, found = SeededRandom(1), subject(lifecycle)
    counts = Counter(lifecycle.select_stage(found, chance).name for _ in range(800))
    assert counts["1"] == 0
    assert 5 < counts["2"] / counts["0"] < 10


@pytest.mark.parametrize(
    ("text", "shortest", "longest"),
    [
        ("", 0, 0),
        ("durationMilliseconds: 1000", 1, 1),
        ("durationMilliseconds: 1000\n  jitterDurationMilliseconds: 5000", 1, 5),
        ("durationMilliseconds: 5000\n  jitterDurationMilliseconds: 1000", 1, 1),
        ("durationMilliseconds: 1000\n  durationFrom: {expressionFrom: .metadata.annotations.late}", 90, 90),
        ("durationFrom: {cel: {expression: 'duration(self.metadata.annotations.late)'}}", 90, 90),
        ("durationFrom: {cel: {expression: '2000000000'}}", 2, 2),
        ("durationMilliseconds: 1000\n  durationFrom: {jq: {expression: .metadata.annotations.gone}}", 1, 1),
        (
            "durationMilliseconds: 1000\n  jitterDurationFrom: {expressionFrom: .metadata.annotations.when}",
            1,
            60,
        ),
    ],
)
def test_stages_are_delayed(text, shortest, longest):
    lifecycle = StageLifecycle(
        [stage(f"selector: {{}}\ndelay:\n  {text or 'durationMilliseconds: 0'}")], CONDITIONS
    )
    chance, found = SeededRandom(1), subject(lifecycle)
    seconds = [compute_stage_delay(lifecycle.stages[0], found, NOW, chance) for _ in range(50)]
    assert shortest <= min(seconds) <= max(seconds) <= longest
    assert longest == shortest or max(seconds) - min(seconds) > (longest - shortest) / 2


def test_patches_and_finalizers():
    found = subject(StageLifecycle([], CONDITIONS))
    patch = StagePatch("phase: {{ upper .metadata.name }}", root="status")
    assert render_patch(patch, found, {}) == {"status": {"phase": "WEB"}}
    patch = StagePatch("[{op: add, path: /a, value: 1}]", root="spec", type="json")
    assert render_patch(patch, found, {}) == [{"op": "add", "path": "/spec/a", "value": 1}]
    change = msgspec.convert(
        {"add": [{"value": "a"}, {"value": "b"}], "remove": [{"value": "c"}]}, StageFinalizerChanges
    )
    assert apply_finalizer_changes(change, ["c", "a", "d"]) == ["a", "d", "b"]
    assert apply_finalizer_changes(StageFinalizerChanges(empty=True), ["c"]) == []


@pytest.mark.parametrize(
    "selector",
    [
        expression(".status |", "Exists"),
        "selector: {matchExpressions: [{cel: {expression: self.status ==}}]}",
        "selector: {matchExpressions: [{cel: {expression: PodRequests(self) > 1}}]}",
    ],
)
def test_an_invalid_expression_is_refused(selector):
    with pytest.raises(StageExpressionError):
        StageLifecycle([stage(selector)], CONDITIONS)
