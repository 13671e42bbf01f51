"""How the questions turn the measurements of their runs into an answer."""

import json
from collections import Counter

import pytest
import yaml

from kube import from_dict
from kube.scenarios.inputs.values import ReadyThreshold
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.questions.simulator import Simulator
from kube.scenarios.questions.survival import check_workloads_survive_outages
from kube.scenarios.result import ControlPlaneLoss
from tests.scenarios.objects import workload
from tests.scenarios.questions.dumps import COMPLETE, deployment, listed, node, simulator
from tests.scenarios.questions.test_admission import count_quota, webhook
from tests.scenarios.results import (
    drain,
    gap,
    impact,
    input_pod,
    open_reasons,
    replicas,
    result,
    trial,
)

NODES = [node("a1", "a"), node("b1", "b"), node("b2", "b")]
WEB = input_pod()


def drains(*availability, first=None, pods=(WEB,), **fields):
    """A run that drains each node. Only the ``first`` drain has any effect."""
    steps = (
        drain(""),
        first or drain(completed=True),
        drain("b1", completed=True),
        drain("b2", completed=True),
    )
    return trial(result(*availability, steps=steps), *pods, input_nodes=list(map(from_dict, NODES)), **fields)


def replaying(folder, trials):
    """Returns a simulator whose runs have these outcomes, by name. In the others nothing happens."""

    class Replay(Simulator, frozen=True):
        def run(self, name, fields, **_):
            self.save(name, fields)
            return trials.get(name, trial(result()))

    return simulator(folder, NODES, Replay)


def survive(folder, drained, zone_b=None, needed="50%"):
    trials = {"drain-each-node": drained, "lose-zone-b": trial(zone_b or result())}
    return check_workloads_survive_outages(replaying(folder, trials), ReadyThreshold(needed))


TRIED = "the loss of 2 zones and the drain of 3 nodes, one at a time"


@pytest.mark.parametrize(
    ("drained", "zone_b", "summary", "rows"),
    [
        (
            drains(replicas(), first=drain("a1", impact(2), completed=True)),
            None,
            f"Yes: 1 workload survived {TRIED}.",
            [],
        ),
        (
            drains(replicas(), first=drain("a1", impact(1), completed=True)),
            None,
            f"No: 1 of 1 workload did not survive {TRIED}.",
            ["web|drain of a1|1/4|yes"],
        ),
        (
            drains(replicas()),
            result(replicas(gap(1, end=None))),
            f"No: 1 of 1 workload did not survive {TRIED}.",
            ["web|loss of zone b|1/4|no"],
        ),
        (
            drains(replicas()),
            result(replicas(gap(1), initial=3)),
            f"No: 1 of 1 workload did not survive {TRIED}.",
            ["web|loss of zone b|1/4|yes"],
        ),
        (
            drains(replicas(), first=drain(blocker="db")),
            None,
            "No: 1 drain did not complete.",
            ["db|blocked drain of a1|-|no"],
        ),
        (
            drains(replicas(), first=drain(blocker="web")),
            None,
            "No: 1 drain did not complete.",
            ["web|blocked drain of a1|-|no"],
        ),
        (
            drains(pods=[input_pod("pod/bare")]),
            None,
            f"No: 1 of 1 workload did not survive {TRIED}.",
            ["pod/bare|drain of a1|0/1|no"],
        ),
        (
            drains(replicas()),
            result(
                replicas(gap(0), name="unknown"), control_plane_loss=ControlPlaneLoss(at=30, nodes=("b1",))
            ),
            "No: the control plane does not survive the loss of a zone.",
            ["control plane|loss of zone b|-|no"],
        ),
        (
            drains(replicas(), first=drain(end=None)),
            None,
            f"Not all could be checked: 1 workload survived {TRIED}.",
            [],
        ),
    ],
)
def test_survival_names_what_fell_below_the_threshold(drained, zone_b, summary, rows, tmp_path):
    answer = survive(tmp_path, drained, zone_b)
    assert (answer.summary, list(map("|".join, answer.rows))) == (summary, rows)


@pytest.mark.parametrize(
    ("other", "pods", "reasons"),
    [
        ({"initial": 2}, [input_pod("db")], {}),
        ({"initial": 1}, [input_pod("db")], {"pod/db": "not-ready"}),
        ({"desired": 0}, [input_pod("db", "volume")], {}),
        ({"initial": 1}, [input_pod("db", "operator")], {"pod/db": "operator"}),
        ({}, [], {"db": "not-ready"}),
        ({"desired": 0}, [], {}),
        ({"kind": "DaemonSet"}, [], {}),
    ],
)
def test_survival_is_judged_only_for_a_workload_that_began_above_the_threshold(
    other, pods, reasons, tmp_path
):
    drained = drains(replicas(), replicas(name="db", **other), pods=[*pods, WEB])
    assert open_reasons(survive(tmp_path, drained).ledger) == reasons


