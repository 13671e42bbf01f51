"""Answers about generated clusters. A yes survives an independent check, and less information never gives one."""

import os
import random
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from kube.scenarios.inputs.values import ReadyThreshold
from kube.scenarios.questions.answer import SimulationAnswer
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.questions.simulator import Simulator
from kube.scenarios.questions.survival import check_workloads_survive_outages
from kube.scenarios.trial import Trial
from tests.scenarios.questions import dumps
from tests.scenarios.questions.dumps import Tree

pytestmark = pytest.mark.long

SEEDS = range(int(os.environ.get("SEEDS", "5")))
"""For a longer search, set the environment variable SEEDS to a larger number."""
NODE_MILLICPUS = 4000
QUESTIONS: dict[str, Callable[[Simulator], SimulationAnswer]] = {
    "survive": lambda simulator: check_workloads_survive_outages(simulator, ReadyThreshold("1")),
    "fit": lambda simulator: compute_headroom(simulator, "deployment/web"),
    "fewest-nodes": find_fewest_nodes,
}
OMITTED_KINDS = (
    {"PodDisruptionBudget"},
    {"ResourceQuota"},
    {"PersistentVolume"},
    {"PersistentVolume", "PersistentVolumeClaim"},
    {"ReplicaSet"},
    {"Job"},
    {"Pod"},
)
"""What users leave out of ``kubectl get``."""


class Generated:
    """A random cluster. It keeps the truth about each application apart from the dump."""

    def __init__(self, seed: int) -> None:
        self.rng = rng = random.Random(seed)
        self.zones = {f"n{number}": "ab"[number % 2] for number in range(rng.randint(3, 5))}
        self.tainted = {name for name in list(self.zones)[2:] if rng.random() < 0.3}
        self.free = dict.fromkeys(self.zones, NODE_MILLICPUS)
        self.size: dict[str, int] = {}
        self.allowed: dict[str, set[str]] = {}
        self.places: dict[str, list[str]] = {}
        self.objects = [
            dumps.node(name, zone, taints=[dumps.TAINT] * (name in self.tainted))
            for name, zone in self.zones.items()
        ]
        self.is_strict = rng.random() < 0.25
        self.objects.append(dumps.budget("web", 0 if self.is_strict else 1))
        self._add_deployment("web", rng.randint(2, 4), sidecar=rng.choice((0, 700, 1500)))
        if rng.random() < 0.5:
            self._add_deployment("api", rng.randint(2, 4), sidecar=rng.choice((0, 1000)), tolerates=True)
        if rng.random() < 0.35:
            self._add_deployment("files", rng.randint(2, 4), zone="a")
        if rng.random() < 0.5:
            self.objects += dumps.job("batch", self._place("batch", 1500, 1)[0], 1500)
        if rng.random() < 0.25:
            spec = {
                "containers": [dumps.container("main", 300)],
                "restartPolicy": rng.choice(("Always", "Never")),
            }
            self.objects.append(
                dumps.pod("bare", self._place("bare", 300, 1)[0], spec, {"labels": {"app": "bare"}})
            )

        self.spare_pods = {5: -2, 6: 0}.get(seed % 7, 1000)
        self.objects.append(dumps.quota(sum(map(len, self.places.values())) + self.spare_pods))

    def _add_deployment(
        self, name: str, replicas: int, sidecar: int = 0, zone: str = "", tolerates: bool = False
    ) -> None:
        size = self.rng.choice((500, 1000, 1500))
        places = self._place(name, size + sidecar, replicas, zone, tolerates)
        more = {"tolerations": [dumps.TAINT] * tolerates, **(dumps.mounting(name) if zone else {})}
        self.objects += dumps.deployment(name, places, size, sidecar, **more)
        self.objects += dumps.zonal_volume(name, zone) if zone else []

    def _place(self, name: str, size: int, count: int, zone: str = "", tolerates: bool = False) -> list[str]:
        """Returns a node for each pod, or "" for those that find none."""
        allowed = {
            each
            for each in self.zones
            if zone in ("", self.zones[each]) and (tolerates or each not in self.tainted)
        }
        self.size[name], self.allowed[name], self.places[name] = size, allowed, []
        for _ in range(count):
            fitting = sorted(each for each in allowed if self.free[each] >= size)
            zones = {self.zones.get(each) for each in self.places[name]}
            spread = [each for each in fitting if self.zones[each] not in zones and self.rng.random() < 0.9]
            self.places[name].append(on := self.rng.choice(spread or fitting or [""]))
            if on:
                self.free[on] -= size
        return self.places[name]

    def check_placement(self, trial: Trial, *, is_complete: bool) -> None:
        """Checks the final placement with the true sizes, whatever the simulated pods request."""
        nodes = {node.metadata.name for node in trial.nodes}
        placed = [
            (pod.metadata.labels["app"], pod.spec.node_name)
            for pod in trial.pods
            if pod.status.phase == "Running" and pod.metadata.deletion_timestamp is None
        ]
        assert all(on in self.allowed[app] & nodes for app, on in placed)
        assert all(
            sum(self.size[app] for app, on in placed if on == name) <= NODE_MILLICPUS for name in nodes
        )
        if is_complete:
            assert Counter(app for app, _ in placed) == {
                app: len(places) for app, places in self.places.items()
            }


