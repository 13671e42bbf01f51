"""Judges a run without faults by itself. A comparison can't show a bug that every run has."""

from collections.abc import Iterator

from kube.shake.core.connections import find_failed_connections, is_connection_error
from kube.shake.core.differences import Difference, new_difference
from kube.shake.core.judge import find_new_rbac_denials
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.plan import PlannedFault
from kube.shake.core.progress import find_failing_without_faults
from kube.shake.core.records import ObjectRef, RecordedRun
from kube.shake.core.scheduling import describe_unschedulable_pods


def judge_baseline_run(
    run: RecordedRun, masks: VolatileFieldMasks, *, is_generated: bool
) -> dict[PlannedFault, list[Difference]]:
    """Returns the findings of a run, which may still be in progress, by the trial that reports them.

    ``is_generated`` says whether the test was generated from samples.
    """
    found = {PlannedFault("rbac", each.key.subject): [each] for each in find_new_rbac_denials((), run)}
    # The operator's output belongs to the setup error then.
    if run.failure != "operator-ends":
        for each in _iter_differences(run, masks, is_generated=is_generated):
            found.setdefault(PlannedFault("baseline", each.key.type), []).append(each)
    return found


def _iter_differences(
    run: RecordedRun, masks: VolatileFieldMasks, *, is_generated: bool
) -> Iterator[Difference]:
    # It is not the operator's fault that simulated pods don't respond.
    is_cut_off = run.has_unroutable_connections or bool(find_failed_connections(run, masks))
    for crash in run.crashes:
        if not (crash.type == "traceback" and is_cut_off and is_connection_error(crash.message)):
            yield new_difference(crash.type, subject=crash.signature, detail=crash.message)
    if not run.is_complete:
        return
    if not (is_cut_off or describe_unschedulable_pods([run])):
        for ref, sign in sorted(find_failing_without_faults([run]).items()):
            yield new_difference("failing-reconcile", ref, detail=sign.detail)
    # A generated test goes on with a generated value, which may be invalid.
    yield from _iter_rejected_writes(run.states[0] if is_generated else run, masks)


def _iter_rejected_writes(run: RecordedRun, masks: VolatileFieldMasks) -> Iterator[Difference]:
    """Yields the writes that validation or admission rejects, unless the operator then writes the object in
    another way.
    """
    last = {(each.ref, each.subresource): each for each in run.writes if each.by == "operator"}
    # A write may lose a race with the deletion of the object or of its namespace.
    deleted = {each.ref for each in run.writes if each.is_deletion}
    for write in last.values():
        is_deleted = bool({write.ref, ObjectRef("Namespace", "", write.ref.namespace)} & deleted)
        if write.rejection and not is_deleted and not masks.is_ignored(write.ref.kind):
            yield new_difference("rejected-write", write.ref, write.verb, detail=write.rejection)
