"""Steps that stop members of the store, and the guarantees that they check."""

from array import array
from pathlib import Path

import pytest

from kube.apimachinery.patch.merge import apply_merge_patch
from kube.bench import BenchmarkError
from kube.bench.reporting import compare, page
from kube.bench.rows import Measurement
from kube.bench.running.durability import check_durability
from kube.bench.running.failover import check_delivery
from kube.bench.running.observer import Tracked
from kube.bench.running.operations import CopyOperation
from kube.cli.bench import run as run_command
from tests.bench.manifests import deployment, obj, plan_of, pod, save_steps, service
from tests.bench.running.test_preparation import prepare
from tests.bench.running.test_steps import SECRET
from tests.bench.test_calibration import play_store
from tests.bench.test_run import process, run  # noqa: F401  # a fixture
from tests.cli.bench.test_history import exit_status

STOP = {"at": "500ms", "stop": "leader"}


@pytest.fixture(autouse=True)
def in_the_default_namespace(monkeypatch):
    monkeypatch.setattr("kube.bench.http.target.generate_run_id", lambda: "default")


def run_with_faults(*faults, action="create", **fields):
    result = run(
        plan_of(SECRET, {"name": "it", action: "a", "rate": "1/s", "faults": faults, **fields}, count=2)
    )
    assert result.invalid == []
    return result


def list_doubts(result):
    return {name: each.outcome for name, each in result.guarantees.items() if each.outcome != "holds"}


def test_a_quorum_that_no_fault_restores_is_a_failed_check_with_incomplete_figures(fake):
    play_store(fake, has_quorum=False)
    result = run_with_faults(STOP, timeout="1s")
    assert list_doubts(result) == {"it: recovery": "fails"}
    assert all(row.is_incomplete == row.name.startswith("it: ") for row in result.rows)
    assert page.page("w", [result]).count(">leader stopped</text>") == 2
    assert "<figcaption>leader stopped at 0.5 s<" in page.page("w", [result])


def test_a_stop_after_the_last_write_proves_nothing_and_is_undone(fake):
    play_store(fake, has_quorum=True)
    result = run_with_faults(STOP | {"at": "9s"})
    assert list_doubts(result) == {"it: recovery": "not checked"}
    assert "it: write pause" not in [row.name for row in result.rows]
    assert len(fake.lines("start-member")) == 1


@pytest.mark.parametrize(("action", "status"), [("create", 404), ("create", 200), ("delete", 200)])
def test_a_write_that_the_store_has_forgotten_is_found(fake, action, status):
    play_store(fake, has_quorum=True)
    fake.respond("GET .*/web-1$", status, metadata={"resourceVersion": "1"})
    assert list_doubts(run_with_faults(STOP, action=action)) == {"it: durability": "fails"}


def disturb_first_event(fake, copies):
    """Sends the last of two watchers this many copies of its first event."""
    send = fake._send
    disturbed = []

    def disturb(socket, line, data):
        if not disturbed and len(fake._watches) == 4 and socket is list(fake._watches)[-1]:
            disturbed.append(data)
            data *= copies
        if data:
            send(socket, line, data)

    fake._send = disturb


@pytest.mark.parametrize("action", ["create", "delete"])
@pytest.mark.parametrize("copies", [0, 2])
def test_an_event_that_one_watcher_misses_or_gets_twice_is_found(fake, action, copies):
    disturb_first_event(fake, copies)
    play_store(fake, has_quorum=True)
    assert list_doubts(run_with_faults(STOP, action=action, watchers=2)) == {"it: delivery": "fails"}


def test_events_out_of_order_are_found():
    assert "out of order" in check_delivery([(array("q", each), {1, 2}) for each in ([1, 2], [2, 1])]).text


def test_a_failed_create_is_repeated_and_may_have_taken_effect(fake):
    def fail_next_create():
        fake.respond("POST .*secrets$", 504, times=2)
        fake.respond("POST .*/secrets$", 409, times=1)

    play_store(fake, has_quorum=True)
    fake.call_later(0.9, fail_next_create)
    fake.on_change = lambda _, tree: (
        tree["metadata"]["name"] == "web-2" and fake.put(obj("Secret", "web-3"), after=1.005)
    )
    result = run_with_faults(STOP)
    assert list_doubts(result) == {}
    assert {row.name: row.median for row in result.rows}["it: failed requests"] == 2


def test_a_conflict_on_the_first_attempt_of_a_create_is_an_error(fake):
    play_store(fake, has_quorum=True)
    fake.call_later(0.9, lambda: fake.respond("POST .*/secrets$", 409, times=1, message="it exists"))
    result = run(plan_of(SECRET, {"create": "a", "rate": "1/s", "faults": [STOP]}, count=2))
    assert "with 409: it exists" in str(result.invalid)


@pytest.mark.parametrize(
    ("faults", "option", "message"),
    [
        ([STOP], "--kubeconfig=absent", "the command's own store"),
        ([STOP] * 3, "--members=3", r"faults\[2\]: there is no leader while 1 of 3"),
        ([STOP | {"stop": "follower"}], "--up=--replicas 1", "no follower while 1 of 1"),
        ([STOP, {"at": 1, "start": "follower"}], "--members=5", "no such member is stopped"),
        ([STOP, {"at": 0, "start": "all"}], "--members=5", "in the order of their times"),
        ([{"at": 0}], "--members=5", "either stop or start"),
    ],
)
def test_an_impossible_fault_is_refused_before_a_cluster_starts(fake, faults, option, message):
    with pytest.raises(BenchmarkError, match=message):
        run_command.measure("run", [str(save_steps(SECRET, {"delete": "a", "faults": faults})), option])
    assert fake.lines() == []


