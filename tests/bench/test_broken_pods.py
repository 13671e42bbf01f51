"""Pods that were ready, and break while the run goes on."""

import json
from pathlib import Path

import pytest

from kube.bench.inputs.plan import Plan
from kube.bench.reporting import page
from kube.bench.reporting.overview import render_markdown
from kube.cli.bench import command
from tests.bench.manifests import deployment, obj, pod, save
from tests.bench.running.test_steps import READY
from tests.bench.test_run import process, run  # noqa: F401  # a fixture
from tests.cli.bench.test_history import exit_status

WAIT = {"get": "a", "rate": "1/s", "duration": "10s"}
DELETE = {"delete": "a"}
UNREADY = {"conditions": [{"type": "Ready", "status": "False", "reason": "ContainersNotReady"}]}
CRASHING = UNREADY | {
    "containerStatuses": [{"restartCount": 2, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}]
}
FAILURES = [{"at": "1s"}]


@pytest.fixture
def run_pods(fake, monkeypatch):
    """Two pods become ready after 1 s. ``statuses`` are those of the second pod, by the second of the run."""
    monkeypatch.setattr("kube.bench.http.target.generate_run_id", lambda: "default")

    def run_pods(statuses, *steps, tree=None, metadata=None, others=(), **fields):
        fake.put(*(obj("Pod", name) | READY for name in ("web-0", "web-1")), after=1)
        for second, status in statuses.items():
            fake.put(obj("Pod", "web-1", metadata, status=status), after=second)
        workloads = [{"name": "a", "manifest": tree or pod(), "count": 2}, *others]
        creates = [{"create": each["name"]} for each in workloads]
        # A decoy: steps that concern no pod must change no verdict.
        workloads.append({"name": "decoy", "manifest": obj("ConfigMap")})
        creates += [{"create": "decoy"}, {"delete": "decoy"}]
        return run(Plan(save({"workloads": workloads, "steps": [*creates, *steps], **fields})))

    return run_pods


def count_problems(result):
    rows = {row.name: row.median for row in result.rows}
    return rows["pods: restarts"], rows["pods: lost readiness"]


@pytest.mark.parametrize("steps", [[WAIT], [WAIT, DELETE], [WAIT, DELETE | {"rate": "1/s"}]])
@pytest.mark.parametrize(
    ("status", "reason", "restarts"),
    [
        (CRASHING, "CrashLoopBackOff", 2),
        (UNREADY, "ContainersNotReady", 0),
        ({"phase": "Failed", "message": "evicted"}, "evicted", 0),
    ],
)
def test_a_pod_that_is_broken_at_its_end_makes_the_run_invalid(run_pods, steps, status, reason, restarts):
    result = run_pods({3: status}, *steps)
    [why] = result.invalid
    assert why.startswith(f"1 of 2 pods were broken at the end, such as web-1 ({reason})")
    assert count_problems(result) == (restarts, 1)
    assert all(row.name.startswith("pods: ") for row in result.rows)
    assert max(result.timelines[0].series["no longer ready"]) == 1


def test_a_pod_that_recovers_is_counted_in_every_output(run_pods):
    result = run_pods({2: CRASHING, 3: READY["status"], 4: UNREADY, 5: READY["status"]}, WAIT, DELETE)
    assert (result.invalid, count_problems(result)) == ([], (2, 2))
    assert "restarts: 2, lost readiness: 2" in str(result.notes)
    assert ["pods: lost readiness", "2"] in [line[:2] for line in result.table()]
    assert "<td>lost readiness</td><td>2</td>" in page.page("w", [result])
    assert "| lost readiness | 2 |" in render_markdown(result)
    assert {row["name"]: row["median"] for row in json.loads(command.encoded(result))["rows"]}[
        "pods: restarts"
    ] == 2


def test_a_restart_between_two_ready_statuses_gets_a_note(run_pods):
    result = run_pods({3: READY["status"] | {"containerStatuses": [{"restartCount": 1}]}}, WAIT, DELETE)
    assert "restarts: 1, lost readiness: 0" in str(result.notes)


@pytest.mark.parametrize("steps", [[WAIT], [WAIT, DELETE]])
def test_pods_are_watched_from_their_readiness_to_their_end(run_pods, steps):
    rows = {row.name: row.median for row in run_pods({}, *steps).rows}
    assert rows["pods: time watched"] == pytest.approx(9, abs=0.05)  # the last of ten reads


