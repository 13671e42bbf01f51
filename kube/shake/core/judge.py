"""Compares a trial with the fault-free baseline runs. Anything that varies among the baseline runs is ignored."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from typing import Final

from kube.shake.core.differences import Difference, new_difference
from kube.shake.core.masks import Fields, Path, VolatileFieldMasks, format_path
from kube.shake.core.names import GeneratedNameNormalizer
from kube.shake.core.records import ObjectRef, RecordedRun, RecordedWrite
from kube.why.secrets import REDACTED_PLACEHOLDER, redact

_DELETING: Final = (".metadata", ".deletionTimestamp")
_FINALIZERS: Final = (".metadata", ".finalizers", "[]")
_SECRET_FIELDS: Final = ("data.", "metadata.annotations.")
"""The Secret fields whose values are redacted. Annotations are included because kubectl, kopf and other tools
store a copy of the Secret's data there.
"""

State = dict[ObjectRef, list[Fields]]


def find_differences(
    learned: Sequence[RecordedRun], trial: RecordedRun, masks: VolatileFieldMasks
) -> list[Difference]:
    failure = [new_difference(trial.failure, detail=trial.failure_detail)] if trial.failure else []
    states = find_cluster_state_differences(learned, trial, masks)
    return [
        *find_new_rbac_denials(learned, trial),
        *failure,
        *states,
        *_find_needless_deletions(learned, trial),
        *_find_skipped_cleanup(learned, trial),
    ]


def find_new_rbac_denials(learned: Sequence[RecordedRun], trial: RecordedRun) -> list[Difference]:
    """Returns the RBAC denials that occur only in the trial. Denials in the baseline runs are reported separately."""
    new = trial.refusals.difference(*(run.refusals for run in learned))
    return [new_difference("rbac", subject=each) for each in sorted(new)]


def find_differences_before_fault(
    learned: Sequence[RecordedRun], trial: RecordedRun, masks: VolatileFieldMasks
) -> list[Difference]:
    """Returns the differences at checkpoints before the fault was injected, which the fault can't have caused."""
    comparable = trial.checkpoints[: min(len(run.checkpoints) for run in learned)]
    early = [each for each in comparable if each.fault_at is None]
    return [*{each.key: each for run in early for each in find_differences(learned, run, masks)}.values()]


def find_new_differences_after_fault(
    learned: Sequence[RecordedRun], trial: RecordedRun, masks: VolatileFieldMasks
) -> list[Difference]:
    earlier = {each.key for each in find_differences_before_fault(learned, trial, masks)}
    return [each for each in find_differences(learned, trial, masks) if each.key not in earlier]


def truncate_baselines_to_checkpoint(
    trial: RecordedRun, learned: Sequence[RecordedRun]
) -> Sequence[RecordedRun]:
    """Returns the baseline runs, truncated to the checkpoint at which the trial stopped."""
    passed = len(trial.checkpoints)
    if trial.is_complete or any(len(run.checkpoints) <= passed for run in learned):
        return learned
    return [run.checkpoints[passed] for run in learned]


def find_cluster_state_differences(
    learned: Sequence[RecordedRun], trial: RecordedRun, masks: VolatileFieldMasks
) -> list[Difference]:
    """Returns the differences in cluster state, which the operator may still fix. Missing and extra objects
    are listed before field differences.
    """
    learned = truncate_baselines_to_checkpoint(trial, learned)
    names, untouched = (
        GeneratedNameNormalizer(learned),
        trial.objects.intersection(*(run.objects for run in learned)),
    )

    def collect_state(run: RecordedRun) -> State:
        state: State = {}
        for ref, encoded in run.objects - untouched:
            if not masks.is_ignored(ref.kind):
                state.setdefault(names.normalize(ref), []).append(
                    masks.comparable_fields(ref.kind, encoded, run.suffixes)
                )
        return state

    states, state = [collect_state(run) for run in learned], collect_state(trial)
    secrets = trial.secrets.union(*(run.secrets for run in learned))
    of_objects: list[Difference] = []
    of_fields: list[Difference] = []
    for ref in sorted({*state, *states[0]}):
        expected, found = [each.get(ref, []) for each in states], state.get(ref, [])
        fewest, most = min(map(len, expected)), max(map(len, expected))
        deleting = [fields for fields in found if _DELETING in fields]
        counts = f"there are {len(found)} instead of {most}" if found and most else ""
        if deleting and not any(_DELETING in fields for each in expected for fields in each):
            finalizers = ", ".join(deleting[0].get(_FINALIZERS, ["none"]))
            of_objects.append(new_difference("stuck", ref, detail=f"its finalizers: {finalizers}"))
        elif len(found) < fewest:
            of_objects.append(new_difference("missing", ref, detail=counts))
        elif len(found) > most:
            of_objects.append(new_difference("left-over", ref, detail=counts))
        elif fewest == most:
            histories = {
                path for each in (*expected, found) for one in each for path in _condition_history_paths(one)
            }
            *usual, actual = (_merge_object_fields(each, histories) for each in (*expected, found))
            of_fields += _field_differences(ref, usual, actual, secrets)
    return [*of_objects, *_compare_transient_objects(learned, trial, masks, names), *of_fields]


