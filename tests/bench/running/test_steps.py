"""What a step sends, what it waits for, and what it measures, when the test plays the controllers."""

from contextlib import ExitStack, nullcontext
from pathlib import Path

import pytest
from msgspec.structs import replace

from kube.bench.errors import BenchmarkError, NotReadyError
from kube.bench.http.load import Generator
from kube.bench.http.target import RUN_LABEL
from kube.bench.inputs.sources import COPY_LABEL
from kube.bench.running import runner
from kube.bench.running.explanation import explain
from kube.bench.running.monitor import MOST_POINTS, OverloadDetector, RunTimeline
from tests.bench.manifests import deployment, obj, patch_step, plan_of, pod, pvc, workload
from tests.bench.running.test_preparation import APART, GUEST, prepare
from tests.bench.test_workloads import fixed_overload

GET, DELETE = {"get": "a"}, {"delete": "a"}
RELABEL = patch_step(metadata={"labels": {"a": "b"}})
RESIZE = patch_step(spec={"replicas": 2})
READY = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
FIRST_COPY = {"labels": {RUN_LABEL: "default", COPY_LABEL: "0"}}
FINALIZER = {"finalizers": ["a/b"]}
SECRET = obj("Secret")
PAGE, FIRST_PAGE = obj("Page", spec={"replicas": 1}), obj("Page", "web-0")


@pytest.fixture
def start(fake):
    """Takes the arguments of ``plan_of``, and returns a function that measures the next step."""

    def start_run(*arguments, progress=None, **options):
        plan = plan_of(*arguments, **options)
        run = runner.Run(stack.enter_context(Generator()), prepare(fake, plan, has_namespace=True), progress)
        steps = iter(plan.steps)
        return lambda **fields: run.measure(replace(next(steps), timeout=10, **fields))

    with ExitStack() as stack:
        yield start_run


def seconds(measurement, name="copy ready"):
    return [round(each, 1) for each in measurement.times[name]]


def count_times(measurement):
    return {name: len(times) for name, times in measurement.times.items() if times}


def list_writes(fake):
    return [
        f"{each.split()[0]} {each.partition('?')[0].rpartition('/')[2]}"
        for each in fake.lines("^(?!GET|.*dryRun)")
    ]


def owned_by(kind, name):
    uid = f"{kind.lower()}s/default/{name}"
    return {
        "ownerReferences": [{"apiVersion": obj(kind)["apiVersion"], "kind": kind, "name": name, "uid": uid}]
    }


@pytest.mark.parametrize("watch", [False, True])
def test_each_verb_is_timed_and_its_effect_too_if_it_is_watched(fake, start, watch):
    measure = start(SECRET, RELABEL, GET, DELETE, watch=watch)
    written = ["copy ready", "watch lag"]
    for verb, effects in {"create": written, "patch": written, "get": [], "delete": ["copy gone"]}.items():
        measurement = measure()
        assert count_times(measurement) == dict.fromkeys([f"{verb} latency", *(effects if watch else [])], 1)
        assert measurement.notes == []
    assert list_writes(fake) == ["POST secrets", "PATCH web-0", "DELETE web-0"]
    assert len(fake.lines("watch=1")) == (2 if watch else 0)


def test_a_churned_copy_is_replaced_once_while_it_is_deleted_in_stages(fake, start):
    measure = start(pod(), {"churn": "a", "count": 2}, until="create", **APART)
    for number in range(3):
        fake.put(obj("Pod", metadata={"namespace": f"default-{number}"}) | READY, after=number + 1)
    measure()
    assert list_writes(fake) == ["POST namespaces", "PATCH default", "POST pods"]
    assert seconds(measure(rate=0.8), "pod ready") == [1, 0.7]
    assert [key for key in fake.objects if key[0] != "serviceaccounts"] == [
        ("namespaces", "", "default-2"),
        ("pods", "default-2", "web"),
    ]
    assert len(fake.lines("watch=1")) == 1


@pytest.mark.parametrize(
    ("fields", "latencies", "notes"),
    [
        ({"connections": 1}, [1, 1], 0),
        ({"connections": 1, "rate": 2}, [1, 1.5], 1),
        ({"rate": 2}, [1, 1.5], 1),
        ({"rate": 0.05}, [1, 1], 0),
    ],
)
def test_only_a_paced_arrival_counts_its_wait_for_a_connection_or_a_copy(
    fake, start, fields, latencies, notes
):
    measure = start(SECRET, RELABEL | {"count": 2}, watch=False, count=2 if "connections" in fields else 1)
    measure()
    fake.delay("PATCH", 1)
    measurement = measure(**fields)
    assert (seconds(measurement, "patch latency"), len(measurement.notes)) == (latencies, notes)