def change_stored_secret(fake, **changes):
    """Changes the step's first Secret behind the back of the watches."""
    key = "secrets", "default", "web-2"
    fake.call_later(0.9, lambda: fake.objects.update({key: apply_merge_patch(fake.objects[key], changes)}))


NEWER = {"resourceVersion": "999"}
BY_KUBECTL = NEWER | {"managedFields": [{"manager": "kubectl"}]}
BY_KUBELET = NEWER | {"managedFields": [{"manager": "kubelet", "subresource": "status"}]}


@pytest.mark.parametrize(
    ("changes", "outcome", "text"),
    [
        ({"data": {"a": "eA=="}}, "fails", "was altered (1 in all, such as .data.a of /api/"),
        ({"data": None}, "fails", "was altered"),
        ({"data": {"more": "eA=="}}, "fails", "was altered (1 in all, such as .data.more"),
        ({"metadata": {"labels": {"app": "x"}}}, "fails", "such as .metadata.labels.app"),
        ({"metadata": BY_KUBELET, "data": {"a": "eA=="}}, "fails", "was altered"),
        ({"metadata": {"resourceVersion": "1"}}, "fails", "went back to an older version"),
        ({"metadata": NEWER | {"uid": "other"}}, "fails", "replaced by another"),
        ({"metadata": BY_KUBECTL, "data": {"a": "eA=="}}, "not checked", "another client has changed"),
        ({"metadata": BY_KUBELET, "status": {"phase": "new"}}, "holds", "was kept"),
        ({"metadata": BY_KUBECTL, "data": {"more": "eA=="}}, "holds", "was kept"),
    ],
)
def test_the_stored_content_is_compared_with_the_acknowledged_one(fake, changes, outcome, text):
    play_store(fake, has_quorum=True)
    change_stored_secret(fake, **changes)
    secret = obj("Secret", metadata={"labels": {"app": "a"}}, data={"a": "YQ=="})
    result = run(plan_of(secret, {"name": "it", "create": "a", "rate": "1/s", "faults": [STOP]}, count=2))
    assert result.guarantees["it: durability"].outcome == outcome
    assert text in result.guarantees["it: durability"].text
    assert result.guarantees["it: delivery"].outcome == "holds"


def test_an_overwritten_value_does_not_excuse_a_missed_event(fake):
    disturb_first_event(fake, 0)
    play_store(fake, has_quorum=True)
    change_stored_secret(fake, metadata=BY_KUBECTL, data={"a": "eA=="})
    step = {"name": "it", "create": "a", "rate": "1/s", "faults": [STOP], "watchers": 2}
    result = run(plan_of(obj("Secret", data={"a": "YQ=="}), step, count=2))
    assert list_doubts(result) == {"it: durability": "not checked", "it: delivery": "fails"}


def test_a_lost_deletion_is_found_without_the_response_to_an_earlier_write(fake):
    (template,) = prepare(fake, plan_of(SECRET), has_namespace=True).templates["a"]
    fake.put(obj("Secret", "web-0"))
    tracked = Tracked(template, 0, operation=CopyOperation("delete", 0, 0, Measurement(), print))
    check, lost = check_durability(fake.endpoint, [tracked], [])
    assert ("deletion was lost" in check.text, lost) == (True, set())


def test_an_object_that_vanishes_is_named(fake):
    play_store(fake, has_quorum=True)
    fake.call_later(0.9, fake.objects.pop, ("secrets", "default", "web-2"))
    assert "that was written is gone" in run_with_faults(STOP).guarantees["it: durability"].text


@pytest.mark.parametrize("faults", [[STOP], []])
@pytest.mark.parametrize(
    ("fields", "request_line", "loss"),
    [
        ({"create": "a"}, "POST .*/secrets$", "write was never stored"),
        ({"patch": "a", "with": {"data": {"a": "eA=="}}}, "PATCH .*/web-", "write was never stored"),
        ({"delete": "a"}, "DELETE .*/web-", "deletion was lost"),
    ],
)
def test_a_write_that_was_never_stored_is_not_blamed_on_the_watch(fake, faults, fields, request_line, loss):
    play_store(fake, has_quorum=True)
    fake.call_later(0.9, lambda: fake.respond(request_line, 200, times=1, metadata=NEWER))
    result = run(plan_of(SECRET, {"name": "it", "rate": "1/s", "faults": faults, **fields}, count=2))
    assert "but has not stored it" in result.invalid[0]
    assert [(each.outcome, loss in each.text) for each in result.check_thresholds()] == [
        ("fails", True)
    ] * len(faults)


@pytest.mark.long
def test_what_controllers_change_after_a_write_is_no_loss():
    faults = [{"at": 0, "stop": "follower"}]
    steps = [
        {"patch": "a", "with": {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}}},
        {"scale": "a", "replicas": 2},
        {"scale": "a", "replicas": 0},
    ]
    path = save_steps(
        [deployment(), service(), pod("bare")], *(each | {"faults": faults} for each in steps), count=2
    )
    exit_status("run", str(path), "--runs=1")
    guarantees = compare.read(Path("benchmarks/results/run-app.json")).guarantees
    assert [each.outcome for name, each in guarantees.items() if name.endswith("durability")] == ["holds"] * 3