def _compare_transient_objects(
    learned: Sequence[RecordedRun],
    trial: RecordedRun,
    masks: VolatileFieldMasks,
    names: GeneratedNameNormalizer,
) -> Iterator[Difference]:
    """Compares what the operator has created since the last checkpoint, and what is gone again, such as a Job with a
    TTL. Creating it once more is no difference, because no operator can rule that out after a crash.
    """
    usual = set.intersection(
        *({names.normalize(ref) for ref in _find_required_creations(run)} for run in learned)
    )
    lasting = usual.intersection(*({names.normalize(ref) for ref, _ in run.objects} for run in learned))

    def list_creations(run: RecordedRun, ref: ObjectRef) -> list[Fields]:
        return [
            masks.comparable_fields(ref.kind, each.content, run.suffixes)
            for each in _list_writes_since_checkpoint(run)
            if each.content and names.normalize(each.ref) == ref
        ]

    for ref in sorted(usual - lasting):
        if masks.is_ignored(ref.kind) or any(names.normalize(each) == ref for each, _ in trial.objects):
            continue
        expected = [list_creations(run, ref) for run in learned]
        found = list_creations(trial, ref)
        if not found:
            yield new_difference("not-created", ref, detail="without faults it comes and goes")
        elif all(len(each) == len(found) for each in expected):
            merged = [_merge_object_fields(each, ()) for each in (*expected, found)]
            yield from _field_differences(
                ref, merged[:-1], merged[-1], trial.secrets.union(*(run.secrets for run in learned))
            )


def _list_writes_since_checkpoint(run: RecordedRun) -> Sequence[RecordedWrite]:
    return run.writes[len(run.checkpoints[-1].writes) if run.checkpoints else 0 :]


def _find_required_creations(run: RecordedRun) -> set[ObjectRef]:
    """Returns what the operator has created, except for objects that still existed when the test changed or deleted
    something. They may belong to an intermediate state, which an operator is free to skip.
    """
    existing = set[ObjectRef]()
    gone = set[ObjectRef]()
    for write in (each for each in _list_writes_since_checkpoint(run) if each.changed):
        if write.by == "test" and not write.created:
            existing.clear()
        elif write.content and not write.is_orphan:
            existing.add(write.ref)
        elif write.is_deletion and write.ref in existing:
            gone.add(write.ref)
    return existing | gone


def _condition_history_paths(fields: Fields) -> Iterator[Path]:
    """Yields the paths of condition lists that contain the same condition type twice. Such a list is a log of
    past conditions, so it is expected to differ after a fault.
    """
    for path, values in fields.items():
        if len(values) > 1 and path[-3:-2] == (".conditions",) and path[-1] == ".type":
            yield path[:-2]


def _merge_object_fields(objects: Sequence[Fields], left_out: Collection[Path]) -> Fields:
    """Merges the field values of several objects. This is used for objects with generated names, which can't
    be matched one-to-one between runs.
    """
    paths = {path for fields in objects for path in fields}
    paths -= {path for path in paths for each in left_out if path[: len(each)] == each}
    return {path: sorted(value for fields in objects for value in fields.get(path, ())) for path in paths}


def _field_differences(
    ref: ObjectRef, expected: Sequence[Fields], found: Fields, secrets: Collection[str]
) -> Iterator[Difference]:
    branches = [{path[:end] for path in fields for end in range(len(path) + 1)} for fields in expected]
    common = set.intersection(*branches)

    def nearest_common_ancestor_path(path: Path) -> Path:
        return next((path[:end] for end in range(len(path), 0, -1) if path[:end] in common), ())

    # Find the maps and lists whose keys are random. Keys count as random if every baseline run has a key that
    # is missing from another run.
    random = set.intersection(
        *({nearest_common_ancestor_path(path) for path in each - common} for each in branches)
    )
    for path in sorted({*found, *expected[0]}):
        values, value = [fields.get(path, []) for fields in expected], found.get(path, [])
        if value in values or (not any(values) and nearest_common_ancestor_path(path) in random):
            continue
        if all(each == values[0] for each in values) or (all(values) and not value):
            is_secret = ref.kind == "Secret" and format_path(path).startswith(_SECRET_FIELDS)
            actual, usual = (
                REDACTED_PLACEHOLDER if is_secret and each else _format_values_redacted(each, secrets)
                for each in (value, values[0])
            )
            detail = f"{actual} instead of {usual}"
            yield new_difference("field", ref, format_path(path), detail=detail, is_extra_field=not values[0])


def _format_values_redacted(values: Sequence[str], secrets: Collection[str]) -> str:
    return redact(", ".join(values), secrets) or "nothing"


