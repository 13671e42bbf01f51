"""What the verdict says about given measurements."""

import pytest

from kube.scenarios.ledger import EvidenceLedger, LedgerEntry, Omission
from kube.scenarios.questions.answer import build_answer
from kube.scenarios.reporting import verdict
from kube.scenarios.reporting.unchecked import describe_unchecked
from kube.scenarios.result import ControlPlaneLoss, ExpectationResult, Load
from tests.scenarios.results import counts, drain, gap, replicas, result, waits

SINGLE = replicas(gap(0, 1), desired=1)


def entry(outcome, reason, **fields):
    return (LedgerEntry(subject="web", outcome=outcome, reasons={reason: ""}, **fields),)


def load(unserved):
    return (Load(name="web", load=(), capacity=(), unserved=unserved),)


@pytest.mark.parametrize(
    ("measured", "expected"),
    [
        (result(replicas(), replicas(ready=5), waits=waits(59), load=load(0)), ""),
        (result(replicas(gap(1))), "1 workload had too few replicas for a while"),
        (result(replicas(gap(1, end=None))), "1 workload ended with too few replicas"),
        (
            result(replicas(gap(0, end=None)), SINGLE),
            "1 workload ended without service; 1 workload had no service for up to 30s",
        ),
        (result(replicas(gap(0, end=13.5))), "1 workload had no service for a moment"),
        (result(replicas(gap(0, end=14))), "1 workload had no service for up to 1s"),
        (result(*[SINGLE] * 3, replicas(gap(0))), "4 workloads had no service for up to 30s"),
        (result(*[SINGLE] * 4), "4 workloads had no service for up to 30s (4 of them have a single replica)"),
        (result(*[SINGLE] * 5), "5 workloads had no service for up to 30s (5 of them have a single replica)"),
        (result(SINGLE, ledger=entry("unchecked", "operator")), ""),
        (result(SINGLE, ledger=entry("unchecked", "volume")), "1 workload had no service for up to 30s"),
        (result(SINGLE, ledger=entry("fails", "operator")), "1 workload had no service for up to 30s"),
        (result(load=load(0.009)), "under 1 % of the load of web was not served"),
        (result(load=load(0.01)), "1 % of the load of web was not served"),
        (result(waits=waits(60)), "pods waited for a node for up to 60s"),
        (result(waits=waits(70)), "pods waited for a node for up to 70s"),
        (
            result(steps=(drain(), drain(""), drain(""), drain("", completed=True))),
            "2 steps did not complete",
        ),
        (
            result(replicas(), workloads=(counts(unready=1), counts("job", unready=2))),
            "2 pods did not stay ready",
        ),
    ],
)
def test_each_workload_is_counted_under_its_worst_problem(measured, expected):
    assert "; ".join(verdict.describe_problems(measured)) == expected


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (
            {"outcome": "holds", "ledger": entry("unchecked", "not-asked", accepted=True)},
            "No pod had any trouble.",
        ),
        (
            {"outcome": "holds", "ledger": entry("unchecked", "volume", accepted=True)},
            "No pod had any trouble, as far as was checked.",
        ),
        ({"warnings": ("a",)}, "Not everything could be checked. 1 warning came from controllers."),
        (
            {"outcome": "fails", "expectations": (ExpectationResult(what="", outcome="fails", detail=""),)},
            "1 expectation failed.",
        ),
    ],
)
def test_the_headline_begins_with_the_outcome(fields, expected):
    assert verdict.format_headline(result(**fields)) == expected


@pytest.mark.parametrize(
    ("cpu", "memory", "refusal", "expected"),
    [
        ((0.52, 0.1), (0.5, 0.5), "", "cpu"),
        ((0.502, 0.2, 0.2, 0.2), (0.5, 0.3), "", "memory"),
        ((0.9,), (0.1,), "1 Insufficient memory.", "memory"),
        ((0.9,), (0.1,), "1 Insufficient cpu, 1 Too many pods.", "pods"),
    ],
)
def test_the_scarcest_resource_is_one_that_ran_out_or_else_the_fullest(cpu, memory, refusal, expected):
    measured = result(requested={"cpu": cpu, "memory": memory}, workloads=(counts(reason=refusal),))
    assert verdict.find_scarcest_resource(measured) == expected


def test_the_table_has_the_worst_workload_first():
    measured = result(
        replicas(workload="calm", ready=5),
        replicas(gap(3, end=99), name="e", workload="pair"),
        replicas(gap(1), name="d", workload="pair"),
        replicas(gap(1), gap(2, end=53), name="c"),
        replicas(gap(3, end=None), name="b"),
        replicas(gap(0), name="a"),
    )
    assert [
        verdict.format_availability_row(*each) for each in verdict.sort_workloads_by_severity(measured)
    ] == [
        ("a", "4/4", "0 %", "30s", "30s", "1"),
        ("b", "3/4", "75 %", "-", "not recovered", "1"),
        ("c", "4/4", "25 %", "-", "40s", "2"),
        ("d", "4/4", "25 %", "-", "30s", "1"),
        ("e", "4/4", "75 %", "-", "86s", "1"),
        ("calm", "5/4", "100 %", "-", "-", "0"),
    ]


