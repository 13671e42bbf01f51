"""What counts as a difference between a trial and the runs without faults."""

import json
from typing import Any

import pytest

from kube.shake.core.judge import find_differences
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.records import ObjectRef, RecordedRun, RecordedWrite

RANGES = ("192.168.0.0/16", "fd00:1::/56")
UIDS = [f"{digit * 8}-0000-4000-8000-{digit * 12}" for digit in "abc"]


def thing(
    name: str = "a", namespace: str = "default", kind: str = "Thing", **fields: Any
) -> tuple[ObjectRef, bytes]:
    return ObjectRef(kind, namespace, name), json.dumps(fields).encode()


def run(*objects: tuple[ObjectRef, bytes], **more: Any) -> RecordedRun:
    return RecordedRun(objects=frozenset(objects), **more)


def judged(*runs: RecordedRun, ignore: tuple[str, ...] = ()) -> list[str]:
    """The last run is the trial."""
    return [
        f"{each.what}: {each.detail}".removesuffix(": ")
        for each in find_differences(runs[:-1], runs[-1], VolatileFieldMasks(ignore, RANGES))
    ]


A = "Thing default/a"
DELETING = {"deletionTimestamp": "2030-01-01T00:00:00Z", "finalizers": ["x"]}


@pytest.mark.parametrize(
    ("trial", "expected"),
    [
        ([thing(size=1)], []),
        ([], [f"{A} is missing"]),
        ([thing(size=1), thing("b")], ["Thing default/b is left over"]),
        ([thing(size=1, metadata=DELETING)], [f'{A} is stuck in deletion: its finalizers: "x"']),
        ([thing(size=2)], [f"{A} differs in size: 2 instead of 1"]),
        ([thing(size=1, new={"key": "x"})], [f'{A} differs in new.key: "x" instead of nothing']),
        ([thing(size=1, empty=[], metadata={"generation": 7})], []),
        ([thing(size=1), thing(kind="Event"), thing(kind="Lease")], []),
    ],
)
def test_the_state_is_compared(trial: list[tuple[ObjectRef, bytes]], expected: list[str]) -> None:
    assert judged(run(thing(size=1)), run(thing(size=1)), run(*trial)) == expected


@pytest.mark.parametrize(
    "values",
    [
        ("x", "y", "z"),
        (f"owner {UIDS[0]}", f"owner {UIDS[0]}", f"owner {UIDS[1]}"),
        ("2030-01-01T00:00:00Z", "2030-01-01T00:00:00Z", "2030-01-01T00:00:09.5+01:00"),
        ("192.168.0.2:80", "192.168.0.2:80", "192.168.0.3:80"),
        ("[fd00:1::2]:80", "[fd00:1::2]:80", "[fd00:1::a]:80"),
        ("db-0-192-168-0-2.default.pod", "db-0-192-168-0-2.default.pod", "db-0-192-168-0-3.default.pod"),
        ({"x": 1}, {"y": 1}, {"z": 1}),
        (["x", "y"], ["x", "y"], ["y", "x"]),
        ({"x": 1}, {}, {"x": 1}),
    ],
    ids=["random", "uid", "time", "address", "IPv6", "name of a pod", "random key", "order", "optional"],
)
def test_what_differs_anyway_is_masked(values: tuple[Any, ...]) -> None:
    assert judged(*(run(thing(value=each)) for each in values)) == []


@pytest.mark.parametrize("other", ["10.244.0.3", "1192.168.0.3", "fd00:2::3", "12:30:00"])
def test_addresses_that_the_cluster_does_not_assign_are_compared(other: str) -> None:
    assert judged(*(run(thing(value=each)) for each in (other, other, other.replace("3", "4")))) != []


def test_the_annotations_that_a_revision_copies_from_its_owner_are_not_compared() -> None:
    runs = [run(thing(kind="ControllerRevision", metadata={"annotations": {"a": each}})) for each in "xxy"]
    assert judged(*runs) == []


def test_a_random_value_must_be_there() -> None:
    assert judged(run(thing(password="x")), run(thing(password="y")), run(thing())) == [
        f'{A} differs in password: nothing instead of "x"'
    ]


def test_the_items_of_a_list_are_distinguished_by_their_type() -> None:
    def conditions(ready: bool) -> RecordedRun:
        return run(thing(conditions=[{"type": "Ready", "is": ready}, {"type": "Failed", "is": not ready}]))

    assert judged(conditions(True), conditions(True), conditions(False))[1] == (
        f"{A} differs in conditions[Ready].is: false instead of true"
    )


def test_generated_names_are_counted_and_masked_in_values() -> None:
    def pods(*suffixes: str) -> RecordedRun:
        return run(
            *(thing("web-*", host=f"web-{each}.local") for each in suffixes), suffixes=frozenset(suffixes)
        )

    assert judged(pods("bbbbb"), pods("bbbbb"), pods("ccccc")) == []
    assert judged(pods("bbbbb"), pods("ccccc"), pods("ddddd", "fffff")) == [
        "Thing default/web-* is left over: there are 2 instead of 1"
    ]


def test_names_and_namespaces_that_a_program_makes_up_are_learned() -> None:
    def made_up(word: str, *more: tuple[ObjectRef, bytes]) -> RecordedRun:
        spaces = (thing(each, "", "Namespace") for each in (word, "default"))
        return run(*spaces, thing("a", word), thing(word), thing("fixed"), *more)

    assert judged(made_up("x"), made_up("y"), made_up("z")) == []
    assert judged(made_up("x"), made_up("y"), made_up("z", thing("b", "z"))) == ["Thing */b is left over"]