def test_a_workload_may_expect_broken_pods(run_pods):
    result = run_pods({3: CRASHING}, WAIT, DELETE, expectBrokenPods=True)
    assert (result.invalid, count_problems(result)) == ([], (2, 1))


@pytest.mark.parametrize(("status", "is_valid"), [(UNREADY, True), (CRASHING, False)])
def test_node_failures_excuse_lost_readiness_but_no_crash(run_pods, status, is_valid):
    assert (not run_pods({3: status}, WAIT, failures=FAILURES).invalid) is is_valid


@pytest.mark.parametrize("second", [3, 15])
def test_deleting_another_workload_excuses_no_pod(run_pods, second):
    other = {"name": "b", "manifest": obj("Secret")}
    assert run_pods({second: CRASHING}, WAIT, {"delete": "b"}, WAIT, others=[other]).invalid


def test_a_step_that_writes_the_status_of_pods_excuses_their_lost_readiness(run_pods):
    step = {"patch": "a", "subresource": "status", "with": {"status": {"message": "patched"}}}
    assert run_pods({3: UNREADY}, step, WAIT).invalid == []


def test_a_failed_pod_of_a_job_is_only_counted(run_pods):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "a", "uid": "1"}
    result = run_pods({3: {"phase": "Failed"}}, WAIT, metadata={"ownerReferences": [owner]})
    assert (result.invalid, count_problems(result)) == ([], (0, 1))


def test_a_pod_that_completes_has_not_lost_its_readiness(run_pods):
    done = UNREADY | {"containerStatuses": [{"state": {"terminated": {"reason": "Completed"}}}, {}]}
    result = run_pods({3: done, 4: {"phase": "Succeeded"}}, WAIT, tree=pod(restartPolicy="Never"))
    assert (result.invalid, count_problems(result), result.notes) == ([], (0, 0), [])


@pytest.mark.long
@pytest.mark.parametrize(
    "steps",
    [
        ["wait", {"scale": "a", "replicas": 0}],
        ["wait", {"patch": "a", "with": {"spec": {"template": {"metadata": {"labels": {"v": "2"}}}}}}],
        [{"scale": "a", "replicas": 0}, {"scale": "a", "replicas": 1}, "wait"],
    ],
    ids=["before a scale to zero", "before a rollout", "after a scale from zero"],
)
def test_scaling_and_rollouts_excuse_no_pod_that_they_did_not_break(steps):
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1, "failureThreshold": 1}
    manifest = deployment(
        container={"readinessProbe": probe},
        annotations={"sim.kube-actors.dev/readiness": "true for 4s, false"},
    )
    steps = [WAIT | {"duration": "8s"} if each == "wait" else each for each in steps]
    workload = {"name": "a", "manifest": manifest, "count": 2}
    path = save({"workloads": [workload], "steps": [{"create": "a"}, *steps, DELETE]})
    assert exit_status("run", str(path), "--runs=1") == 3
    assert "were broken at the end" in Path("benchmarks/results/run-app.json").read_text()


@pytest.mark.long
@pytest.mark.parametrize(
    ("script", "flags", "status"),
    [
        ({"run-time": "500ms", "exit-code": "1"}, [], 3),
        ({"run-time": "500ms", "exit-code": "1"}, ["--expect-broken-pods"], 0),
        ({"memory-usage": "1Mi for 500ms, 1Gi"}, [], 3),
        ({"liveness-fail-after": "500ms"}, [], 3),
        ({"readiness": "true for 1s, false"}, [], 3),
    ],
)
def test_the_command_judges_pods_on_its_own_cluster(script, flags, status):
    annotations = {f"sim.kube-actors.dev/{key}": value for key, value in script.items()}
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1, "failureThreshold": 1}
    container = {"resources": {"limits": {"memory": "100Mi"}}, "livenessProbe": probe}
    if "readiness" in script:
        container["readinessProbe"] = probe
    workload = {
        "name": "a",
        "manifest": deployment(container=container, annotations=annotations),
        "count": 2,
        "until": "create",
    }
    path = save({"workloads": [workload], "steps": [{"create": "a"}, WAIT | {"duration": "8s"}, DELETE]})
    assert exit_status("run", str(path), "--runs=1", *flags) == status
    result = json.loads(Path("benchmarks/results/run-app.json").read_bytes())
    assert {row["name"]: row["median"] for row in result["rows"]}["pods: lost readiness"] >= 2