@pytest.mark.parametrize("slow", ["PATCH", "watch"])
def test_a_write_ends_with_the_later_of_its_response_and_its_event(fake, start, slow):
    measure = start(SECRET, RELABEL)
    measure()
    fake.delay(slow, 2)
    assert seconds(measure()) == [2]


def test_readers_keep_their_rate_until_the_step_ends_and_each_watcher_is_timed(fake, start):
    measure = start(SECRET, RELABEL | {"readers": {"get": "1/s", "list": "2/s"}, "watchers": 2})
    measure()
    fake.delay("PATCH", 2.2)
    counts = count_times(measure())
    assert (counts["get latency"], counts["list latency"], counts["watch lag"]) == (3, 5, 3)
    assert len(fake.lines("PATCH")) == 1


def test_a_watch_that_skips_a_write_makes_the_step_invalid(fake, start):
    measure = start(SECRET)
    fake.respond("POST", 201, metadata={"resourceVersion": "1"})
    fake.put(obj("Secret", "web-0"), after=1)
    with pytest.raises(BenchmarkError, match="got 0 events for 1 writes"):
        measure()


def test_a_resumed_watch_and_a_throttled_request_get_notes(fake, start):
    measure = start(SECRET, RELABEL)
    fake.put(pod() | READY)
    measure()
    fake.end_watches()
    fake.respond("PATCH", 429, times=1)
    measurement = measure()
    throttled, resumed = measurement.notes
    assert ("429" in throttled, "It resumed" in resumed) == (True, True)
    assert measurement.times["patch latency"][0] > 1


@pytest.mark.parametrize(
    ("tree", "until", "step", "notes"),
    [
        (PAGE, "Ready", RELABEL, 1),
        (PAGE, "create", RESIZE, 0),
        (pvc(), "Ready", RELABEL, 0),
        (workload("Job"), "Ready", RELABEL, 0),
    ],
)
def test_a_patch_that_needs_no_reaction_is_done_at_once(fake, start, tree, until, step, notes):
    measure = start(tree, step, until=until)
    fake.put(obj(tree["kind"], "web-0") | READY, after=1)
    measure()
    measurement = measure()
    assert (seconds(measurement), len(measurement.notes)) == ([0], notes)


def test_a_patched_deployment_must_also_finish_its_rollout(fake, start):
    measure = start(deployment(), RESIZE, until="Ready")
    fake.put(obj("Deployment", "web-0") | READY, after=1)
    assert seconds(measure()) == [1]
    counts = dict.fromkeys(("observedGeneration", "replicas", "availableReplicas", "updatedReplicas"), 2)
    fake.put(obj("Deployment", "web-0", status=counts), after=3)
    assert seconds(measure()) == [3]


@pytest.mark.parametrize("step", [DELETE, RELABEL])
def test_an_object_that_has_vanished_can_be_deleted_but_not_patched(fake, start, step):
    measure = start(deployment(), GET, step, until="spec.replicas=1")
    measure()
    fake.put(deployment("web-0", replicas=0), after=1)
    fake.remove(deployment("web-0"), after=2)
    fake.delay("GET .*/web-0", 3)
    measure()
    with (
        nullcontext() if step is DELETE else pytest.raises(BenchmarkError, match="something else has deleted")
    ):
        assert seconds(measure(), "copy gone") == [0]


@pytest.mark.parametrize("until", ["create", "Ready"])
def test_an_object_may_vanish_before_its_response_only_if_it_was_ready(fake, start, until):
    measure = start(PAGE, until=until)
    fake.delay("POST", 2)
    fake.remove(FIRST_PAGE, after=1)
    with (
        pytest.raises(BenchmarkError, match="deleted before it became ready")
        if until == "Ready"
        else nullcontext()
    ):
        assert seconds(measure()) == [2]


def test_pods_that_the_watch_reports_late_are_awaited_also_after_a_read(fake, start):
    measure = start(SECRET, GET, RELABEL)
    measure()
    measure()
    fake.delay("pods.*watch", 5)
    fake.delay("PATCH", 4)
    for number in (1, 2, 3):
        fake.put(pod(f"p{number}", FIRST_COPY) | READY, after=number)
    measurement = measure()
    assert (seconds(measurement, "request to pod ready"), seconds(measurement)) == ([6, 7, 8], [8])
    assert measurement.notes == []


def test_plain_pods_are_not_listed_and_the_progress_shows_their_phases(fake, start, monkeypatch):
    monkeypatch.setattr(runner, "PROGRESS_SECONDS", 2)
    shown = []
    measure = start(pod(), progress=shown.append)
    fake.put(pod("web-0", nodeName="a"), after=3)
    fake.put(pod("web-0") | READY, after=5)
    assert seconds(measure(), "pod ready") == [5]
    assert shown == ["create 0/1; pods: 1 unscheduled", "create 0/1; pods: 1 scheduled"]
    assert fake.lines("limit=500") == []


