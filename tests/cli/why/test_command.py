"""What ``kube why`` prints, and how it refuses."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from kube.cli.main import kube
from kube.scheduler.explain import Explanation, NodeExplanation
from kube.scheduler.framework.status import SUCCESS, unschedulable
from kube.why.answer import Answer, PodAnswer
from kube.why.decision import SchedulingDecision
from kube.why.evidence import Finding
from kube.why.text import format_answer


def ask(*arguments: str) -> tuple[int, str]:
    done = CliRunner().invoke(kube, ["why", *arguments])
    return done.exit_code, done.output


def test_it_answers_for_any_kubeconfig(kube_kubeconfig: Path) -> None:
    given = ("--kubeconfig", str(kube_kubeconfig))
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
    noisy = Finding("Error", "It \x1b[31mfailed " * 9, "Do this.", ("\x07" + "log " * 99,) * 5)
    answer = Answer(PodAnswer("web", "default", "Error", "0/1", "3", "5m", "node-7", (noisy,), made))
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
    assert line in [" ".join(each.split()) for each in format_answer(Answer(pod), 100, node)]


def test_a_node_that_does_not_fit_is_not_compared() -> None:
    """The scheduler has other plugins, or another program has chosen the node."""
    lacking = unschedulable("Insufficient cpu").said_by("NodeResourcesFit")
    nodes = (NodeExplanation("a", SUCCESS, {"A": 5}, 5, {"A": 0}), NodeExplanation("b", lacking))
    made = SchedulingDecision(Explanation(nodes, ("a",), {"A": 1}), "b", "12")
    text = "\n".join(
        format_answer(Answer(PodAnswer("web", "default", "Running", "1/1", "0", "5m", "b", (), made)), 100)
    )
    assert "Why b: in the known cluster state, the pod does not fit there." in text
    assert "b did not fit: Insufficient cpu" in text
    assert "CHOSEN" not in text