def test_an_object_that_only_some_runs_have_hides_no_other() -> None:
    assert judged(run(thing()), run(), run(thing("b"))) == ["Thing default/b is left over"]


@pytest.mark.parametrize("pattern", ["Thing", "status", "thing:status.count", "*.count", "Thing:.status.c*"])
def test_the_user_can_ignore_a_field(pattern: str) -> None:
    runs = [run(thing(status={"count": each})) for each in (1, 1, 2)]
    assert judged(*runs, ignore=(pattern,)) == []
    assert judged(*runs, ignore=("Other", "stat", "Other:status")) != []


@pytest.mark.parametrize("pattern", ["", "Thing:", ":status", "Thing default/a"])
def test_a_pattern_that_can_match_nothing_is_refused(pattern: str) -> None:
    with pytest.raises(ValueError, match="give a kind, a field or both"):
        VolatileFieldMasks([pattern])


def test_deletions_count_even_if_the_end_is_the_same() -> None:
    ref, other = thing()[0], thing("surplus")[0]
    create, delete = (
        RecordedWrite(by="operator", verb="create", ref=ref, created=True),
        RecordedWrite(by="operator", verb="delete", ref=ref),
    )
    step = RecordedWrite(by="test", verb="patch", ref=thing("owner")[0])
    kept, cleaned = run(thing(), writes=(create,)), run(writes=(create, step, delete))
    assert judged(kept, kept, run(thing(), writes=(create, delete, create))) == [
        f"{A} was deleted and created again: without faults it is left alone"
    ]
    assert judged(cleaned, cleaned, run(writes=(create, delete, step))) == [
        f"{A} was deleted by the operator: without faults it is left alone"
    ]
    surplus = (
        RecordedWrite(by="operator", verb="create", ref=other, created=True),
        RecordedWrite(by="operator", verb="delete", ref=other),
    )
    assert judged(kept, kept, run(thing(), writes=(create, *surplus, step))) == []


def test_a_deletion_counts_once_for_each_creation() -> None:
    create = RecordedWrite(by="operator", verb="create", ref=thing()[0], created=True)
    delete = RecordedWrite(by="operator", verb="delete", ref=thing()[0])
    step = RecordedWrite(by="test", verb="patch", ref=thing("b")[0])
    usual = run(writes=(create, delete, step))
    assert judged(usual, run(writes=(create, delete, delete, step))) == []
    assert judged(usual, run(writes=(create, delete, create, delete, step))) == [
        f"{A} was deleted by the operator: without faults it is left alone"
    ]


@pytest.mark.parametrize("is_prompted", [False, True])
def test_restarts_are_not_counted_if_the_operator_retries_them_without_faults(is_prompted: bool) -> None:
    create = RecordedWrite(by="cluster", verb="create", ref=thing()[0], created=True)
    restart = (RecordedWrite(by="operator", verb="delete", ref=thing()[0]), create)
    step = RecordedWrite(by="test", verb="patch", ref=thing("b")[0])
    usual = (create, *restart, *[step] * is_prompted, *restart)
    assert judged(run(thing(), writes=usual), run(thing(), writes=usual + restart)) == (
        [f"{A} was deleted and created again: without faults it is left alone"] * is_prompted
    )


@pytest.mark.parametrize("has_finalizer", [True, False])
def test_what_a_finalizer_deletes_must_not_be_reused_by_the_next_owner(has_finalizer: bool) -> None:
    ref, owner = thing()[0], thing("owner")[0]
    create_owner = RecordedWrite(by="test", verb="create", ref=owner, created=True)
    delete_owner = RecordedWrite(by="test", verb="delete", ref=owner)
    create = RecordedWrite(by="operator", verb="create", ref=ref, created=True)
    delete = RecordedWrite(by="operator", verb="delete", ref=ref)
    finalize = RecordedWrite(by="operator", verb="update", ref=owner)
    before, after = (create_owner, create, delete_owner), (finalize,) * has_finalizer + (create_owner,)
    usual = run(thing(), writes=(*before, delete, *after, create))
    assert judged(usual, usual, usual) == []
    assert (
        judged(usual, usual, run(thing(), writes=(*before, *after)))
        == [f"{A} was not deleted: without faults a finalizer deletes it"] * has_finalizer
    )


def test_a_child_that_is_created_for_a_deleted_owner_and_collected_again_is_no_difference() -> None:
    create = RecordedWrite(by="operator", verb="create", ref=thing()[0], created=True)
    collect = RecordedWrite(by="cluster", verb="delete", ref=thing()[0])

    def recreating(before: tuple[RecordedWrite, ...], after: tuple[RecordedWrite, ...]) -> RecordedRun:
        return run(thing(), writes=before + after, checkpoints=(run(writes=before),))

    usual = recreating((create, collect), (create,))
    assert judged(usual, usual, recreating((create, collect, create, collect), (create,))) == []
    assert judged(usual, usual, recreating((create, collect), (create, collect, create))) != []


def test_a_trial_that_ends_early_is_compared_with_the_next_checkpoint() -> None:
    learned = run(checkpoints=(run(thing()),))
    assert judged(learned, learned, run(is_complete=False, failure="test-fails")) == [
        "the test fails",
        f"{A} is missing",
    ]


def test_a_history_of_conditions_is_not_compared() -> None:
    def after(*types: str) -> RecordedRun:
        return run(thing(status={"conditions": [{"type": each} for each in types]}))

    assert judged(after("Ready"), after("Ready", "Error", "Ready")) == []
    assert judged(after("Ready"), after("Error")) != []