@pytest.mark.parametrize("initial", [4, 5])
def test_a_workload_with_fewer_replicas_than_the_threshold_fails_if_it_loses_one(initial, tmp_path):
    assert (
        survive(tmp_path, drains(replicas(initial=initial)), result(replicas(gap(3))), "9").outcome == "fails"
    )


def test_a_cluster_without_workloads_does_not_survive_by_default(tmp_path):
    assert open_reasons(survive(tmp_path, drains(pods=())).ledger) == {"cluster": "no-workloads not-tried"}


@pytest.mark.parametrize(
    ("singles", "rows"), [("abc", "control plane,y,x,z,a,b,c"), ("abcd", "control plane,y,x,z")]
)
def test_lasting_losses_come_first_and_many_single_replicas_get_no_rows(singles, rows, tmp_path):
    harmed = [
        *(replicas(gap(0, 1), name=name, desired=1) for name in singles),
        replicas(gap(0, 1, end=None), name="z", desired=1),
        replicas(gap(0), name="x"),
        replicas(gap(0, end=None), name="y"),
    ]
    drained = drains(*harmed, pods=[input_pod(each.name) for each in harmed])
    answer = survive(
        tmp_path, drained, result(*harmed, control_plane_loss=ControlPlaneLoss(at=30, nodes=("b1",)))
    )
    assert ",".join(row[0] for row in answer.rows) == rows


def test_the_loss_of_a_zone_is_simulated_for_long_enough_to_evict_each_of_its_nodes(tmp_path):
    survive(tmp_path, drains(replicas()))
    saved = [yaml.safe_load((tmp_path / f"lose-zone-{zone}.yaml").read_text()) for zone in "ab"]
    assert [(each["failures"][0]["at"], each["duration"]) for each in saved] == [(30, 910), (30, 920)]


@pytest.mark.parametrize(
    ("measured", "placed", "omissions", "summary", "reason"),
    [
        (replicas(), 1, (), "all pods.", ""),
        (replicas(ready=5), 2, (), "all pods.", ""),
        (replicas(ready=3, initial=3), 1, (), "all pods.", ""),
        (replicas(ready=3), 1, (), "all pods.", "not-tried"),
        (replicas(ready=3), 1, ("gates",), "all pods.", "gates"),
        (replicas(), 0, (), "all pods but 1.", ""),
        (replicas(placed=5), 0, (), "all pods but 1.", ""),
        (replicas(placed=3), 0, (), "all pods but 1.", "not-tried"),
        (replicas(placed=3), 0, ("volume",), "all pods but 1.", "volume"),
    ],
)
def test_fewer_nodes_hold_a_pod_only_if_it_is_placed_and_ready_again(
    measured, placed, omissions, summary, reason, tmp_path
):
    pods = [
        input_pod("gone", deletion_timestamp="2026-01-01T00:00:00Z"),
        input_pod("web", *omissions),
        input_pod("db"),
    ]
    drained = drains(
        measured, first=drain(obstacle="It is full."), pods=pods, placed=Counter(web=placed, db=1)
    )
    answer = find_fewest_nodes(replaying(tmp_path, {"fewest-nodes": drained}))
    assert answer.summary.endswith(f"1 of 3 nodes hold {summary}")
    assert open_reasons(answer.ledger) == ({"pod/web": reason} if reason else {})
    findings = [each for each in answer.reasons if not each.startswith(("Not checked", "To get"))]
    assert findings == [
        *["The requests for pods alone need 1 node."] * bool(placed),
        "Can be removed: b1, b2.",
        "a1 stays: It is full.",
    ]
    assert answer.rows == (("4 cpu, 16Gi", "3", "1"),)


@pytest.mark.parametrize(
    ("on", "reasons", "outcome"), [("", (), "fails"), ("", ("volume",), "unchecked"), ("a1", (), "unchecked")]
)
def test_the_nodes_are_too_few_only_for_a_pod_that_never_had_one(on, reasons, outcome, tmp_path):
    drained = drains(first=drain(), pods=[input_pod("web", *reasons, node=on)])
    undrained = trial(result(), pods=[input_pod(node="").pod])
    answer = find_fewest_nodes(replaying(tmp_path, {"fewest-nodes": drained, "all-nodes": undrained}))
    assert answer.outcome == outcome
    assert ("1 pod found no node" in answer.summary) == (outcome == "fails")


def test_a_node_that_stays_for_an_omission_might_be_removable(tmp_path):
    drained = drains(
        replicas(), first=drain(blocker="web"), pods=[input_pod("web", "volume")], placed=Counter(web=1)
    )
    answer = find_fewest_nodes(replaying(tmp_path, {"fewest-nodes": drained}))
    assert open_reasons(answer.ledger) == {"node/a1": "volume", "pod/web": "volume"}


