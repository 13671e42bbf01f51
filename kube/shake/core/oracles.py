"""Checks that an operator reaches the same cluster state for a custom resource's spec, whatever the spec was
before.

The checks come from the operator testing tool Acto. They inject no faults.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kube.shake.core.connections import find_failed_connections
from kube.shake.core.installation import Json
from kube.shake.core.judge import Difference, find_cluster_state_differences, find_new_rbac_denials
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.names import GeneratedNameNormalizer
from kube.shake.core.records import ObjectRef, RecordedRun

HISTORY_PATTERNS: Final = (
    "ControllerRevision",
    "StatefulSet:status.*Revision",
    "*deployment.kubernetes.io/revision",
    "*deprecated.daemonset.template.generation",
    "status.conditions[*].reason",
    "status.conditions[*].message",
)
"""Patterns for the objects and fields that record past changes. They are ignored when an updated custom
resource is compared with a newly created one.
"""
_UNLIKE_FRESH_PREFIX: Final = "unlike a fresh object: "
AFTER_REVERT_PREFIX: Final = "after taking it back: "
_REJECTION_KEYWORDS: Final = re.compile(
    rb"immutable|invalid|forbidden|refus|reject|unsupported|not (?:supported|allowed)|can(?:not|'t) ",
    re.IGNORECASE,
)
_WORKLOADS: Final = frozenset(("StatefulSet", "Deployment", "DaemonSet"))
_CONDITION_DIFFERENCE_PATTERN: Final = re.compile(r" differs in status\.conditions\[")


class SpecChangeTestRuns(Struct, frozen=True, kw_only=True):
    """The two runs that test one change to a sample custom resource.

    - ``changed``: the run that applies the change and then reverts it. The cluster state is recorded before
      each step.
    - ``fresh``: the run that creates the resource with the change already made. It is None if the server
      rejected the change or the new object.
    """

    sample: ObjectRef
    changed: RecordedRun
    fresh: RecordedRun | None
    is_accepted: bool
    is_taken_back: bool


class UpdateVersusCreateComparer:
    """Checks that the cluster state depends only on a custom resource's current spec, not on its earlier
    specs.

    ``learned`` holds the recorded runs without faults. ``masks`` selects the fields to ignore, and must
    include ``HISTORY_PATTERNS``.
    """

    def __init__(self, learned: Sequence[RecordedRun], masks: VolatileFieldMasks) -> None:
        self._learned = learned
        self._masks = masks
        self._names = GeneratedNameNormalizer(learned)
        first, *others = learned
        self._noise = {each.what for run in others for each in self._compare_states([first], run, ())}

    def find_differences(
        self, experiments: Sequence[SpecChangeTestRuns], beside: Sequence[SpecChangeTestRuns] = ()
    ) -> list[Difference]:
        """Returns the differences that occur in all ``experiments``, which are repeated tests of one spec
        change. The tests in ``beside`` are not checked, and only supply more cluster states to compare
        against.
        """
        found = [
            list(self._compare_changed_and_fresh_runs(each, [*experiments, *beside])) for each in experiments
        ]
        return [
            each for each in found[-1] if all(each.what in {one.what for one in other} for other in found)
        ]

    def find_causal_connection_error(
        self, experiment: SpecChangeTestRuns, found: Sequence[Difference]
    ) -> str:
        """Returns a line from the operator's log about a failed connection to a simulated pod, if that
        failure may explain the state differences in ``found``. Otherwise returns "".

        Many operators log such errors all the time and still work, so an error counts in only two cases:
        - The error is new: it was logged neither before the spec change nor in a run that began with the
          changed spec.
        - A workload differs, and the operator has not tried to write any workload of that kind.

        A connection error never explains a crash or an RBAC denial.
        """
        changed, fresh = experiment.changed, experiment.fresh
        if not all(each.what.startswith((_UNLIKE_FRESH_PREFIX, AFTER_REVERT_PREFIX)) for each in found):
            return ""
        # The test first changes the spec (step 0) and then reverts it (step 1). Only errors up to the first
        # step that shows a difference can have caused that difference.
        step = 0 if found[0].what.startswith(_UNLIKE_FRESH_PREFIX) else 1
        before, after = (*changed.checkpoints, changed)[step : step + 2]
        errors = find_failed_connections(after, self._masks)
        written = {each.ref.kind for each in after.writes[len(before.writes) :] if each.by == "operator"}
        if not any(f": {kind} " in each.what for each in found for kind in _WORKLOADS - written):
            for run in filter(None, (changed.checkpoints[0], fresh)):
                for key in find_failed_connections(run, self._masks):
                    errors.pop(key, None)
        return next(iter(errors.values()), "")

    def _compare_changed_and_fresh_runs(
        self, experiment: SpecChangeTestRuns, every: Sequence[SpecChangeTestRuns]
    ) -> Iterator[Difference]:
        changed, fresh = experiment.changed, experiment.fresh
        for run in (changed, fresh):
            if run is not None:
                yield from find_new_rbac_denials(self._learned, run)
                if run.failure:
                    yield Difference(run.failure, run.failure_detail)
                    return
        if (
            fresh is not None
            and not is_change_rejected(experiment)
            and not _spec_also_fails_on_new_object(experiment.sample, changed, fresh)
        ):
            expected = [each.fresh for each in every if each.fresh is not None]
            found = [*self._compare_states(expected, changed.checkpoints[1], self._noise)]
            for each in _drop_bookkeeping_annotations(experiment.sample, found):
                yield Difference(_UNLIKE_FRESH_PREFIX + each.what, each.detail)
        if is_change_reverted(experiment):
            before = [run for each in every for run in each.changed.checkpoints[:1]]
            found = [*self._compare_states(before, changed, self._noise)]
            for each in _drop_bookkeeping_annotations(experiment.sample, found):
                yield Difference(AFTER_REVERT_PREFIX + each.what, each.detail)

    def _compare_states(
        self, expected: Sequence[RecordedRun], reached: RecordedRun, noise: Collection[str]
    ) -> Iterator[Difference]:
        """Yields the differences between the ``expected`` and ``reached`` cluster states.

        Only objects written by the operator or the test are compared. Other objects, such as old ReplicaSets
        and PVCs, are often left behind on purpose.
        """
        name = self._names.normalize
        own = {name(each.ref) for run in (*expected, reached) for each in run.writes if each.by != "cluster"}

        def keep_written_objects(run: RecordedRun) -> RecordedRun:
            objects = frozenset((name(ref), encoded) for ref, encoded in run.objects if name(ref) in own)
            return replace(run, objects=objects, writes=(), is_complete=True)

        # If even the expected state has unready pods, a rollout may be stuck for reasons outside the
        # operator's control. In that case, ignore differences in status.
        is_stalled = any(map(_count_unready_pods, expected))
        for each in find_cluster_state_differences(
            [*map(keep_written_objects, expected)], keep_written_objects(reached), self._masks
        ):
            # An extra status condition is not a bug, because operators rarely remove a condition.
            is_history = _CONDITION_DIFFERENCE_PATTERN.search(each.what) and each.detail.endswith(
                " instead of nothing"
            )
            is_rollout = is_stalled and " differs in status." in each.what
            if not (is_history or is_rollout or each.what in noise):
                yield each


def _drop_bookkeeping_annotations(sample: ObjectRef, found: Sequence[Difference]) -> list[Difference]:
    """Ignores differences in the annotations of the custom resource ``sample``, and in the same annotations
    on other objects. These may differ harmlessly, because operators use them to remember past state, such as
    the last applied object.
    """
    prefix = f"{sample} differs in metadata.annotations."
    suffixes = tuple(each.what.removeprefix(str(sample)) for each in found if each.what.startswith(prefix))
    return [each for each in found if not each.what.endswith(suffixes)]


def _decode_objects(run: RecordedRun, kind: str = "") -> Iterator[Json]:
    return (msgspec.json.decode(encoded) for ref, encoded in run.objects if kind in ("", ref.kind))


def _count_unready_pods(run: RecordedRun) -> int:
    statuses = (each.get("status", {}) for each in _decode_objects(run, "Pod"))
    return sum(
        each.get("phase") != "Succeeded"
        and not any((one["type"], one["status"]) == ("Ready", "True") for one in each.get("conditions", ()))
        for each in statuses
    )


def _count_error_keywords_in_status(sample: ObjectRef, run: RecordedRun) -> int:
    """Counts words such as "invalid" and "forbidden" in the status and the Warning events of the custom
    resource ``sample``.
    """
    texts = [
        each.get("status")
        for each in _decode_objects(run, sample.kind)
        if each["metadata"]["name"] == sample.name
    ]
    for event in _decode_objects(run, "Event"):
        about = event.get("involvedObject", {})
        if event.get("type") == "Warning" and (about.get("kind"), about.get("name")) == (
            sample.kind,
            sample.name,
        ):
            texts += [event.get("reason"), event.get("message")]
    return len(_REJECTION_KEYWORDS.findall(msgspec.json.encode(texts)))


def is_change_rejected(experiment: SpecChangeTestRuns) -> bool:
    """Returns whether a test's spec change was rejected, either by the API server or by the operator through
    an error in the object's status.
    """
    if not experiment.is_accepted:
        return True
    before, after = experiment.changed.checkpoints[:2]
    return _count_error_keywords_in_status(experiment.sample, after) > _count_error_keywords_in_status(
        experiment.sample, before
    )


def is_change_reverted(experiment: SpecChangeTestRuns) -> bool:
    """Returns whether the change could be reverted. Some changes, such as scaling up, are allowed by the
    server or the operator in only one direction.
    """
    sample, changed = experiment.sample, experiment.changed
    return experiment.is_taken_back and (
        is_change_rejected(experiment)
        or _count_error_keywords_in_status(sample, changed)
        <= _count_error_keywords_in_status(sample, changed.checkpoints[1])
    )


def _spec_also_fails_on_new_object(sample: ObjectRef, changed: RecordedRun, fresh: RecordedRun) -> bool:
    """Returns whether the changed spec also fails on a newly created object. If so, the operator is right to
    keep the previous state.
    """

    def sample_has_dependents(run: RecordedRun) -> bool:
        owners = (
            owner for each in _decode_objects(run) for owner in each["metadata"].get("ownerReferences", ())
        )
        return any((each["kind"], each["name"]) == (sample.kind, sample.name) for each in owners)

    def failure_indicators(run: RecordedRun) -> tuple[int, ...]:
        return (
            _count_unready_pods(run),
            any(each.status in (400, 403, 422) for each in run.writes),
            any(each.get("reason") == "FailedCreate" for each in _decode_objects(run, "Event")),
            _count_error_keywords_in_status(sample, run),
            not sample_has_dependents(run),
        )

    return any(
        now > usual
        for now, usual in zip(
            failure_indicators(fresh), failure_indicators(changed.checkpoints[0]), strict=True
        )
    )
