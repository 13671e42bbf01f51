"""Gives each trial its verdict, and repeats runs to confirm a new difference."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from kube.shake.core.connections import can_follow_from_failed_connection, name_unreachable_addresses
from kube.shake.core.differences import Difference, new_difference
from kube.shake.core.judge import (
    find_differences_before_fault,
    find_new_differences_after_fault,
    truncate_baselines_to_checkpoint,
)
from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.noise import NoisyFieldDetector
from kube.shake.core.oracles import (
    SpecChangeTestRuns,
    UpdateVersusCreateComparer,
    is_change_rejected,
    is_change_reverted,
)
from kube.shake.core.plan import NO_STALE_LISTS_SKIP_REASON, PlannedFault
from kube.shake.core.progress import (
    explain_premature_difference,
    explain_unfinished_change_trial,
    explain_unfinished_fault_trial,
)
from kube.shake.core.records import RecordedRun
from kube.shake.core.report import Finding, Verdict, format_writes
from kube.shake.core.scheduling import LOST_RACE_REASON, has_other_pods_pending

_PLAIN_LISTS_CAVEAT: Final = (
    " The trial ran with KUBE_FEATURE_WatchListClient=false, and the finding depends on it: only an operator "
    "that does not use streaming lists, or a cluster without them, can get into this state."
)


@dataclass(kw_only=True)
class TrialEvaluator:
    """Compares trials with the baseline runs, and adds what it confirms to the findings."""

    baseline_runs: list[RecordedRun]
    """Shared with the runner, which adds runs to it."""
    findings: list[Finding]
    masks: VolatileFieldMasks
    masks_of_changes: VolatileFieldMasks
    has_real_nodes: bool
    max_attempts: int
    """How often a trial may run until its fault happens."""
    noise: NoisyFieldDetector
    replay_command: Callable[[str], str]
    run_trial: Callable[[PlannedFault], Awaitable[RecordedRun]]
    run_patient_experiment: Callable[[PlannedFault], Awaitable[SpecChangeTestRuns]]
    record_baseline_run: Callable[[], Awaitable[None]]
    _evidence: list[tuple[Finding, RecordedRun]] = field(default_factory=list)

    def find_refuted_findings(self) -> list[Finding]:
        """Returns the findings whose differences a later run without faults has shown too."""
        return [each for each, run in self._evidence if not self._find_differences_after_fault(run)]

    def new_comparer(self) -> UpdateVersusCreateComparer:
        return UpdateVersusCreateComparer(self.baseline_runs, self.masks_of_changes)

    async def _evaluate_spec_change_trial(
        self, fault: PlannedFault, first: SpecChangeTestRuns
    ) -> tuple[Verdict, str]:
        """Returns the verdict of a trial that changes the spec of a sample custom resource."""
        oracles = self.new_comparer()
        if found := oracles.find_differences([first]):
            if self._get_matching_finding(found) is not None:
                return self.record_finding(fault, first.changed, found)
            # A second, longer run must confirm a new difference. It also shows which fields vary between
            # runs.
            second = await self.run_patient_experiment(fault)
            if repeated := oracles.find_differences([first, second]):
                reasons = [oracles.explain_premature(second, each) for each in repeated]
                if all(reasons):
                    return "not confirmed", f"{repeated[0].what}, but {reasons[0]}"
                repeated = [each for each, reason in zip(repeated, reasons, strict=True) if not reason]
                obstacles = [oracles.find_obstacle(each, repeated) for each in (first, second)]
                if all(obstacles):
                    return "not confirmed", f"{repeated[0].what}, but {obstacles[1]}"
                return self.record_finding(fault, second.changed, repeated)
            if unexplained := oracles.find_differences([first], [second]) + oracles.find_differences(
                [second], [first]
            ):
                return "not confirmed", f"only in one of two trials: {unexplained[0].what}"
        if is_change_rejected(first) or not is_change_reverted(first):
            return "not run", "with changes that are refused"
        reason = explain_unfinished_change_trial(self.baseline_runs, first.changed, first.sample)
        return ("not confirmed", reason) if reason else ("clean", "")

    async def evaluate(
        self, fault: PlannedFault, first: RecordedRun | SpecChangeTestRuns
    ) -> tuple[Verdict, str]:
        """Returns the trial's verdict. A new difference becomes a finding only after two checks: it must
        recur in a second trial, and it must not occur in an extra baseline run.
        """
        if isinstance(first, SpecChangeTestRuns):
            return await self._evaluate_spec_change_trial(fault, first)
        # The operator ignores client-go's feature gates, so it can't be given an old state after all.
        if (
            fault.action == "stale"
            and first.streams_lists
            and not (first.accepts_stale_lists or first.failure)
        ):
            return "not run", NO_STALE_LISTS_SKIP_REASON
        first = await self._repeat_until_reached(fault, first)
        if first.fault_at is None:
            return _fault_not_triggered_verdict(fault, first)
        found = self._find_differences_after_fault(first)
        is_new = self.noise.add_pre_fault_differences(
            find_differences_before_fault(self.baseline_runs, first, self.masks)
        )
        self.noise.add(fault, found)
        if not found:
            if is_new:
                await self.record_baseline_run()
            return self._verdict_when_no_bug_found(first)
        if self._get_matching_finding(found) is not None:
            return self.record_finding(fault, first, found)
        second = await self._repeat_until_reached(fault, await self.run_trial(fault))
        is_reproduced = second.fault_at is not None and self._reproduced_differences(first, second)
        if self._has_other_pods_pending(first) and (
            not is_reproduced or self._has_other_pods_pending(second)
        ):
            return "not confirmed", f"{found[0].what}, but {LOST_RACE_REASON}"
        if not is_reproduced:
            return "not confirmed", f"only in one of two trials: {found[0].what}"
        await self.record_baseline_run()
        if repeated := self._reproduced_differences(first, second):
            return self.record_finding(fault, second, repeated)
        return "not confirmed", f"in a run without faults too: {found[0].what}"

    async def _repeat_until_reached(self, fault: PlannedFault, run: RecordedRun) -> RecordedRun:
        """A request may depend on a race, such as one with the garbage collector, that all baseline runs won."""
        for attempt in range(1, self.max_attempts):
            if run.fault_at is not None or (run.failure and attempt > 1):
                break
            run = await self.run_trial(fault)
        return run

    def evaluate_once(self, fault: PlannedFault, run: RecordedRun) -> tuple[Verdict, str]:
        """Returns the verdict of a replayed trial, without the runs that would confirm it."""
        if run.fault_at is None:
            return _fault_not_triggered_verdict(fault, run)
        if found := self._find_differences_after_fault(run):
            return self.record_finding(fault, run, found)
        return self._verdict_when_no_bug_found(run)

    def _has_other_pods_pending(self, run: RecordedRun) -> bool:
        return has_other_pods_pending(truncate_baselines_to_checkpoint(run, self.baseline_runs), run)

    def _find_differences_after_fault(self, run: RecordedRun) -> list[Difference]:
        found = find_new_differences_after_fault(self.baseline_runs, run, self.masks)
        return [
            each for each, cause in zip(found, self._find_other_causes(run, found), strict=True) if not cause
        ]

    def _find_other_causes(self, run: RecordedRun, found: Sequence[Difference]) -> list[str]:
        """Returns for each difference what may have caused it instead of the fault, or ""."""
        expected, unreachable = truncate_baselines_to_checkpoint(run, self.baseline_runs), ""
        if not self.has_real_nodes and any(map(can_follow_from_failed_connection, found)):
            unreachable = name_unreachable_addresses([*self.baseline_runs, run], self.masks)
        return [
            f"the operator can't reach {unreachable}"
            if unreachable and can_follow_from_failed_connection(each)
            else explain_premature_difference(each, run, expected, self.baseline_runs)
            for each in found
        ]

    def _verdict_when_no_bug_found(self, run: RecordedRun) -> tuple[Verdict, str]:
        """Returns "clean" or "not confirmed" for a run that showed no bug."""
        if explained := find_new_differences_after_fault(self.baseline_runs, run, self.masks):
            return "not confirmed", f"{explained[0].what}, but {self._find_other_causes(run, explained)[0]}"
        # If the run was unusual even before the fault, that could hide the fault's effect.
        if early := find_differences_before_fault(self.baseline_runs, run, self.masks):
            return "not confirmed", f"before the fault: {early[0].what}"
        reason = explain_unfinished_fault_trial(self.baseline_runs, run)
        return ("not confirmed", reason) if reason else ("clean", "")

    def _reproduced_differences(self, first: RecordedRun, second: RecordedRun) -> list[Difference]:
        earlier = {each.key for each in self._find_differences_after_fault(first)}
        return [each for each in self._find_differences_after_fault(second) if each.key in earlier]

    def _get_matching_finding(self, found: Sequence[Difference]) -> Finding | None:
        keys = {each.key for each in found}
        same = (each for each in self.findings if {one.key for one in each.differences} == keys)
        return next(same, None)

    def record_finding(
        self, fault: PlannedFault, run: RecordedRun, found: list[Difference]
    ) -> tuple[Verdict, str]:
        if (finding := self._get_matching_finding(found)) is not None:
            finding.also.append(str(fault))
        else:
            self.add_finding(fault, run, found)
        return "finding", found[0].what

    def add_finding(self, fault: PlannedFault, run: RecordedRun, found: list[Difference]) -> Finding:
        needs_plain_lists = fault.action == "stale" and any(each.streams_lists for each in self.baseline_runs)
        finding = Finding(
            trial=str(fault),
            fault=fault.description + _PLAIN_LISTS_CAVEAT * needs_plain_lists,
            differences=found,
            writes=format_writes(run),
            log=run.log.splitlines(),
            replay=self.replay_command(str(fault)),
        )
        self.findings.append(finding)
        if run.fault_at is not None:
            self._evidence.append((finding, run))
        return finding


def _fault_not_triggered_verdict(fault: PlannedFault, run: RecordedRun) -> tuple[Verdict, str]:
    if run.failure:
        return "not reached", f"before the fault, {new_difference(run.failure).what}: {run.failure_detail}"
    return "not reached", fault.never_triggered_reason