def fit(folder, *manifests, dumped=()):
    path = folder / "new.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))
    answer = compute_headroom(simulator(folder, [COMPLETE, listed("Pod"), NODES[0], *dumped]), path)
    return answer, yaml.safe_load((folder / "fit.yaml").read_text())


@pytest.mark.long
@pytest.mark.parametrize(
    ("wanted", "cpu", "outcome", "summary"),
    [
        (1, "5", "fails", "0 replicas of deployment/new fit."),
        (1, "3", "holds", "1 replica of deployment/new fits."),
        (2, "3", "fails", "1 replica of deployment/new fits, but new.json asks for 2."),
        (2, "2", "holds", "2 replicas of deployment/new fit."),
    ],
)
def test_a_manifest_fits_up_to_the_last_replica(wanted, cpu, outcome, summary, tmp_path):
    answer, _ = fit(tmp_path, workload("new", wanted, cpu=cpu))
    assert (answer.outcome, answer.summary.replace(str(tmp_path / "new.json"), "new.json")) == (
        outcome,
        summary,
    )
    assert answer.reasons[0].startswith("0/1 nodes are available")


@pytest.mark.long
@pytest.mark.parametrize(("dumped", "outcome"), [(slice(None), "fails"), (slice(-1), "unchecked")])
def test_no_room_is_a_failure_unless_the_dump_lacks_pods(dumped, outcome, tmp_path):
    objects = [NODES[0], *deployment("web", ["a1"] * 3, 1300)[dumped]]
    answer = compute_headroom(simulator(tmp_path, objects), "deployment/web")
    assert (answer.outcome, answer.rows) == (outcome, (("deployment/web", "3", "0", "cpu"),))
    assert answer.summary.endswith("0 more replicas of deployment/web fit.")


@pytest.mark.long
def test_the_saved_scenario_has_time_for_a_stateful_set_to_reach_its_limit(tmp_path):
    slow = workload("db", 1, "StatefulSet", cpu="1300m")
    slow["spec"]["minReadySeconds"] = 7
    probe = {"tcpSocket": {"port": 80}, "initialDelaySeconds": 13, "periodSeconds": 5, "successThreshold": 3}
    slow["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = probe
    answer, saved = fit(tmp_path, slow)
    assert answer.summary == "3 replicas of statefulset/db fit."
    assert saved["steps"][-1]["apply"][0]["spec"]["replicas"] == 4
    assert saved["duration"] == 20 + 4 * (20 + 7 + 13 + 15)


@pytest.mark.long
def test_no_more_replicas_are_simulated_than_the_nodes_have_slots(tmp_path):
    answer, saved = fit(tmp_path, workload("many", 500), workload("agent", None, "DaemonSet"))
    applied = [(each["at"], each["apply"][0]["spec"].get("replicas")) for each in saved["steps"]]
    assert applied == [(0, None), (1, 111)]
    assert answer.summary.endswith("do not fit together: deployment/many got too few replicas.")
    assert answer.reasons[0].startswith("deployment/many: 0/1 nodes are available")


@pytest.mark.long
def test_a_refused_prerequisite_leaves_the_file_unchecked(tmp_path):
    homeless = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "absent"}}
    answer, _ = fit(tmp_path, homeless, workload("new"))
    assert open_reasons(answer.ledger) == {str(tmp_path / "new.json"): "admission"}


@pytest.mark.long
@pytest.mark.parametrize(("cpu", "count"), [("600m", "3"), ("900m", "2"), ("2", "1")])
def test_a_quota_allows_only_whole_replicas(cpu, count, tmp_path):
    answer, _ = fit(tmp_path, workload("new", cpu=cpu), dumped=[count_quota("requests.cpu", 0, 2)])
    assert answer.rows == (("deployment/new", "0", count, "quota"),)


@pytest.mark.long
def test_a_webhook_may_select_a_namespace_whose_labels_are_unknown(tmp_path):
    answer, _ = fit(
        tmp_path, workload("new"), dumped=[webhook("pods", namespaceSelector={"matchLabels": {"a": "b"}})]
    )
    assert open_reasons(answer.ledger) == {"deployment/new": "admission"}


@pytest.mark.long
def test_a_pending_pod_that_takes_room_only_in_the_copy_leaves_the_fit_unchecked(tmp_path):
    objects = [COMPLETE, NODES[0], *deployment("web", ["a1"]), *deployment("other", [""], 0)]
    answer = compute_headroom(simulator(tmp_path, objects), "deployment/web")
    assert open_reasons(answer.ledger) == {"pod/other-x-0": "unlike-dump"}
