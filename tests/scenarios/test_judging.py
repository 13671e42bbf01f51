"""Which measurements meet an expectation, and which omissions excuse a failure or prevent a yes."""

import pytest

from kube.scenarios.expectations import judge_scenario
from kube.scenarios.inputs.definition import ScenarioExpectation
from kube.scenarios.inputs.values import ReadyThreshold
from kube.scenarios.ledger import Omission
from kube.scenarios.result import Load
from tests.scenarios.results import (
    counts,
    drain,
    gap,
    impact,
    input_pod,
    open_reasons,
    replicas,
    result,
    trial,
)


def judge(run, workload="", **limits):
    if "min_ready" in limits:
        limits["min_ready"] = ReadyThreshold(limits["min_ready"])
    return judge_scenario(run, [ScenarioExpectation(workload=workload, **limits)], [workload])


def check(run, workload="", **limits):
    (found,) = judge(run, workload, **limits).expectations
    return f"{found.outcome}: {found.detail}"


@pytest.mark.parametrize(
    ("measured", "limit", "expected"),
    [
        (replicas(), {"min_ready": "100%"}, "holds: had no gap"),
        (replicas(), {"min_ready": "5"}, "fails: had 4 ready"),
        (replicas(initial=0), {"min_ready": "4"}, "holds: had 4 ready"),
        (replicas(initial=6), {"min_ready": "5"}, "fails: fell to 4"),
        (replicas(gap(3), initial=0), {"min_ready": "3"}, "holds: fell to 3"),
        (replicas(gap(3)), {"min_ready": "75%"}, "holds: fell to 75 %"),
        (replicas(gap(3)), {"min_ready": "76%"}, "fails: fell to 75 %"),
        (replicas(gap(1)), {"max_downtime": 0}, "holds: was without service for 0s"),
        (replicas(desired=1), {"max_downtime": 0}, "holds: was without service for 0s"),
        (replicas(gap(0, end=13)), {"max_downtime": 0}, "fails: was without service for a moment"),
        (replicas(gap(0, end=13)), {"max_downtime": 1}, "holds: was without service for a moment"),
        (replicas(gap(0)), {"max_downtime": 30}, "holds: was without service for 30s"),
        (replicas(gap(0)), {"max_downtime": 29}, "fails: was without service for 30s"),
        (
            replicas(gap(0, 1, 590, None), desired=1),
            {"max_downtime": 30},
            "fails: was without service for 10s and still is",
        ),
        (replicas(gap(0), stopped=7), {"max_downtime": 36}, "fails: was without service for 37s"),
        (replicas(stopped=7), {"min_ready": "1%"}, "fails: fell to 0 %"),
        (replicas(desired=1, stopped=7), {"max_recovery": 9}, "holds: took 7s"),
        (replicas(gap(1), stopped=40), {"max_recovery": 39}, "fails: took 40s"),
        (
            replicas(desired=0, desired_over_time=(4,), stopped=7),
            {"max_recovery": 9},
            "fails: did not recover",
        ),
        (
            replicas(desired=0, desired_over_time=(4,)),
            {"max_downtime": 9},
            "holds: was without service for 0s",
        ),
        (replicas(gap(1)), {"max_recovery": 30}, "holds: took 30s"),
        (replicas(gap(1), ready=5), {"max_recovery": 31}, "holds: took 30s"),
        (replicas(gap(1)), {"max_recovery": 29}, "fails: took 30s"),
        (replicas(gap(3, end=None)), {"max_recovery": 900}, "fails: did not recover"),
        (replicas(desired=0), {"max_recovery": 9}, "unchecked: no replicas were desired at any time"),
    ],
)
def test_a_limit_on_replicas_holds_up_to_its_value(measured, limit, expected):
    assert check(trial(result(measured, replicas(gap(0), name="other"))), "web", **limit) == expected


@pytest.mark.parametrize(
    ("least", "expected"),
    [
        ("1", "holds: web fell to 2"),
        ("4", "fails: web fell to 2, db fell to 3"),
        ("90%", "fails: db fell to 30 %, web fell to 50 %"),
    ],
)
def test_a_limit_on_every_workload_names_the_worst_first(least, expected):
    measured = result(replicas(gap(3, 10), name="db", desired=10), replicas(gap(2)))
    assert check(trial(measured), min_ready=least) == expected