def ask(question: str, objects: list[Tree], folder: Path) -> tuple[SimulationAnswer, list[Trial]]:
    trials = []

    class Recording(Simulator, frozen=True):
        def run(self, *arguments: Any, **options: Any) -> Trial:
            trials.append(super().run(*arguments, **options))
            return trials[-1]

    return QUESTIONS[question](dumps.simulator(folder, objects, Recording)), trials


def check_yes(question: str, cluster: Generated, answer: SimulationAnswer, trials: list[Trial]) -> None:
    for trial in trials:
        cluster.check_placement(trial, is_complete=question == "fewest-nodes")
    if question == "fewest-nodes":
        assert answer.summary.startswith(
            f"{len(trials[0].nodes)} of {len(cluster.zones)} nodes hold all pods."
        )
    elif question == "fit":
        assert cluster.spare_pods > 0
        assert int(answer.rows[0][2]) == sum(
            cluster.free[each] // cluster.size["web"] for each in cluster.allowed["web"]
        )
    else:
        assert not cluster.is_strict
        for app in cluster.places.keys() - {"batch"}:
            assert {cluster.zones[on] for on in cluster.places[app] if on} == {"a", "b"}


@pytest.mark.parametrize("question", QUESTIONS)
def test_a_positive_verdict_is_true_and_a_negative_one_never_turns_positive(
    question: str, tmp_path: Path
) -> None:
    outcomes = Counter[str]()
    for seed in SEEDS:
        cluster = Generated(seed)  # pytest --showlocals shows the seed of a failure
        answer, trials = ask(question, cluster.objects, tmp_path)
        outcomes[answer.outcome] += 1
        inputs = {
            f"{each['kind'].lower()}/{each['metadata']['name']}"
            for each in cluster.objects
            if each["kind"] in ("Node", "Pod")
        }
        assert Counter(each.subject for each in answer.ledger if each.subject in inputs) == dict.fromkeys(
            inputs, 1
        )
        if answer.outcome == "holds":
            check_yes(question, cluster, answer, trials)
        elif answer.outcome == "fails":
            present = {each["kind"] for each in cluster.objects}
            possible = [each for each in OMITTED_KINDS if each <= present]
            for kinds in possible if "SEEDS" in os.environ else [cluster.rng.choice(possible)]:
                rest = [each for each in cluster.objects if each["kind"] not in kinds]
                assert ask(question, rest, tmp_path)[0].outcome != "holds", kinds
    assert min(outcomes["holds"], outcomes["fails"]) >= 2, outcomes
