"""How counts of ready and desired replicas become gaps, downtime and recovery times."""

import pytest

from kube import from_dict
from kube.api.types.apps_v1 import Deployment
from kube.scenarios.measuring.availability import (
    AvailabilityGapRecord,
    AvailabilityTracker,
    WorkloadAvailabilityStats,
)
from kube.why.evidence import WhyFinding
from tests.scenarios.questions.dumps import deployment, owned_by, pod
from tests.scenarios.questions.test_comparison import changed


def measure(*changes, cause="", is_temporary=False):
    """Applies (time, ready, desired) to a workload that begins with 4 of 4, and ends at 1,000 seconds."""
    stats = WorkloadAvailabilityStats(Deployment(), 100)
    stats.is_temporary = is_temporary
    for change in ((0, 4, 4), *changes):
        stats.update_counts(*change)
        if cause and stats.gap:
            stats.gap.add_gap_causes([WhyFinding(cause, "")])
    stats.finish(1000)
    return stats


@pytest.mark.parametrize(
    ("changes", "cause", "expected"),
    [
        ([(13, 5, 4), (43, 4, 4)], "", (0, 4, 1, 0, 0)),
        ([(13, 3, 4), (43, 4, 4)], "", (1, 3, 0.75, 0, 30)),
        ([(13, 3, 4), (13, 4, 4)], "", (1, 3, 0.75, 0, 0)),
        ([(13, 3, 4), (13.5, 3, 3)], "", (0, 3, 1, 0, 0)),
        ([(13, 3, 4), (13.5, 3, 2)], "", (0, 3, 1, 0, 0)),
        ([(13, 3, 4), (14, 3, 3)], "", (1, 3, 0.75, 0, 1)),
        ([(13, 3, 4), (39, 3, 3)], "", (1, 3, 0.75, 0, 26)),
        ([(13, 0, 4), (43, 1, 4), (50, 4, 4), (60, 0, 4), (67, 4, 4)], "", (2, 0, 0, 37, 37)),
        ([(13, 0, 4)], "", (1, 0, 0, 987, 987)),
        ([(13, 4, 8), (20, 5, 8), (43, 8, 8)], "ContainerCreating", (0, 4, 1, 0, 0)),
        ([(13, 4, 8), (13.5, 8, 8)], "Unschedulable", (0, 4, 1, 0, 0)),
        ([(13, 4, 8), (14, 8, 8)], "Unschedulable", (1, 4, 0.5, 0, 1)),
        ([(13, 4, 8), (39, 8, 8)], "Unschedulable", (1, 4, 0.5, 0, 26)),
        ([(1000, 4, 8)], "", (1, 4, 0.5, 0, 0)),
    ],
)
def test_a_shortage_is_a_gap_unless_it_is_part_of_scaling(changes, cause, expected):
    stats = measure(*changes, cause=cause)
    assert (stats.gap_count, stats.fewest, stats.lowest, stats.downtime, stats.recovery) == expected


@pytest.mark.parametrize(("is_temporary", "stopped", "fewest"), [(False, 30, 0), (True, 0, 1)])
def test_time_at_zero_replicas_counts_unless_the_workload_has_a_lifetime(is_temporary, stopped, fewest):
    stats = measure((13, 0, 0), (43, 0, 1), (44, 1, 1), is_temporary=is_temporary)
    assert (stats.stopped, stats.fewest) == (stopped, fewest)


def test_of_many_gaps_the_worst_and_the_latest_are_kept():
    outages = [change for number in range(1, 23) for change in ((40 * number, 0, 4), (41 * number, 4, 4))]
    stats = measure((1, 1, 4), (2, 4, 4), *outages, (990, 3, 4))
    assert stats.gap_count == 24
    assert [each.downtime for each in stats.gaps] == [*range(4, 23), 0]


def test_of_many_causes_the_first_and_the_latest_are_kept():
    gap = AvailabilityGapRecord(begin=0, fewest=0)
    gap.add_gap_causes(WhyFinding(reason, "") for reason in "abcdefgh")
    assert "".join(gap.causes) == "aefgh"


@pytest.mark.parametrize(
    ("metadata", "name"),
    [
        ({}, "pod/etcd-a1"),
        ({"annotations": {"kubernetes.io/config.mirror": "x"}}, "static/etcd"),
        (owned_by("Job", "backup-29453760"), "cronjob/backup"),
        (owned_by("Job", "backup-2"), "job/backup-2"),
        (owned_by("Backup", "db-29453760"), "backup/db-29453760"),
        (owned_by("Workflow", "db-29453760"), "workflow/db-29453760"),
    ],
)
def test_a_pod_is_listed_under_what_a_user_calls_its_workload(metadata, name):
    assert (
        AvailabilityTracker(1).name_workload(from_dict(pod("etcd-a1", "a1", {"containers": []}, metadata)))
        == name
    )


BARE = [pod("bare", "a1", {"containers": []})]
WEB = deployment("web", ["a1"] * 3)
EVICTED = [{"type": "DisruptionTarget", "status": "True"}]


@pytest.mark.parametrize(
    ("objects", "status", "is_deleted", "expected"),
    [
        (BARE, {}, True, (0, 0, 0)),
        (BARE, {"conditions": EVICTED}, True, (0, 1, 0)),
        (BARE, {"phase": "Failed", "conditions": []}, False, (0, 1, 1)),
        (WEB, {"phase": "Failed", "conditions": []}, False, (2, 3, 0)),
        (WEB, {"conditions": []}, False, (2, 3, 1)),
        (WEB, {}, True, (2, 3, 0)),
    ],
)
def test_a_lost_pod_is_still_desired_unless_the_user_deleted_a_bare_one(
    objects, status, is_deleted, expected
):
    tracker = AvailabilityTracker(1)
    for each in map(from_dict, objects):
        (tracker.on_pod_change if each.kind == "Pod" else tracker.on_controller_change)(0, None, each)
    tracker.record_initial_state(0)
    losses = tracker.windows["drain"] = {}
    last = from_dict(changed(objects, "status", **status)[-1])
    tracker.on_pod_change(1, last, None if is_deleted else last)
    (stats,) = tracker.workloads.values()
    assert (stats.ready, stats.desired, len(stats.unready)) == expected
    assert [(each.before, each.fewest) for each in losses.values()] == [(stats.initial, stats.ready)] * bool(
        stats.desired
    )
