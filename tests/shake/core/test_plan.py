"""Which faults get a trial, and in which order."""

from typing import Any

from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.names import GeneratedNameNormalizer
from kube.shake.core.plan import (
    FaultTrialPlan,
    PlannedFault,
    filter_and_shard_plan,
    interleave_fault_kinds,
    plan_faults,
)
from kube.shake.core.records import ObjectRef, RecordedRead, RecordedRun, RecordedWrite


def write(text: str, **more: Any) -> RecordedWrite:
    by, verb, kind, name = text.split()
    return RecordedWrite(by=by, verb=verb, ref=ObjectRef(kind, "", name), created=verb == "create", **more)


def planned(*runs: RecordedRun) -> tuple[list[str], dict[str, int]]:
    made = plan_faults(runs, GeneratedNameNormalizer(runs), VolatileFieldMasks())
    return [str(fault) for fault in made.faults], made.left_out


def test_the_faults_that_find_most_bugs_come_first() -> None:
    writes = (
        write("test create Site a"),
        write("operator create Pod a-*"),
        write("operator update Site a", subresource="status", is_conditional=True),
        write("test delete Site a"),
        write("operator delete Pod a-*"),
    )
    faults, _ = planned(RecordedRun(writes=writes, watches=frozenset({"Site"}), accepts_stale_lists=True))
    assert faults[:5] == [
        "kill:create Pod a-*",
        "lose-answer:create Pod a-*",
        "kill:test delete Site a",
        "lose-answer:delete Pod a-*",
        "stale:delete Pod a-*",
    ]
    assert {"hold:Site", "hide:test create Site a", "hide:test delete Site a"} < set(faults)
    assert [each for each in faults if each.startswith("conflict")] == ["conflict:update Site a/status"]


def test_the_kinds_take_turns_and_repeated_writes_come_last() -> None:
    runs = [RecordedRun(writes=tuple(write(f"operator patch Site {name}") for name in "aaab"))]
    faults = plan_faults(runs, GeneratedNameNormalizer(runs), VolatileFieldMasks()).faults
    assert [str(each) for each in interleave_fault_kinds(faults)] == [
        f"{kind}:patch Site {name}"
        for name in ("a", "b", "a#2", "a#3")
        for kind in ("kill", "lose-answer", "fail")
    ]


def test_a_write_to_another_kind_comes_before_the_same_write_to_another_object() -> None:
    writes = tuple(write(f"operator patch {each}") for each in ("Namespace a", "Namespace b", "Secret a"))
    faults, _ = planned(RecordedRun(writes=writes))
    assert [each for each in faults if each.startswith("fail:")] == [
        f"fail:patch {each}" for each in ("Namespace a", "Secret a", "Namespace b")
    ]


def test_a_kind_that_changes_only_before_the_test_is_not_held() -> None:
    writes = (write("operator patch Namespace a"), write("test create Site a"))
    faults, _ = planned(RecordedRun(writes=writes, watches=frozenset({"Namespace", "Site"})))
    assert [each for each in faults if each.startswith("hold:")] == ["hold:Site"]


def test_trials_that_cannot_matter_are_counted() -> None:
    writes = (
        write("test create Site a"),
        write("operator patch Site a", changed=False),
        write("operator patch Site a"),
        write("operator patch Event e", changed=False),
        write("operator patch Site a"),
    )
    watches = frozenset({"Site", "Secret"})
    faults, left_out = planned(
        RecordedRun(writes=writes, watches=watches), RecordedRun(writes=writes[:-1], watches=watches)
    )
    assert sorted(faults) == [
        "fail:patch Site a",
        "hold:Site",
        "kill:patch Site a",
        "lose-answer:patch Site a",
    ]
    assert left_out == {
        "at watches that get no events": 1,
        "at states that last": 1,
        "at writes that change nothing": 3,
        "with old states, which its lists do not allow": 1,
        "at Events, Leases and ignored kinds": 3,
        "at requests that only some runs have": 3,
    }


def test_each_trial_is_in_one_shard_whatever_the_order_of_the_plan() -> None:
    faults = tuple(PlannedFault("kill", f"create Pod {number}") for number in range(40))
    shards = [
        filter_and_shard_plan(FaultTrialPlan(faults[:: (-1) ** number], {}), (), (number, 4))
        for number in (1, 2, 3, 4)
    ]
    assert sorted(str(fault) for each in shards for fault in each.faults) == sorted(map(str, faults))
    assert all(0 < each.left_out["for other shards"] == 40 - len(each.faults) < 40 for each in shards)


def test_a_read_fails_once_in_each_step_in_which_it_finds_something() -> None:
    reads = (
        RecordedRead("list", ObjectRef("Pod", "default", ""), has_found=False),
        RecordedRead("get", ObjectRef("Site", "", "a"), has_found=False),
        RecordedRead("get", ObjectRef("Site", "", "a"), has_found=True, step=1),
        RecordedRead("list", ObjectRef("Pod", "default", ""), has_found=False, step=2),
        RecordedRead("get", ObjectRef("Site", "", "a"), has_found=True, step=2),
    )
    assert planned(RecordedRun(reads=reads))[0] == [
        "fail-read:get Site a",
        "timeout-read:get Site a",
        "fail-read:get Site a after step 2",
        "timeout-read:get Site a after step 2",
        "fail-read:list Pod default (empty)",
        "timeout-read:list Pod default (empty)",
    ]