@pytest.mark.parametrize(
    ("reason", "measured", "drains", "limit", "outcome"),
    [
        ("operator", replicas(gap(0)), 0, {"min_ready": "1"}, "unchecked"),
        ("volume", replicas(gap(0, end=None)), 0, {"max_recovery": 9}, "unchecked"),
        ("volume", replicas(gap(0, end=None)), 0, {"max_downtime": 1}, "unchecked"),
        ("volume", replicas(gap(0, end=None)), 0, {"max_downtime": 0}, "fails"),
        ("volume", replicas(gap(0)), 0, {"max_recovery": 9}, "fails"),
        ("volume", replicas(gap(0), ready=5), 0, {"max_recovery": 9}, "fails"),
        ("volume", replicas(gap(0, end=None)), 0, {"min_ready": "1"}, "fails"),
        ("volume", replicas(gap(0, end=None)), 1, {"min_ready": "1"}, "fails"),
        ("volume", replicas(gap(0, end=None), desired=2), 2, {"min_ready": "1"}, "unchecked"),
        ("volume", replicas(gap(0, end=None), desired=1), 2, {"min_ready": "1"}, "fails"),
        ("no-requests", replicas(gap(0, end=None)), 0, {"max_recovery": 9}, "fails"),
    ],
)
def test_an_omission_excuses_only_a_failure_that_it_can_have_caused(reason, measured, drains, limit, outcome):
    steps = (drain("a1", impact(), impact(name="api"), impact(name="zoo")),) * drains
    judged = judge(trial(result(measured, steps=steps), input_pod("web", reason)), **limit)
    assert judged.expectations[0].outcome == judged.outcome == outcome


@pytest.mark.parametrize(("most", "outcome"), [(0.24, "fails"), (0.25, "holds"), (0.26, "holds")])
def test_unserved_load_is_limited_as_a_percentage(most, outcome):
    run = trial(
        result(replicas(), replicas(name="db"), load=(Load(name="web", load=(), capacity=(), unserved=0.25),))
    )
    (found,) = judge(run, max_unserved=most).expectations
    assert (found.what, found.outcome, found.detail) == (
        f"every workload: maxUnserved {most:.0%}",
        outcome,
        "did not serve 25 %",
    )
    assert check(run, "db", max_unserved=most) == "unchecked: it has no load"


@pytest.mark.parametrize(
    ("most", "expected", "pods"),
    [
        (51, "holds: db waited for 50s", {}),
        (50, "holds: db waited for 50s", {}),
        (21, "unchecked: db waited for 50s", {"pod/db": "volume"}),
        (20, "unchecked: db waited for 50s", {"pod/db": "volume"}),
        (19, "fails: web waited for 20s", {"pod/db": "volume", "web": "expectation"}),
    ],
)
def test_a_long_wait_that_has_an_excuse_hides_no_other(most, expected, pods):
    measured = result(workloads=(counts("web", 20, created=1), counts("db", 50, waiting=1)))
    run = trial(measured, input_pod("db", "volume", is_displaced=False))
    assert check(run, max_wait=most) == expected
    reasons = open_reasons(judge(run, max_wait=most).ledger)
    reasons.pop(f"maxWait {most}s", None)
    assert reasons == pods


def test_waits_are_not_checked_if_no_pod_needed_a_node():
    assert check(trial(result(workloads=(counts(),))), max_wait=9) == "unchecked: no pod needed a node"


@pytest.mark.parametrize(
    ("cost", "unpriced", "expected"),
    [
        (None, 2, "unchecked: no node has a price"),
        (4, 0, "holds: the cost is 4.00"),
        (5, 0, "holds: the cost is 5.00"),
        (5, 2, "unchecked: the cost is 5.00, without the 2 nodes that no group prices"),
        (6, 2, "fails: the cost is 6.00, without the 2 nodes that no group prices"),
    ],
)
def test_a_cost_holds_only_if_all_nodes_have_a_price(cost, unpriced, expected):
    assert check(trial(result(cost=cost, unpriced=unpriced)), max_cost=5) == expected


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ([drain(completed=True)], "holds: all were completed"),
        ([drain(blocker="db")], "unchecked: not completed: drain a1"),
        ([drain("a1", impact(name="db", recovered=False), impact())], "unchecked: not completed: drain a1"),
        (
            [drain("a1", impact(name="db", recovered=False), blocker="etcd")],
            "unchecked: not completed: drain a1",
        ),
        ([drain("a1", impact(recovered=False), blocker="db")], "fails: not completed: drain a1"),
        ([drain("", what="all"), drain("b1")], "unchecked: not completed: drain b1"),
        ([drain("b1"), drain("c1")], "fails: not completed: drain b1, drain c1"),
        ([drain("a1")], "fails: not completed: drain a1"),
        ([drain("", what="all")], "fails: not completed: all"),
    ],
)
def test_a_blocked_step_is_excused_only_if_all_that_blocks_it_has_an_omission(steps, expected):
    run = trial(
        result(steps=tuple(steps)), input_pod("db", "volume"), input_pod("etcd", "operator", node="b1")
    )
    assert check(run, steps_complete=True) == expected