def _find_needless_deletions(learned: Sequence[RecordedRun], trial: RecordedRun) -> Iterator[Difference]:
    """Yields a difference for each object that was needlessly deleted or recreated. Skips objects with
    generated names and objects that no baseline run has, because an operator with a stale cache may
    legitimately create and delete an extra object.
    """
    learned = truncate_baselines_to_checkpoint(trial, learned)
    names = GeneratedNameNormalizer(learned)

    def count_creations_per_object(run: RecordedRun) -> Counter[ObjectRef]:
        """Counts how often each object was created. Creations before a checkpoint at which the object was
        absent are skipped, because an operator with a stale cache may briefly recreate the child of a deleted
        owner.
        """
        states = [(len(each.writes), {ref for ref, _ in each.objects}) for each in run.checkpoints]
        return Counter(
            names.normalize(write.ref)
            for at, write in enumerate(run.writes)
            if write.created
            and not write.is_orphan
            and all(at >= end or write.ref in refs for end, refs in states)
        )

    def count_early_deletions(run: RecordedRun) -> Counter[ObjectRef]:
        """Counts the deletions that the operator made before the test's last write. Later deletions vary
        between runs, because the operator races with the garbage collector to clean up.
        """
        last = max((at for at, write in enumerate(run.writes) if write.by == "test"), default=0)
        counts, deleted = Counter[ObjectRef](), set[ObjectRef]()
        for write in run.writes[:last]:
            if write.created:
                deleted.discard(write.ref)
            # An operator may repeat a deletion while the object is terminating.
            elif write.by == "operator" and write.changed and write.is_deletion and write.ref not in deleted:
                deleted.add(write.ref)
                counts[names.normalize(write.ref)] += 1
        return counts

    usual_creations, usual_deletions = Counter[ObjectRef](), Counter[ObjectRef]()
    for run in learned:
        usual_creations |= count_creations_per_object(run)
        usual_deletions |= count_early_deletions(run)
    lasting = set.intersection(*({names.normalize(ref) for ref, _ in run.objects} for run in learned))
    created = {names.normalize(write.ref) for run in learned for write in run.writes if write.created}
    recreated = (count_creations_per_object(trial) - usual_creations).keys() & lasting
    deleted = (count_early_deletions(trial) - usual_deletions).keys() & (lasting | created)
    retried = {names.normalize(ref) for run in learned for ref in _deleted_repeatedly(run)}
    for ref in sorted((recreated | deleted) - retried):
        # Skip Endpoints: they are deleted along with their Service, although they have no owner reference.
        if not ref.has_generated_name and ref.kind != "Endpoints":
            type_ = "recreated" if ref in recreated else "deleted"
            yield new_difference(type_, ref, detail="without faults it is left alone")


def _deleted_repeatedly(run: RecordedRun) -> Iterator[ObjectRef]:
    """Yields the objects whose replacement the operator deleted too, without a write of the test in between. It
    may restart a pod until the pod is ready, for example, and the number of attempts varies.
    """
    deleted, replaced = set[ObjectRef](), set[ObjectRef]()
    for write in (each for each in run.writes if each.changed):
        if write.by == "test":
            deleted.clear()
            replaced.clear()
        elif write.created and not write.is_orphan and write.ref in deleted:
            replaced.add(write.ref)
        elif write.by == "operator" and write.is_deletion:
            deleted.add(write.ref)
            if write.ref in replaced:
                yield write.ref


def _find_skipped_cleanup(learned: Sequence[RecordedRun], trial: RecordedRun) -> Iterator[Difference]:
    """Yields a difference for each object that a finalizer failed to delete. If the test creates the owner
    again, the state can't show this: the old object takes the place of a new one, as a PVC with old data does.
    """
    learned = truncate_baselines_to_checkpoint(trial, learned)
    cleaned_up = set.intersection(*(_deleted_by_finalizers(run) for run in learned))
    recreated = cleaned_up.intersection(*({ref for ref, _ in run.objects} for run in (*learned, trial)))
    deleted = {write.ref for write in trial.writes if write.is_deletion and write.changed}
    for ref in sorted(recreated - deleted):
        if not ref.has_generated_name:
            yield new_difference("not-deleted", ref, detail="without faults a finalizer deletes it")


def _deleted_by_finalizers(run: RecordedRun) -> set[ObjectRef]:
    """Returns what the operator deleted between the test's deletion of an object and its own update of that
    object, which removes its finalizer. Other cleanup is optional, because an operator may miss a deletion
    that no finalizer delays.
    """
    deleted_since: dict[ObjectRef, set[ObjectRef]] = {}
    found = set[ObjectRef]()
    for write in run.writes:
        if not write.changed:
            continue
        if write.created:
            deleted_since.pop(write.ref, None)
        elif write.is_deletion and write.by == "test":
            deleted_since[write.ref] = set()
        elif write.is_deletion and write.by == "operator":
            for deleted in deleted_since.values():
                deleted.add(write.ref)
        elif write.by == "operator" and not write.subresource:
            found |= deleted_since.get(write.ref, set())
    return found
