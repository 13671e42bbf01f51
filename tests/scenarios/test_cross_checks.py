"""An answer that contradicts arithmetic is an error, never a result."""

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from kube import from_dict
from kube.api.helpers.resources import to_amounts
from kube.cli.errors import CommandError
from kube.cli.simulate.process import report_contradictions
from kube.scenarios import cross_checks
from kube.scenarios.cross_checks import ContradictionError, check_steps
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.questions.simulator import Simulator
from kube.scenarios.result import StepResult
from kube.scenarios.trial import Trial
from tests.scenarios.questions.dumps import budget, container, deployment, node, pod, simulator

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


def pods_of(*cpus: int) -> list[Any]:
    return [from_dict(pod("a", "a1", {"containers": [container("main", 1000 * each)]})) for each in cpus]


def rooms_of(*cpus: int) -> list[dict[str, int]]:
    return [to_amounts({"pods": "3", **({"cpu": str(each)} if each else {})}) for each in cpus]


@pytest.mark.parametrize(("cpus", "free"), [((), 4), ((1, 2), 1), ((3, 3), 0)])
def test_free_room_is_what_the_requests_leave(cpus: tuple[int, ...], free: int) -> None:
    found = cross_checks.compute_free_room([from_dict(node("a1", "a"))], pods_of(*cpus))
    assert found == [to_amounts({"cpu": str(free), "memory": "16Gi", "pods": str(110 - len(cpus))})]


@pytest.mark.parametrize(("rooms", "count"), [((5, 3, 0), 3), ((9, 1), 3), ((0, 0), 6)])
def test_replicas_are_counted_node_by_node_for_the_resources_that_nodes_list(rooms, count) -> None:
    assert cross_checks.count_replicas_in_room(rooms_of(*rooms), *pods_of(2)) == count


@pytest.mark.parametrize(
    ("cpus", "needed", "exhausted"),
    [
        ((), (0, ""), ""),
        ((4,), (1, "cpu"), ""),
        ((4, 1), (2, "cpu"), ""),
        ((4, 2, 1), (3, "cpu"), ""),
        ((3, 3, 1), (3, "cpu"), "cpu"),
        ((4, 2, 1, 1), (3, "cpu"), "cpu"),
        ((0,) * 13, (4, "pods"), "pods"),
    ],
)
def test_requests_give_a_lower_bound_on_the_nodes(cpus, needed, exhausted) -> None:
    rooms = rooms_of(1, 4, 0, 2)
    assert cross_checks.count_needed_nodes(rooms, pods_of(*cpus)) == needed
    assert cross_checks.find_exhausted_resource(rooms, pods_of(*cpus)) == exhausted


def test_a_removed_control_plane_node_and_a_completed_step_without_an_end_are_contradictions() -> None:
    with pytest.raises(ContradictionError, match="server was found to be removable"):
        cross_checks.check_control_plane_stays(["worker", "server"], {"server"})
    with pytest.raises(ContradictionError, match="never ended"):
        check_steps([StepResult(what="drain", begin=0, completed=True)])