@pytest.mark.parametrize(
    ("found", "reasons", "outcome"),
    [
        (gap(3, begin=5, end=None), (), "fails"),
        (gap(3, begin=14, end=None), (), "fails"),
        (gap(3, begin=14, end=None), ("volume",), "unchecked"),
        (gap(3, begin=15, end=None), (), "holds"),
        (gap(3, begin=14), (), "holds"),
    ],
)
def test_a_step_is_complete_once_the_workload_that_it_changed_was_ready(found, reasons, outcome):
    run = trial(result(replicas(found)), input_pod("web", *reasons), changed={"web": 13})
    assert judge(run, steps_complete=True).expectations[0].outcome == outcome


@pytest.mark.parametrize(
    ("web", "pod", "counts_against_a_yes"),
    [
        (replicas(), input_pod("web", "no-requests"), True),
        (replicas(), input_pod("web", "no-requests", is_displaced=False), False),
        (replicas(initial=5), input_pod("web", "no-requests", is_displaced=False), False),
        (replicas(initial=3), input_pod("web", "no-requests", is_displaced=False), True),
        (replicas(gap(3)), input_pod("web", "no-requests", is_displaced=False), True),
        (replicas(), input_pod("web", "unhealthy", is_displaced=False), True),
        (replicas(), input_pod("db", "unhealthy", is_displaced=False), False),
        (replicas(), input_pod("db", "no-requests"), False),
        (replicas(), input_pod("db", "platform"), True),
        (replicas(), input_pod("db", "operator"), True),
    ],
)
def test_a_pods_omission_matters_if_it_can_affect_what_was_asked(web, pod, counts_against_a_yes):
    judged = judge(trial(result(web), pod), "web", min_ready="1")
    assert judged.outcome == ("unchecked" if counts_against_a_yes else "holds")


@pytest.mark.parametrize(
    ("run", "of_web", "of_all"),
    [
        (trial(result(replicas()), input_pod("pod/bare")), {}, {"pod/bare": "unfinished"}),
        (
            trial(
                result(replicas()),
                input_pod("pod/bare", is_displaced=False),
                input_pod("job"),
                input_pod("task"),
            ),
            {},
            {},
        ),
        (trial(result(replicas()), unfinished={"job": "it failed"}), {}, {"job": "unfinished"}),
        (trial(result(replicas()), unfinished={"web": "stuck"}), {"web": "unfinished"}, None),
        (trial(result(replicas()), omissions=[("cluster", Omission("no-budgets"))]), {}, None),
        (
            trial(result(replicas()), omissions=[("cluster", Omission("no-budgets"))], has_drains=True),
            {"cluster": "no-budgets"},
            None,
        ),
        (
            trial(
                result(replicas()),
                added_workloads={"web": list(map(Omission, ("gates", "no-requests", "volume")))},
            ),
            {"web": "gates volume"},
            None,
        ),
        (
            trial(result(replicas(gap(3))), added_workloads={"web": [Omission("no-requests")]}),
            {"web": "no-requests"},
            None,
        ),
    ],
)
def test_what_ready_replicas_cannot_show_is_left_unchecked(run, of_web, of_all):
    assert open_reasons(judge(run, "web", min_ready="1").ledger) == of_web
    assert open_reasons(judge(run, min_ready="1").ledger) == (of_web if of_all is None else of_all)


@pytest.mark.parametrize(
    ("measured", "outcome"),
    [
        (result(replicas()), "holds"),
        (result(replicas(), simulated=601), "holds"),
        (result(replicas(), simulated=599), "unchecked"),
        (result(replicas(gap(3)), simulated=599), "fails"),
        (result(warnings=("FailedCreate",)), "fails"),
    ],
)
def test_without_expectations_any_problem_fails(measured, outcome):
    assert judge_scenario(trial(measured, input_pod(), input_pod("job")), (), ()).outcome == outcome


def test_accepting_the_only_omission_is_no_yes_without_other_evidence():
    judged = judge_scenario(trial(result()), [ScenarioExpectation(max_cost=1)], [""], ["no-price"])
    assert open_reasons(judged.ledger) == {"cluster": "not-tried"}
