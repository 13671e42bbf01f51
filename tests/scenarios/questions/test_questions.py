"""The three questions, on small clusters whose answers are known."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from kube import Cluster, Snapshot
from kube.api.resources import build_builtin_resource_table
from kube.client.typed import TypedClient
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.inputs.values import ReadyThreshold
from kube.scenarios.questions import live
from kube.scenarios.questions.answer import SimulationAnswer
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.questions.simulator import Simulator
from kube.scenarios.questions.survival import check_workloads_survive_outages
from kube.simulation import ClusterScript, LoopClock, NodeGroup, loop
from tests.scenarios.objects import budget, pod_spec, workload

pytestmark = pytest.mark.long

BARE = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare"}, "spec": pod_spec(nodeName="node-0")}
URGENT = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "urgent"},
    "value": 9,
}
QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": {"name": "few"},
    "spec": {"hard": {"pods": "5"}},
}
APART = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "kubernetes.io/hostname"}
        ]
    }
}


class Dumped:
    """The dump of a cluster with these objects, and four nodes with 4 CPUs each."""

    def __init__(self, folder: Path, *objects: Any, zones: tuple[str, ...] = ("a", "b")) -> None:
        async def main() -> bytes:
            script = ClusterScript(nodes=(NodeGroup(count=4, capacity={"cpu": 4}, zones=zones),))
            async with Cluster(simulation=script, clock=LoopClock(1_800_000_000), seed=1) as cluster:
                for obj in objects:
                    await cluster.client.create(obj)
                    await asyncio.sleep(5)
                return (
                    await live.dump_cluster(
                        TypedClient(
                            cluster.loopback.admin_transport(), resources=build_builtin_resource_table()
                        )
                    )
                )[0]

        (folder / "dump.json").write_bytes(loop.run(main()))
        origin = SourceCluster.from_snapshot(Snapshot.load(folder / "dump.json"))
        self.simulator = Simulator(origin=origin, dump=folder / "dump.json", folder=folder)

    def survival(self, needed: str = "1") -> SimulationAnswer:
        return check_workloads_survive_outages(self.simulator, ReadyThreshold(needed))


def test_replicas_in_two_zones_survive_but_not_with_all_of_them(tmp_path: Path) -> None:
    dump = Dumped(
        tmp_path,
        workload("web", 4),
        workload("agent", None, "DaemonSet"),
        budget("web", "web", maxUnavailable=1),
    )
    assert (
        dump.survival().summary
        == "Yes: 1 workload survived the loss of 2 zones and the drain of 4 nodes, one at a time."
    )
    assert dump.survival("75%").rows == (("deployment/web", "loss of zone a, b", "2/4", "yes"),)


def test_replicas_that_find_no_room_are_mentioned(tmp_path: Path) -> None:
    answer = Dumped(tmp_path, workload("web", 4, cpu="3")).survival()
    assert answer.outcome == "holds"
    assert "not replaced: deployment/web (loss of zone a)" in answer.reasons[0]


def test_single_replicas_bare_pods_and_strict_budgets_do_not_survive(tmp_path: Path) -> None:
    answer = Dumped(
        tmp_path, BARE, workload("strict", 2), budget("none", "strict", maxUnavailable=0)
    ).survival()
    assert answer.outcome == "fails"
    rows = {(name, event.partition(" node-")[0], replaced) for name, event, _, replaced in answer.rows}
    assert rows == {
        ("pod/bare", "loss of zone a", "no"),
        ("pod/bare", "drain of", "no"),
        ("deployment/strict", "blocked drain of", "no"),
    }
    assert "The disruption budget none needs 2" in "".join(answer.reasons)


@pytest.mark.parametrize(
    ("objects", "zones", "reason"),
    [([], (), "[no-zone]"), ([workload("huge", cpu="9")], ("a", "b"), "from the start: deployment/huge")],
)
def test_an_untested_case_gives_no_positive_verdict(
    objects: list[Any], zones: tuple[str, ...], reason: str, tmp_path: Path
) -> None:
    answer = Dumped(tmp_path, workload("web", 4), *objects, zones=zones).survival()
    assert answer.outcome == "unchecked"
    assert reason in answer.reasons[0]


@pytest.mark.parametrize(
    ("objects", "outcome", "row"),
    [
        ([workload("web", 2, cpu="1500m")], "holds", ("6", "cpu")),
        ([workload("web", 4, cpu="3")], "fails", ("0", "cpu")),
        ([QUOTA, workload("web", 2)], "holds", ("3", "quota")),
        ([workload("web", 1, affinity=APART)], "holds", ("3", "nodes that it may use")),
        (
            [URGENT, workload("low", 4, cpu="3"), workload("web", 1, priorityClassName="urgent")],
            "holds",
            ("3", "cpu"),
        ),
        ([workload("web", 1, schedulerName="volcano")], "unchecked", ("0", "not known")),
    ],
    ids=["cpu", "full", "quota", "anti-affinity", "no preemption", "no scheduler"],
)
def test_fit_counts_how_many_more_replicas_fit(
    objects: list[Any], outcome: str, row: tuple[str, str], tmp_path: Path
) -> None:
    dump = Dumped(tmp_path, *objects)
    answer = compute_headroom(dump.simulator, "deploy/web")
    assert (answer.outcome, answer.rows[0][2:]) == (outcome, row)


@pytest.mark.parametrize(
    ("objects", "outcome", "needed"),
    [
        ([workload("web", 6), workload("agent", None, "DaemonSet")], "holds", "2"),
        ([workload("web", 3, cpu="100m", affinity=APART)], "holds", "3"),
        ([BARE, workload("web", 1, nodeSelector={"kubernetes.io/hostname": "node-3"})], "holds", "2"),
        ([workload("web", 5, cpu="3")], "fails", "4"),
    ],
    ids=["cpu", "anti-affinity", "pods that can't move", "too few already"],
)
def test_the_minimum_number_of_nodes_is_found(
    objects: list[Any], outcome: str, needed: str, tmp_path: Path
) -> None:
    dump = Dumped(tmp_path, *objects)
    answer = find_fewest_nodes(dump.simulator)
    assert (answer.outcome, answer.rows[0][1:]) == (outcome, ("4", needed))


async def test_the_masking_of_a_dump_can_be_turned_off() -> None:
    async with Cluster(nodes=0, controllers=()) as cluster:
        await cluster.client.create(QUOTA | {"metadata": {"name": "a", "annotations": {"token": "hunter"}}})
        client = TypedClient(cluster.loopback.admin_transport(), resources=build_builtin_resource_table())
        for mask in (False, True):
            assert (b"hunter" in (await live.dump_cluster(client, mask=mask))[0]) != mask
