"""The life of a run's pods, from their events."""

import msgspec
import pytest

from kube.bench import BenchmarkError
from kube.bench.rows import Measurement
from kube.bench.running.operations import CopyOperation
from kube.bench.running.pods import PHASES, Pod, PodTracker

DELETED = {"deletionTimestamp": "now"}


def pod(name="a", metadata=None, **status):
    tree = {"metadata": {"name": name, **(metadata or {})}, "spec": {"nodeName": "n"}, "status": status}
    return msgspec.convert(tree, Pod)


def start(tracker, verb):
    measurement = Measurement()
    tracker.start_operation(CopyOperation(verb, 0, 0, measurement, print))
    return measurement


@pytest.mark.parametrize(
    ("phase", "metadata", "expected"),
    [
        ("Pending", {}, "scheduled"),
        ("Running", {}, "started"),
        ("Succeeded", {}, "ready"),
        ("Succeeded", DELETED, "scheduled"),
    ],
)
def test_a_pod_that_has_succeeded_is_ready_unless_it_was_stopped(phase, metadata, expected):
    assert PHASES[pod(metadata=metadata, phase=phase).phase] == expected


@pytest.mark.parametrize(
    ("state", "obstacle"),
    [
        ({"terminated": {"exitCode": 7, "reason": "Error"}}, "Error: a container exited with code 7"),
        ({"terminated": {"reason": "Completed"}}, "Late"),
        ({"waiting": {"reason": "ErrImagePull"}}, "ErrImagePull"),
        ({"waiting": {}}, "Late"),
    ],
)
def test_the_first_problem_is_reported_as_the_obstacle(state, obstacle):
    conditions = [{"status": "True", "reason": "Fine"}, {"status": "False", "reason": "Late"}]
    assert pod(containerStatuses=[{"state": state}], conditions=conditions).obstacle == obstacle


@pytest.mark.parametrize("verbs", [(), ("create",), ("create", "delete")])
@pytest.mark.parametrize(
    ("event", "message"), [(pod(metadata=DELETED), "was deleted"), (pod(phase="Failed"), "failed")]
)
def test_a_pod_that_can_no_longer_become_ready_is_an_error(verbs, event, message):
    tracker = PodTracker()
    if "create" in verbs:
        start(tracker, "create")
    tracker.add(pod(), "0", 0)
    if "delete" in verbs:
        start(tracker, "delete")
    with pytest.raises(BenchmarkError, match=f"{message} before it became ready"):
        tracker.update(event, 1, Measurement(), is_gone=False)


def test_a_pod_is_timed_once_and_its_removal_does_not_extend_a_patch():
    tracker = PodTracker()
    measurement = start(tracker, "create")
    tracker.add(pod(), "0", 0)
    for now, name in enumerate(("unknown", "a", "a")):
        tracker.update(pod(name, phase="Succeeded"), now, measurement, is_gone=False)
    assert list(measurement.times["request to pod ready"]) == [1]
    measurement = start(tracker, "patch")
    assert (tracker.is_settled, tracker.explain()) == (True, None)
    tracker.update(pod(), 5, measurement, is_gone=True)
    assert measurement.times == {}


def test_a_copy_is_gone_with_its_last_pod_even_one_that_started_during_the_deletion():
    tracker = PodTracker()
    tracker.add(pod(), "0", 0)
    tracker.update(pod(phase="Succeeded"), 0, Measurement(), is_gone=False)
    measurement = start(tracker, "delete")
    tracker.add(pod("late"), "0", 1)
    tracker.update(pod("late"), 2, measurement, is_gone=True)
    assert str(tracker.explain()) == "pods of deleted copies are still running, such as a"
    tracker.update(pod(), 3, measurement, is_gone=True)
    assert (tracker.is_settled, list(measurement.times["copy gone"])) == (True, [3])
