"""``--fit`` and ``--fewest-nodes`` agree with really doing what they answer."""

import json
import os
import random
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from kube.scenarios.inputs.files import LoadedScenario
from kube.scenarios.questions.answer import SimulationAnswer
from kube.scenarios.questions.headroom import compute_headroom
from tests.repetitions import sample
from tests.scenarios.objects import pod_spec, workload
from tests.scenarios.questions import dumps
from tests.scenarios.questions.dumps import Tree
from tests.scenarios.questions.test_properties import SEEDS, Generated, ask

pytestmark = pytest.mark.long

KINDS = ("Deployment", "Job", "StatefulSet", "Pod")
RULES = ("anti-affinity", "quota in scope", "quota out of scope", "nodeName", "none")
CLAIM = {
    "storageClassName": "fast",
    "accessModes": ["ReadWriteOnce"],
    "resources": {"requests": {"storage": "1Gi"}},
}
NODES = [dumps.COMPLETE, dumps.node("n0", "a"), dumps.node("n1", "b")]


def fit(folder: Path, objects: list[Tree], manifests: list[Tree]) -> SimulationAnswer:
    path = folder / "new.yaml"
    path.write_text("\n---\n".join(map(json.dumps, manifests)))
    return compute_headroom(dumps.simulator(folder, objects), path)


def build_manifests(kind: str, count: int, spec: dict[str, Any]) -> list[Tree]:
    if kind == "Pod":
        return [
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": f"new-{number}", "labels": {"app": "new"}},
                "spec": pod_spec(**spec),
            }
            for number in range(count)
        ]
    if kind == "Job":
        template = {"spec": pod_spec(**spec, restartPolicy="Never", activeDeadlineSeconds=600)}
        return [
            {
                "apiVersion": "batch/v1",
                "kind": "Job",
                "metadata": {"name": "new"},
                "spec": {"parallelism": count, "template": template},
            }
        ]
    manifest = workload("new", count, kind, **spec)
    if kind == "StatefulSet" and "nodeName" not in spec:
        manifest["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    return [manifest]


@pytest.mark.parametrize("seed", range(int(os.environ.get("SEEDS", sample(5, of=10)))))
def test_as_many_replicas_run_as_fit_says_and_no_more(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    kind = KINDS[seed % len(KINDS)]
    rule = RULES[seed % len(RULES)]
    objects = [
        *NODES,
        *dumps.cloud_storage(["n0", "n1"], rng.randint(2, 4)),
        *dumps.deployment("web", rng.choices(["n0", "n1"], k=2), rng.choice((500, 1000))),
    ]
    spec: dict[str, Any] = {"cpu": rng.choice(("700m", "1", "1500m"))}
    if rule == "nodeName":
        spec["nodeName"] = "n0"
    elif rule == "anti-affinity":
        term = {
            "topologyKey": dumps.ZONE,
            "labelSelector": {"matchLabels": {"job-name" if kind == "Job" else "app": "new"}},
        }
        spec["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    elif rule != "none":
        is_terminating = (kind == "Job") == (rule == "quota in scope")
        objects.append(dumps.quota(1 if is_terminating else 4))
        objects[-1]["spec"]["scopes"] = ["Terminating" if is_terminating else "NotTerminating"]
    answer = fit(tmp_path, objects, build_manifests(kind, 1, spec))
    assert answer.outcome == "holds", answer.reasons
    claimed = int(answer.rows[0][2])
    for count in (claimed, claimed + 1):
        steps = [{"at": 0, "apply": each} for each in build_manifests(kind, count, spec)]
        scenario = {"duration": 60, "pods": [{"script": {"run-time": "forever"}}], "steps": steps}
        pods = dumps.simulator(tmp_path, objects).run("real", scenario).pods
        assert (
            sum(pod.status.phase == "Running" and pod.metadata.name.startswith("new") for pod in pods)
            == claimed
        )


@pytest.mark.parametrize(("replicas", "outcome"), [(2, "holds"), (5, "fails")])
def test_the_workloads_of_a_file_must_fit_together(replicas: int, outcome: str, tmp_path: Path) -> None:
    manifests = [workload("api", replicas), workload("web", 2), workload("agent", None, "DaemonSet")]
    answer = fit(tmp_path, [*NODES, dumps.listed("Pod")], manifests)
    assert answer.outcome == outcome
    if outcome == "holds":
        assert [row[2] for row in answer.rows] == ["4", "4", "2"]


@pytest.mark.parametrize(
    "spec", [{"nodeName": "absent"}, {"nodeName": "n0", "cpu": "5"}], ids=["absent", "full"]
)
def test_no_replica_fits_on_a_named_node_that_cannot_run_it(spec: Tree, tmp_path: Path) -> None:
    assert fit(tmp_path, [*NODES, dumps.listed("Pod")], build_manifests("Pod", 1, spec)).outcome == "fails"


def test_a_job_asks_for_no_more_pods_than_its_completions(tmp_path: Path) -> None:
    (job,) = build_manifests("Job", 50, {})
    job["spec"]["completions"] = 2
    assert fit(tmp_path, [*NODES, dumps.listed("Pod")], [job]).summary == "8 replicas of job/new fit."


def test_all_pods_run_after_really_removing_the_spare_nodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    outcomes = Counter[bool]()
    for seed in SEEDS:
        cluster = Generated(seed)
        answer, trials = ask("fewest-nodes", cluster.objects, tmp_path)
        if answer.outcome != "holds":
            continue
        spare = [each.node for each in trials[0].result.steps if each.node and each.completed]
        outcomes[bool(spare)] += 1
        steps = [{"at": 200 * number, "remove": name} for number, name in enumerate(spare)]
        with monkeypatch.context() as patch:
            patch.setattr(LoadedScenario, "changes_only_nodes", False)  # this turns the shortcuts off
            real = dumps.simulator(tmp_path, cluster.objects).run("real", {"duration": 1000, "steps": steps})
            assert ask("fewest-nodes", cluster.objects, tmp_path)[0].summary == answer.summary
        cluster.check_placement(real, is_complete=True)
    assert outcomes[True]