def test_the_three_worst_gaps_are_described_in_the_order_of_time():
    gaps = (
        gap(1, begin=1, end=2),
        gap(0, begin=3, end=4),
        gap(0, begin=5, end=12),
        gap(0),
        gap(3, begin=50, end=None),
    )
    assert list(verdict.describe_availability_gaps([("web", replicas(*gaps)), ("db", replicas(gap(1)))])) == [
        "web: without service for 7s at 5s, recovered after 7s. Evicted.",
        "web: without service for 30s at 13s, recovered after 30s. Evicted.",
        "web: 3 of 4 ready in the end, after a gap that began at 50s. Evicted.",
        "db: 1 of 4 ready at 13s, recovered after 30s. Evicted.",
    ]


@pytest.mark.parametrize("count", [3, 4, 5])
@pytest.mark.parametrize(
    ("measured", "is_expected"),
    [
        (SINGLE, True),
        (replicas(gap(0, 1, end=None), desired=1), False),
        (replicas(gap(0, 1), desired=1, initial=0), False),
        (replicas(gap(0, 1), desired=1, initial=2), False),
        (replicas(gap(3, reason="NodeOff"), kind="DaemonSet"), True),
        (replicas(gap(3, reason="NodeOff"), gap(3), kind="DaemonSet"), False),
        (replicas(gap(3, reason="NodeOff")), False),
        (replicas(kind="DaemonSet"), False),
    ],
)
def test_four_workloads_with_an_expected_gap_share_one_line(measured, is_expected, count):
    rows, lines = verdict.group_expected_gaps([(str(number), measured) for number in range(count)])
    assert (len(rows), len(lines)) == ((0, 1) if is_expected and count > 3 else (count, 0))


def test_steps_are_described_with_what_they_destroyed():
    steps = (
        *(drain("", what="scale", end=end, completed=True) for end in (13.5, 14)),
        drain("a1", completed=True, destroyed=("pod/bare",), lost_data=("pod/cache",)),
        drain("a2", completed=True, obstacle="a budget refused."),
        drain("a3", obstacle="A budget refused."),
    )
    loss, *lines = verdict.describe_steps(
        result(steps=steps, control_plane_loss=ControlPlaneLoss(at=5, nodes=("a1",)))
    )
    assert loss.startswith("At 5s, the control plane lost its majority with a1.")
    assert lines == [
        "At 13s, scale: done.",
        "At 13s, scale: took 1s.",
        "At 13s, drain a2: took 30s. For a while, a budget refused.",
        "At 13s, drain a3: not completed. A budget refused.",
        "Destroyed for good, because no controller creates them again: pod/bare",
        "Data lost with the evicted pods: pod/cache",
    ]


def test_each_reason_has_a_line_and_only_acceptable_ones_are_offered():
    ledger = EvidenceLedger()
    ledger.open("pod/web-0", "web")
    ledger.leave_unchecked("pod/web-0", Omission("volume"), Omission("scheduler", "volcano"))
    ledger.leave_unchecked("api", Omission("volume"), Omission("not-asked"))
    ledger.leave_unchecked("cluster", Omission("unread", "Jobs"))
    ledger.fail("db", "no-room")
    assert describe_unchecked(ledger.close(["scheduler"])) == [
        "Not checked [volume]: their volumes are not modelled: web, api",
        "Accepted [scheduler]: their scheduler does not run: web (volcano)",
        "Not checked [unread]: some objects could not be read: Jobs",
        "To get a verdict on the rest, add --accept volume,unread",
    ]
    ledger.open("node/a1")
    assert describe_unchecked(ledger.close())[-1].startswith("Not checked [not-tried]")


@pytest.mark.parametrize(
    ("ledger", "summary"),
    [
        (entry("unchecked", "not-asked", accepted=True), "It fits."),
        (
            entry("unchecked", "volume", accepted=True),
            "It fits. You accepted that some things were not checked.",
        ),
        (entry("unchecked", "volume", accepted=True) + entry("fails", "no-quotas"), "It fits."),
        (entry("unchecked", "no-quotas"), "It fits, but quotas or policies could not be checked."),
        (
            entry("unchecked", "no-quotas") + entry("unchecked", "volume"),
            "Not all could be checked: it fits.",
        ),
        ((), "Not all could be checked: it fits."),
    ],
)
def test_an_answer_is_qualified_by_what_was_not_checked(ledger, summary):
    answer = build_answer(ledger, "It fits.", (("workload",), [("web",)]), (), result())
    assert (answer.summary, answer.headings, answer.rows) == (summary, ("workload",), (("web",),))
