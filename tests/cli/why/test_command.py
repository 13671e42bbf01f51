"""What ``kube why`` prints, and how it refuses."""

import asyncio
import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from kube import Cluster
from kube.cli.main import kube
from kube.scheduler.explain import Explanation, NodeExplanation
from kube.scheduler.framework.status import SUCCESS, unschedulable
from kube.testing import KubeServer
from kube.why.answer import PodAnswer, WhyAnswer
from kube.why.decision import SchedulingDecision
from kube.why.evidence import WhyFinding
from kube.why.text import format_answer
from tests.cri.programs.workloads import build_pod
from tests.platforms.home import set_home


@pytest.fixture(autouse=True)
def _home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    set_home(monkeypatch, tmp_path)


def ask(*arguments: str) -> tuple[int, str]:
    done = CliRunner().invoke(kube, ["why", *arguments])
    return done.exit_code, done.output


def test_why_works_with_any_kubeconfig(kube_server: KubeServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBECONFIG")
    given = ("--kubeconfig", kube_server.kubeconfig)
    assert ask("nothing", *given) == (1, 'Error: pods "nothing" not found\n')
    code, text = ask("service/kubernetes", *given)
    assert code == 0
    assert text.startswith("Service default/kubernetes: there are no pods.\n\nNoSelector: ")
    code, text = ask("service/kubernetes", "--output", "json", *given)
    assert json.loads(text)["workload"]["kind"] == "Service"
    assert ask("..", *given)[0] == 1
    assert ask("service", "kubernetes", *given)[1] == ask("service/kubernetes", *given)[1]
    assert ask("pod", "a", "b", *given)[0] == 2


@pytest.mark.parametrize(
    ("server", "line"),
    [("", "Config not found"), ("https://127.0.0.1:1", "Connection refused")],
    ids=["no kubeconfig", "no cluster"],
)
def test_without_a_cluster_it_says_so(server: str, line: str, tmp_path: Path) -> None:
    path = tmp_path / "config"
    if server:
        entry = {"clusters": [{"name": "c", "cluster": {"server": server}}], "current-context": "c"}
        path.write_text(json.dumps(entry | {"contexts": [{"name": "c", "context": {"cluster": "c"}}]}))
    code, text = ask("web", "--kubeconfig", str(path))
    assert code == 1
    assert line.lower() in text.lower()
    assert len(text.splitlines()) == 1


def test_the_answer_fits_on_one_screen_for_5000_nodes() -> None:
    weights = dict.fromkeys("ABCDEFGH", 2)
    nodes = [
        NodeExplanation(f"a-long-name-of-a-node-{i}", unschedulable(f"reason {i % 9}"), {})
        for i in range(4000)
    ]
    fitting = [
        NodeExplanation(
            f"node-{i}",
            SUCCESS,
            dict.fromkeys(weights, 50),
            800,
            dict.fromkeys(weights, 7),
        )
        for i in range(1000)
    ]
    best = tuple(node.name for node in fitting)
    made = SchedulingDecision(Explanation((*fitting, *nodes), best, weights), "node-7", "12")
    noisy = WhyFinding("Error", "It \x1b[31mfailed " * 9, "Do this.", ("\x07" + "log " * 99,) * 5)
    answer = WhyAnswer(PodAnswer("web", "default", "Error", "0/1", "3", "5m", "node-7", (noisy,), made))
    text = list(format_answer(answer, 100))
    assert len(text) <= 40
    assert max(map(len, text)) <= 100
    assert all(line.isprintable() for line in text)
    assert ["total", "800", "800", "800"] in [line.split() for line in text]


@pytest.mark.parametrize(
    ("node", "line"),
    [
        ("b", "total 5 3 4"),
        ("a", "total 5 4 3"),
        ("c", "c did not fit: Insufficient cpu (NodeResourcesFit)."),
        ("d", "There was no node d."),
    ],
)
def test_another_node_can_be_compared(node: str, line: str) -> None:
    lacking = unschedulable("Insufficient cpu").said_by("NodeResourcesFit")
    scores = {"a": 5, "x": 4, "b": 3}
    nodes = [NodeExplanation(name, SUCCESS, {"A": score}, score, {"A": 0}) for name, score in scores.items()]
    explained = Explanation((*nodes, NodeExplanation("c", lacking)), ("a",), {"A": 1})
    pod = PodAnswer(
        "web", "default", "Running", "1/1", "0", "5m", "a", (), SchedulingDecision(explained, "a", "12")
    )
    assert line in [" ".join(each.split()) for each in format_answer(WhyAnswer(pod), 100, node)]


def test_a_node_that_does_not_fit_is_not_compared() -> None:
    """The scheduler has other plugins, or another program has chosen the node."""
    lacking = unschedulable("Insufficient cpu").said_by("NodeResourcesFit")
    nodes = (NodeExplanation("a", SUCCESS, {"A": 5}, 5, {"A": 0}), NodeExplanation("b", lacking))
    made = SchedulingDecision(Explanation(nodes, ("a",), {"A": 1}), "b", "12")
    text = "\n".join(
        format_answer(WhyAnswer(PodAnswer("web", "default", "Running", "1/1", "0", "5m", "b", (), made)), 100)
    )
    assert "Why b: in the known cluster state, the pod does not fit there." in text
    assert "b did not fit: Insufficient cpu" in text
    assert "CHOSEN" not in text


@pytest.mark.long
async def test_a_cluster_is_chosen_by_name_and_an_error_suggests_the_others() -> None:
    async with Cluster(name="empty"), Cluster(name="shop", manifests=build_pod()):
        for name, expected, part in (
            ("shop", 0, "Pod default/web"),
            ("empty", 1, "not found\nTo ask another running cluster, use --name shop.\n"),
            ("typo", 1, 'no cluster named "typo" is running'),
        ):
            code, text = await asyncio.to_thread(ask, "web", "--name", name)
            assert (code, part in text) == (expected, True), text


@pytest.mark.long
@pytest.mark.parametrize(
    ("policy", "exit_code", "reason"),
    [("OnFailure", 0, "MissingProgram:"), ("Never", 0, "143"), ("Never", 1, "Error:")],
)
async def test_a_job_is_explained_after_a_restart_without_its_program(
    tmp_path: Path, policy: str, exit_code: int, reason: str
) -> None:
    async def work(_: object) -> int:
        return exit_code or await asyncio.Event().wait()

    spec = {"template": build_pod(spec={"restartPolicy": policy})}
    if policy == "Never" and not exit_code:
        spec["backoffLimit"] = 0  # or a replacement, which lacks its program, would be explained
    del spec["template"]["kind"], spec["template"]["apiVersion"]
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "work"}, "spec": spec}
    async with Cluster(data_dir=tmp_path / "data", programs={"web": work}, manifests=job) as cluster:
        await cluster.client.wait_for(
            "job/work", lambda job: job.status.failed if exit_code else job.status.ready
        )
    text = ""
    async with Cluster(data_dir=tmp_path / "data", name="jobs"), asyncio.timeout(30):
        while reason not in text:
            await asyncio.sleep(0.5)
            _, text = await asyncio.to_thread(ask, "job/work", "--name", "jobs")
    assert "is simulated" not in text
    assert '"Status"' not in text


@pytest.mark.long
async def test_a_log_that_cannot_be_read_is_noted_without_json() -> None:
    pod = build_pod(command=["false"], spec={"restartPolicy": "Never"})
    async with Cluster(name="shop", manifests=pod) as cluster:
        await cluster.client.wait_for("pod/web", "Failed")
        await cluster.kill_node("node-0")
        _, text = await asyncio.to_thread(ask, "web", "--name", "shop")
    assert "Note: " in text
    assert '"Status"' not in text


def test_a_name_is_looked_up_only_without_a_kubeconfig(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    missing = str(tmp_path / "missing")
    monkeypatch.setenv("KUBECONFIG", missing)
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert "no cluster named" in ask("web", "--name", "typo")[1]
    assert "no cluster named" not in ask("web", "--name", "typo", "--kubeconfig", missing)[1]
    assert "no cluster named" not in ask("web")[1]