def test_the_pods_of_an_unwatched_workload_are_not_awaited(start):
    measure = start(pod(), watch=False, other=SECRET)
    assert count_times(measure()) == {"create latency": 1}
    assert seconds(measure()) == [0]


@pytest.mark.parametrize(("options", "name", "pods"), [({}, "web-0", 2), (GUEST, "web-guest-0", 1)])
def test_an_operators_pods_are_found_by_their_owners_and_a_guest_ignores_others(
    fake, start, options, name, pods
):
    measure = start(PAGE, until="Ready", **options)
    fake.delay("replicasets", 3)
    fake.put(
        obj("ReplicaSet", metadata=owned_by("Page", name)),
        pod(metadata=owned_by("ReplicaSet", "web")),
        after=1,
    )
    fake.put(pod() | READY, pod("other") | READY, obj("Page", name) | READY, after=2)
    measurement = measure()
    assert seconds(measurement, "request to pod ready") == [2]
    assert max(seconds(measurement, "pod ready")) == 1
    assert (len(measurement.times["pod ready"]), measurement.unowned_pods) == (pods, pods - 1)


@pytest.mark.parametrize(
    ("step", "slow", "message"),
    [
        (RESIZE, "nothing", "the status of the Page web-0 is still that from before the patch"),
        (RESIZE, "watch", "the watch has not reported the last change"),
        (RESIZE, "PATCH", "1 requests have no response"),
        (DELETE, "nothing", r"still exists, with the finalizers \['a/b'\]"),
    ],
)
def test_a_timeout_names_what_is_missing(fake, start, step, slow, message):
    measure = start([SECRET, obj("Page", metadata=FINALIZER)], step, until="Ready")
    fake.put(FIRST_PAGE | READY, pod(metadata=FIRST_COPY) | READY, after=1)
    measure()
    fake.delay(slow, 100)
    with pytest.raises(NotReadyError, match=message):
        measure()


def test_a_timeout_names_a_deletion_that_the_watch_has_not_reported(fake, start):
    measure = start(SECRET, DELETE)
    measure()
    fake.delay("watch", 100)
    with pytest.raises(NotReadyError, match="the watch has not reported"):
        measure()


@pytest.mark.parametrize(
    ("tree", "message"), [(PAGE, "its status is null"), (pod(), "1 of 1 pods are unscheduled")]
)
def test_a_timeout_names_what_never_became_ready(start, tree, message):
    with pytest.raises(NotReadyError, match=message):
        start(tree, until="Ready")()


@pytest.mark.parametrize(
    ("error", "lines"),
    [(BenchmarkError("a"), 1), (NotReadyError("a"), 1), (NotReadyError("a", "default", "pod/web"), 2)],
)
def test_a_cause_is_looked_up_only_for_an_object(error, lines):
    assert len(explain(error, plan_of(pod()), Path("absent"), None).splitlines()) == lines


@pytest.mark.parametrize(
    ("watch", "connections", "is_valid"), [(False, 1, True), (True, 1, False), (False, None, False)]
)
def test_only_a_closed_loop_without_watches_may_overload_the_generator(
    start, monkeypatch, watch, connections, is_valid
):
    monkeypatch.setattr(runner, "OverloadDetector", lambda *_: fixed_overload(2))
    with nullcontext() if is_valid else pytest.raises(BenchmarkError, match="was overloaded"):
        assert "was at its limit" in start(SECRET, watch=watch)(connections=connections).notes[0]


def test_a_short_burst_of_work_is_no_overload():
    detector = OverloadDetector(0, 0)
    detector.advance(0.1, 0)
    detector.advance(0.3, 0.2)
    assert detector.seconds == 0


@pytest.mark.parametrize(("pods", "title"), [(0, "Copies"), (1, "Pods by phase")])
def test_a_long_timeline_is_thinned_and_shows_copies_if_there_are_no_pods(pods, title):
    counts = [0, 0, 0, pods, 0, 0, 1]
    timeline = RunTimeline(0)
    timeline.advance(60, lambda: counts)
    built = timeline.build(counts)
    assert built.title == title
    assert MOST_POINTS / 2 <= len(built.series["ready"]) <= MOST_POINTS


@pytest.mark.parametrize(("tree", "owners"), [(SECRET, {}), (PAGE, {"pages/default/web-0": "0"})])
def test_only_custom_resources_are_remembered_as_owners(fake, tree, owners):
    plan = plan_of(tree, GET, until="create" if tree is PAGE else "")
    with Generator() as generator:
        run = runner.Run(generator, prepare(fake, plan, has_namespace=True), None)
        for step in plan.steps:
            run.measure(step)
            fake.put(obj(tree["kind"], "web-0") | READY)
    assert run.observer.owners.copies == owners
