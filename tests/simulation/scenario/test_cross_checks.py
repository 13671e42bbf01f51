"""An answer that contradicts arithmetic is an error, never a result."""

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kube.cli.errors import CommandError
from kube.cli.simulate.process import report_contradictions
from kube.simulation.questions.fewest_nodes import find_fewest_nodes
from kube.simulation.questions.headroom import compute_headroom
from kube.simulation.questions.simulator import Simulator
from kube.simulation.scenario.cross_checks import ContradictionError, check_steps
from kube.simulation.scenario.result import StepResult
from kube.simulation.scenario.trial import Trial
from tests.simulation.questions.dumps import budget, deployment, node, simulator

FULL = [node("a1", "a"), node("b1", "b"), *deployment("web", ["a1", "b1"], 3000), budget("web")]


def test_a_step_is_not_complete_while_one_of_its_nodes_is_blocked() -> None:
    whole, part = (
        StepResult(what="drain in turn", begin=0, end=9),
        StepResult(what="remove old", begin=0, end=9, node="old"),
    )
    check_steps([whole, part])
    with pytest.raises(ContradictionError, match='"remove old" was blocked'):
        check_steps([replace(whole, completed=True), part])


def test_fewer_nodes_than_the_requests_need_are_a_contradiction(tmp_path: Path) -> None:
    class RemovesTooMuch(Simulator, frozen=True):
        def run(self, *arguments: Any, **options: Any) -> Trial:
            trial = super().run(*arguments, **options)
            whole, first, second = trial.result.steps
            return replace(
                trial, result=replace(trial.result, steps=(whole, replace(first, completed=True), second))
            )

    with pytest.raises(
        ContradictionError, match="1 nodes were found to suffice, but the requests for cpu need 2"
    ):
        find_fewest_nodes(simulator(tmp_path, FULL, RemovesTooMuch))


def test_more_replicas_than_the_room_allows_are_an_error_with_a_status_of_its_own(tmp_path: Path) -> None:
    class HidesRoom(Simulator, frozen=True):
        def run(self, *arguments: Any, inspect: Any) -> Trial:
            return super().run(
                *arguments,
                inspect=lambda cluster, trial: inspect(cluster, replace(trial, nodes=trial.nodes[1:])),
            )

    asking = simulator(tmp_path, [node("a1", "a"), node("b1", "b"), *deployment("web", ["a1"])], HidesRoom)
    with (
        pytest.raises(CommandError, match=r"8 replicas were found to fit.*This is a bug") as caught,
        report_contradictions(),
    ):
        compute_headroom(asking, "deployment/web")
    assert caught.value.exit_code == 70
