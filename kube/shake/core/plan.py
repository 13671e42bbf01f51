"""Selects the faults to try and orders them by priority."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from itertools import zip_longest
from typing import Final, Literal, get_args
from zlib import crc32

from msgspec import Struct
from msgspec.structs import replace

from kube.apimachinery.config_files import suggest_name
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.names import FaultInjectionPointNamer, GeneratedNameNormalizer
from kube.shake.core.records import RecordedRun, RecordedWrite

Action = Literal[
    "kill",
    "lose-answer",
    "fail",
    "conflict",
    "hold",
    "hide",
    "stale",
    "fail-read",
    "timeout-read",
    "rbac",
    "baseline",
    "change",
]
READ_ACTIONS: Final[tuple[Action, ...]] = ("fail-read", "timeout-read")
BASELINE_ACTIONS: Final[tuple[Action, ...]] = ("rbac", "baseline")
"""These trials report what the runs without faults have shown, so they need no run of their own."""
NO_STALE_LISTS_SKIP_REASON: Final = "with old states, which its lists do not allow"

_FAULT_DESCRIPTIONS: Final[dict[Action, str]] = {
    "kill": "The operator is killed after its write {}, and started again.",
    "lose-answer": "The operator's write {} succeeds, but the response is lost.",
    "fail": "The operator's write {} fails with 500.",
    "conflict": "The operator's write {} gets 409, because another client has just written the object.",
    "hold": "The operator's watches of {} lag behind its other watches.",
    "hide": "The operator's watch misses the write {} and what follows, and then expires.",
    "stale": "The operator restarts later, and first sees the state before its write {}.",
    "fail-read": "The operator's read {} fails with 500.",
    "timeout-read": "The operator's read {} times out with 504.",
    "rbac": "Without any fault, the operator lacks the permission {}.",
    "baseline": "The operator has an error without any fault.",
    "change": "Without any fault, a sample is changed and the change is reverted: {}.",
}


class PlannedFault(Struct, frozen=True):
    """A fault to inject. ``target`` says where to inject it, and its format depends on ``action``.

    - ``hold``: the kind whose watch events are withheld
    - an action in ``READ_ACTIONS``: a read request (see ``GeneratedNameNormalizer.describe_read``)
    - ``rbac``: a permission
    - ``baseline``: a type of difference
    - ``change``: a ``SampleFieldChange``
    - any other action: a write request (see ``FaultInjectionPointNamer``)
    """

    action: Action
    target: str
    is_brief: bool = False
    """Whether to shorten a ``hide`` fault, which withholds watch events from the operator. Some tests time
    out if the events are withheld for long.
    """

    def __str__(self) -> str:
        return f"{self.action}:{self.target}"

    @property
    def description(self) -> str:
        if self.action == "kill" and self.target.startswith("test "):
            return f'The operator is killed before the write "{self.target}", and started again after it.'
        return _FAULT_DESCRIPTIONS[self.action].format(f'"{self.target}"')

    @property
    def never_triggered_reason(self) -> str:
        """The explanation to report if a run succeeded without triggering this fault."""
        if self.action == "hold":
            return "the watch received no events"
        if self.action == "stale":
            return "the write did not come, or no list after the restart allowed an old state"
        return f"the {'read' if self.action in READ_ACTIONS else 'write'} did not come"


class FaultTrialPlan(Struct, frozen=True):
    faults: tuple[PlannedFault, ...]
    """Sorted so that the faults most likely to expose a bug come first."""
    left_out: dict[str, int]
    """Maps each reason for skipping trials to the number of trials skipped."""


def plan_faults(
    runs: Sequence[RecordedRun], names: GeneratedNameNormalizer, masks: VolatileFieldMasks
) -> FaultTrialPlan:
    """Plans which faults to inject. Only requests that occur in every one of the recorded ``runs`` are targeted."""
    candidates = [list(_iter_candidate_faults(run, names, masks)) for run in runs]
    ranks = [{fault: rank for fault, rank in each if isinstance(rank, int)} for each in candidates]
    faults = [fault for fault in ranks[0] if all(fault in each for each in ranks)]
    left_out = Counter(reason for _, reason in candidates[0] if isinstance(reason, str))
    left_out["at requests that only some runs have"] = len(ranks[0]) - len(faults)
    # Faults at a write's first occurrence come before faults at its repeats (``#2``, ``#3``).
    faults.sort(key=lambda fault: (int(fault.target.partition("#")[2] or 1), ranks[0][fault]))
    # Writes that differ only in the object's name often come from the same code, so one of them goes ahead.
    leading = {*{(each.action, _strip_object_name(each)): each for each in reversed(faults)}.values()}
    faults.sort(key=lambda fault: fault not in leading)
    return FaultTrialPlan(tuple(faults), dict(+left_out))


def _strip_object_name(fault: PlannedFault) -> str:
    return fault.target if fault.action in (*READ_ACTIONS, "hold") else fault.target.rpartition(" ")[0]


def interleave_fault_kinds(faults: Iterable[PlannedFault]) -> tuple[PlannedFault, ...]:
    """Orders the faults round-robin by action, so that a short time budget reaches every kind of fault."""
    queues: dict[Action, list[PlannedFault]] = {}
    for fault in faults:
        queues.setdefault(fault.action, []).append(fault)
    return tuple(fault for batch in zip_longest(*queues.values()) for fault in batch if fault is not None)


def max_seconds_until_next_write(
    runs: Sequence[RecordedRun], names: GeneratedNameNormalizer, point: str
) -> float:
    """Returns how many seconds the write named ``point`` lasts, at most, in any of the runs.

    A write lasts until someone other than the operator changes the same object.
    """
    longest = 0.0
    for run in runs:
        points, begun = FaultInjectionPointNamer(names), None
        for write, time in zip(run.writes, run.times, strict=True):
            if write.changed and begun is None and points.next_injection_point_name(write) == point:
                begun = write.ref, time
            elif write.changed and begun is not None and write.ref == begun[0] and write.by != "operator":
                longest = max(longest, time - begun[1])
                break
            points.record_write(write)
    return longest


def validate_fault_pattern(pattern: str) -> None:
    """Raises ValueError if the trial name or pattern matches no fault type."""
    action, actions = pattern.partition(":")[0], get_args(Action)
    if not any(fnmatchcase(each, action) for each in actions):
        raise ValueError(f"there is no fault {action!r}: {suggest_name(action, actions, 'faults')}")


def filter_and_shard_plan(
    whole: FaultTrialPlan, only: Sequence[str], shard: tuple[int, int]
) -> FaultTrialPlan:
    """Filters the plan by the ``only`` patterns and by ``shard``, a (1-based index, shard count) pair. Raises
    ValueError if a pattern matches no trial.
    """
    patterns = [each if ":" in each else f"{each}:*" for each in only]
    names = [str(fault) for fault in whole.faults]
    for pattern in patterns:
        if not any(fnmatchcase(name, pattern) for name in names):
            raise ValueError(f"no trial matches {pattern!r}: {suggest_name(pattern, names, 'trials')}")
    matching = [each for each in whole.faults if any(fnmatchcase(str(each), one) for one in patterns or "*")]
    # Shard by name rather than position, because each shard builds its own plan and the order may differ.
    own = [each for each in matching if crc32(str(each).encode()) % shard[1] == shard[0] - 1]
    counts = {"by --only": len(names) - len(matching), "for other shards": len(matching) - len(own)}
    return FaultTrialPlan(tuple(own), dict(Counter(whole.left_out) + Counter(counts)))


def _iter_candidate_faults(
    run: RecordedRun, names: GeneratedNameNormalizer, masks: VolatileFieldMasks
) -> Iterator[tuple[PlannedFault, int | str]]:
    """Yields (fault, rank) for each fault that could be injected. Lower ranks are tried first. For a fault
    that must be skipped, the second item is a string that gives the reason.
    """
    # Events are held back only once the test has begun.
    begin = next((at for at, write in enumerate(run.writes) if write.by == "test"), 0)
    for kind in sorted(run.watches):
        is_changed = any(write.changed and write.ref.kind == kind for write in run.writes[begin:])
        yield PlannedFault("hold", kind), 1 if is_changed else "at watches that get no events"
    yield from _iter_read_failure_faults(run, names)
    points, writes = FaultInjectionPointNamer(names), [write for write in run.writes if write.changed]
    position = 0
    for write in run.writes:
        point = points.next_injection_point_name(write)
        points.record_write(write)
        if write.changed:
            if write.by == "operator":
                yield from _iter_faults_for_operator_write(
                    run, point, write, writes[:position], writes[position + 1 :]
                )
            elif write.ref.kind in run.watches:
                yield PlannedFault("hide", point), _rank_missed_write_fault(write, writes[position + 1 :])
                if write.by == "test" and write.is_deletion:
                    yield PlannedFault("kill", point), 0
            position += 1
        elif write.by == "operator":
            reason = (
                "Events, Leases and ignored kinds"
                if masks.is_ignored(write.ref.kind)
                else "writes that change nothing"
            )
            for action in _applicable_fault_actions(write):
                yield PlannedFault(action, point), f"at {reason}"


def _iter_read_failure_faults(
    run: RecordedRun, names: GeneratedNameNormalizer
) -> Iterator[tuple[PlannedFault, int]]:
    """Yields (fault, rank) for each fault that fails a read by the operator. Lower ranks are tried first."""
    ranks: dict[str, int] = {}
    for read in sorted(run.reads, key=lambda each: not each.has_found):
        if names.describe_read(replace(read, has_found=True)) not in ranks:
            # Try reads of existing objects first: an operator may mistake the error for "not found".
            ranks[names.describe_read(read)] = 2 if read.has_found else 4
        elif read.has_found:
            # Each step of the test may run different operator code, so each step gets its own fault.
            ranks.setdefault(names.describe_read(read, read.step), 3)
    return ((PlannedFault(action, target), rank) for target, rank in ranks.items() for action in READ_ACTIONS)


def _applicable_fault_actions(write: RecordedWrite) -> tuple[Action, ...]:
    return (
        ("kill", "lose-answer", "fail", "conflict")
        if write.is_conditional
        else ("kill", "lose-answer", "fail")
    )


def _iter_faults_for_operator_write(
    run: RecordedRun,
    point: str,
    write: RecordedWrite,
    before: Sequence[RecordedWrite],
    after: Sequence[RecordedWrite],
) -> Iterator[tuple[PlannedFault, int | str]]:
    previous = next((each.by for each in reversed(before) if each.by != "cluster"), None)
    following = next((each.by for each in after if each.by != "cluster"), None)
    ranks = {
        # Killing the operator between two of its writes is most likely to reveal a bug.
        "kill": 0 if following == "operator" else 1,
        "lose-answer": 0 if write.ref.has_generated_name else 2 if write.created or write.is_deletion else 3,
    }
    for action in _applicable_fault_actions(write):
        yield PlannedFault(action, point), ranks.get(action, 3)
    # Inject stale reads only where they matter most: when the operator creates or deletes an object, or the
    # test has just changed the spec.
    if write.is_deletion or write.created or previous == "test":
        rank = 0 if write.is_deletion else 2
        yield (
            PlannedFault("stale", point),
            rank if run.accepts_stale_lists or run.streams_lists else NO_STALE_LISTS_SKIP_REASON,
        )


def _rank_missed_write_fault(write: RecordedWrite, after: Sequence[RecordedWrite]) -> int | str:
    """Returns the rank of a fault that hides this write from the operator, or a reason to skip it."""
    ends = [at for at, each in enumerate(after) if each.ref == write.ref and each.by != "operator"]
    # Hide only deletions, and writes that the test or the cluster overwrites later.
    if not ends and not write.is_deletion:
        return "at states that last"
    if not any(each.by == "operator" for each in after[: None if write.is_deletion else ends[0]]):
        return "at states that the operator does not act on"
    return 1 if write.by == "test" or write.is_deletion else 3
