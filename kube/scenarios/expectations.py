"""Judges a run against the scenario's expectations, and records the evidence in a ledger. Does no I/O."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kube.scenarios.inputs.definition import ScenarioExpectation
from kube.scenarios.ledger import (
    BLOCKING_REASONS,
    CLUSTER,
    NOT_ASKED,
    NOTHING_CHECKED,
    OWNER_REASONS,
    EvidenceLedger,
    Omission,
    Outcome,
    compute_verdict,
)
from kube.scenarios.names import format_name_list
from kube.scenarios.reporting.verdict import describe_other_problems
from kube.scenarios.reporting.words import (
    format_approximate_duration,
    format_duration,
    format_money,
    format_percent_floor,
    pluralize,
)
from kube.scenarios.result import Availability, ExpectationResult, ScenarioResult, StepResult
from kube.scenarios.trial import Trial

_ROOM_REASONS: Final = OWNER_REASONS | {
    "unlike-replacement",
    "unlike-dump",
    "platform",
    "local-data",
    "node-files",
    "admission",
}
"""A displaced pod with these omissions may not move as it would in the real cluster, so it matters to the
expectations of other workloads too.
"""


class _Limit(NamedTuple):
    """A limit on a workload's availability."""

    name: str
    holds: Callable[[Availability], bool]
    badness: Callable[[Availability], float]
    describe: Callable[[Availability], str]
    needs_replacements: bool = True
    """Whether meeting the limit depends on lost pods being replaced."""


_NO_GAPS: Final = _Limit(
    "no gaps", lambda each: not each.gaps, lambda each: -each.lowest, lambda _: "had a gap"
)
"""The standard for a scenario that has no expectations."""


def judge_scenario(
    trial: Trial,
    expectations: Sequence[ScenarioExpectation],
    names: Sequence[str],
    accepted: Collection[str] = (),
) -> ScenarioResult:
    """Returns the trial's result with its expectations, ledger and outcome. ``names`` gives the name of each
    expectation's workload, as it appears in the result.
    """
    judge = _ScenarioJudge(trial, expects_steps=any(each.steps_complete for each in expectations))
    for expectation, name in zip(expectations, names, strict=True):
        judge.check_expectation(expectation, name)
    if not expectations:
        judge.check_everything()
    ledger = judge.finish().close(accepted)
    return replace(
        trial.result, expectations=tuple(judge.checks), ledger=ledger, outcome=compute_verdict(ledger)
    )


class _ScenarioJudge:
    def __init__(self, trial: Trial, *, expects_steps: bool) -> None:
        self.checks: list[ExpectationResult] = []
        self._trial, self._result = trial, trial.result
        self._is_complete = trial.result.simulated >= trial.result.duration
        self._ledger = trial.open_ledger(irrelevant=() if trial.has_drains else ("no-budgets",))
        self._blocking = trial.omissions_by_workload(BLOCKING_REASONS)
        self._pods: dict[str, list[str]] = defaultdict(list)
        for each in trial.input_pods:
            self._pods[each.tracked_as].append(each.subject)
        self._incomplete_steps = [] if expects_steps else _list_incomplete_steps(trial.result.steps)
        """The steps whose failure no expectation reports."""
        self._has_evidence = False
        self._asked: set[str] = set()
        """The subjects that something was checked about."""

    def check_expectation(self, expectation: ScenarioExpectation, name: str) -> None:
        concerned = [
            each
            for each in self._result.availability
            if name in ("", each.name, each.workload) and any(each.desired_over_time)
        ]
        if name:  # deleting the workload, or scaling it to zero, does not meet an expectation that names it
            concerned = list(map(_count_stops_as_outage, concerned))
        for limit in _iter_limits(expectation):
            what = f"{expectation.workload or 'every workload'}: {limit.name}"
            if concerned:
                self._record_check(what, *self._check_limit(limit, concerned))
            else:
                self._record_check(what, Omission("no-workloads"), "no replicas were desired at any time")
        if expectation.has_replica_limits:
            self._record_unmeasured_losses({each.name for each in concerned} if name else None)
        if (share := expectation.max_unserved) is not None:
            what = f"{expectation.workload or 'every workload'}: maxUnserved {100 * share:g}%"
            self._record_check(what, *self._check_load(share, name))
        if (wait := expectation.max_wait) is not None:
            self._record_check(f"maxWait {format_duration(wait)}", *self._check_wait(wait))
        if expectation.max_cost is not None:
            self._record_check(f"maxCost {expectation.max_cost:g}", *self._check_cost(expectation.max_cost))
        if expectation.steps_complete:
            self._record_check("stepsComplete", *self._check_steps())

    def check_everything(self) -> None:
        if self._result.availability:
            self._check_limit(_NO_GAPS, self._result.availability)
        measured = {each.name for each in self._result.availability}
        others = [each.subject for each in self._trial.input_pods if each.tracked_as not in measured]
        self._record([*others, *(f"node/{each.metadata.name}" for each in self._trial.input_nodes)], "holds")
        problems = describe_other_problems(self._result)
        self._record([CLUSTER], "fails" if problems else "holds", "problems", ", ".join(problems))

    def finish(self) -> EvidenceLedger:
        """Adds the failures and omissions that matter whatever the expectations are."""
        trial, ledger = self._trial, self._ledger
        if loss := self._result.control_plane_loss:
            self._record([f"node/{name}" for name in loss.nodes], "fails", "control-plane")
        # What the model lacks about a pod matters only if it, or another pod of its workload, needed a node.
        moved = {each.name for each in self._result.availability if each.gaps or each.desired > each.initial}
        for each in trial.input_pods:
            is_asked = each.subject in self._asked
            if each.is_displaced or each.tracked_as in moved:
                relevant = (one for one in each.omissions if is_asked or one.reason in _ROOM_REASONS)
                ledger.leave_unchecked(each.subject, *relevant)
            elif is_asked:
                ledger.leave_unchecked(
                    each.subject,
                    *(
                        one
                        for one in each.omissions
                        if one.reason in ("unlike-dump", "not-ready", "unhealthy")
                    ),
                )
            if not is_asked:
                ledger.leave_unchecked(each.subject, Omission(NOT_ASKED))
        with_gaps = {each.name for each in self._result.availability if each.gaps}
        for name, omissions in trial.added_workloads.items():
            if name in self._asked:
                ledger.leave_unchecked(
                    name, *(each for each in omissions if name in with_gaps or each.reason != "no-requests")
                )
        if trial.unmatched_rules:
            ledger.leave_unchecked(CLUSTER, Omission("unmatched-rule", "; ".join(trial.unmatched_rules)))
        if self.checks and not self._has_evidence and self._is_complete:
            ledger.leave_unchecked(CLUSTER, NOTHING_CHECKED)
        for subject in {f"node/{each.metadata.name}" for each in trial.input_nodes} - self._asked:
            ledger.leave_unchecked(subject, Omission(NOT_ASKED))
        return ledger

    def _record(
        self, subjects: Sequence[str], found: Outcome | Omission, reason: str = "", detail: str = ""
    ) -> None:
        self._asked.update(subjects)
        for subject in subjects:
            self._ledger.open(subject)
            self._has_evidence |= found in ("holds", "fails")
            if isinstance(found, Omission):
                self._ledger.leave_unchecked(subject, found)
            elif found == "fails":
                self._ledger.fail(subject, reason, detail)
            elif found == "holds" and self._is_complete:
                self._ledger.hold(subject)

    def _record_check(self, what: str, found: Outcome | Omission, detail: str) -> None:
        if found == "holds" and not self._is_complete:
            found, detail = "unchecked", "the run was interrupted"
        elif found == "holds" and self._incomplete_steps:
            steps = format_name_list([each.what for each in self._incomplete_steps])
            found, detail = Omission("incomplete-step", steps), f"{detail}, but not completed: {steps}"
        self._record([what], found, "expectation", detail)
        outcome = "unchecked" if isinstance(found, Omission) else found
        self.checks.append(ExpectationResult(what=what, outcome=outcome, detail=detail))

    def _check_limit(
        self, limit: _Limit, concerned: Sequence[Availability]
    ) -> tuple[Outcome | Omission, str]:
        failing, excused = [], {}
        for each in concerned:
            found: Outcome | Omission = (
                "holds" if limit.holds(each) else self._find_excuse(limit, each) or "fails"
            )
            self._record(self._pods.get(each.name, [each.name]), found, "expectation", limit.name)
            if isinstance(found, Omission):
                excused[each.name] = found
            elif found == "fails":
                failing.append(each)
        if excused and not failing:
            return next(iter(excused.values())), f"not known for {format_name_list(list(excused))}"
        shown = sorted(failing, key=limit.badness, reverse=True) or [max(concerned, key=limit.badness)]
        details = [f"{each.name} " * (len(concerned) > 1) + limit.describe(each) for each in shown]
        return "fails" if failing else "holds", format_name_list(details)

    def _find_excuse(self, limit: _Limit, each: Availability) -> Omission | None:
        """Returns the omission that may have caused the workload to miss the limit, if there is one."""
        omission = self._blocking.get(each.name)
        if omission is None or omission.reason in OWNER_REASONS:
            return omission
        # Replicas that were not replaced after one drain are still missing at the next.
        is_cumulative = (
            each.desired > 1
            and sum(impact.name == each.name for step in self._result.steps for impact in step.impacts) > 1
        )
        return omission if each.ready < each.desired and (limit.needs_replacements or is_cumulative) else None

    def _record_unmeasured_losses(self, names: Collection[str] | None) -> None:
        """Records what counting ready replicas can't show about these workloads. None stands for all."""
        for name, why in self._trial.unfinished.items():
            if names is None or name in names:
                self._record([name], Omission("unfinished", why))
        measured = {each.name for each in self._result.availability}
        if names is not None:
            return
        for each in self._trial.input_pods:
            if each.is_displaced and each.workload == each.subject and each.subject not in measured:
                self._record([each.subject], Omission("unfinished", "no controller creates it again"))

    def _check_load(self, most: float, name: str) -> tuple[Outcome | Omission, str]:
        unserved = {each.name: each.unserved for each in self._result.load}
        concerned = [
            each
            for each in self._result.availability
            if each.name in unserved and name in ("", each.name, each.workload)
        ]
        if not concerned:
            return Omission("no-workloads"), "it has no load"
        limit = _Limit(
            "maxUnserved",
            lambda each: unserved[each.name] <= most,
            lambda each: unserved[each.name],
            lambda each: f"did not serve {100 * unserved[each.name]:.3g} %",
        )
        return self._check_limit(limit, concerned)

    def _check_wait(self, most: float) -> tuple[Outcome | Omission, str]:
        waits = {
            each.name: each.waits.longest for each in self._result.workloads if each.created or each.waiting
        }
        waits.update(self._trial.unstarted_jobs)
        if not waits:
            return Omission("no-workloads"), "no pod needed a node"
        for name, seconds in waits.items():
            found: Outcome | Omission = "holds" if seconds <= most else self._blocking.get(name, "fails")
            self._record(self._pods.get(name, [name]), found, "expectation", "maxWait")
        worst = max(waits, key=lambda name: (waits[name] > most and name not in self._blocking, waits[name]))
        return "holds" if waits[worst] <= most else self._blocking.get(
            worst, "fails"
        ), f"{worst} waited for {format_duration(waits[worst])}"

    def _check_rollouts(self) -> tuple[Outcome | Omission, str]:
        """Checks that what the steps have applied or scaled has come up, as ``kubectl rollout status`` would."""
        changed = self._trial.changed
        stuck = {name: why for name, why in self._trial.unfinished.items() if name in changed}
        for each in self._result.availability:
            # A gap that begins later has another cause than the step.
            if each.name in changed and any(
                gap.end is None and gap.begin <= changed[each.name] + 1 for gap in each.gaps
            ):
                stuck.setdefault(each.name, f"{each.ready} of {each.desired} replicas are ready")
        if not stuck:
            return "holds", "all were completed"
        detail = f"not completed: {format_name_list([f'{name} ({why})' for name, why in stuck.items()])}"
        return self._blocking[min(stuck)] if stuck.keys() <= self._blocking.keys() else "fails", detail

    def _check_cost(self, most: float) -> tuple[Outcome | Omission, str]:
        cost, unpriced = self._result.cost, self._result.unpriced
        if cost is None:
            return Omission("no-price"), "no node has a price"
        detail = f"the cost is {format_money(cost)}"
        if unpriced:
            detail += f", without the {pluralize(unpriced, 'node')} that no group prices"
        if cost > most:
            return "fails", detail
        return Omission("no-price", pluralize(unpriced, "node")) if unpriced else "holds", detail

    def _check_steps(self) -> tuple[Outcome | Omission, str]:
        steps = self._result.steps
        failed = [each for each in steps if not each.completed]
        excuses = {each: self._trial.find_drain_excuse(each) for each in failed}
        for step in steps:
            if step.node:
                found: Outcome | Omission = "holds" if step.completed else excuses[step] or "fails"
                self._record([f"node/{step.node}"], found, "blocked-drain", step.obstacle)
        rollouts = self._check_rollouts()
        if not failed or rollouts[0] == "fails":
            return rollouts
        causes = _list_incomplete_steps(steps)
        detail = f"not completed: {format_name_list([each.what for each in causes])}"
        return (excuses[causes[0]] if all(map(excuses.get, causes)) else None) or "fails", detail


def _list_incomplete_steps(steps: Sequence[StepResult]) -> list[StepResult]:
    failed = [each for each in steps if not each.completed]
    # A step that goes node by node has no obstacle of its own: its nodes say why it did not complete.
    return [each for each in failed if each.node or each.obstacle] or failed


def _count_stops_as_outage(each: Availability) -> Availability:
    if not each.stopped:
        return each
    return replace(
        each,
        downtime=each.downtime + each.stopped,
        recovery=max(each.recovery, each.stopped),
        lowest=0.0,
        desired=max(1, each.desired),
    )


def _iter_limits(expectation: ScenarioExpectation) -> Iterator[_Limit]:
    if (ready := expectation.min_ready) is not None:
        yield _Limit(
            f"minReady {ready}",
            lambda each: ready.is_met(each.fewest, each.lowest),
            lambda each: -(each.lowest if ready.endswith("%") else each.fewest),
            lambda each: _describe_fewest(each, as_share=ready.endswith("%")),
            needs_replacements=False,
        )
    if (downtime := expectation.max_downtime) is not None:
        yield _Limit(
            f"maxDowntime {format_duration(downtime)}",
            # A limit of 0 also forbids an instant with no ready replica. Simulated pods can start instantly,
            # but real pods can't.
            lambda each: (
                each.downtime <= downtime
                and (downtime > 0 or each.lowest > 0)
                and not _wants_replicas_but_none_ready(each)
            ),
            lambda each: each.downtime,
            lambda each: (
                f"was without service for {format_duration(0) if each.lowest else format_approximate_duration(each.downtime)}{' and still is' if _wants_replicas_but_none_ready(each) else ''}"
            ),
            needs_replacements=downtime > 0,
        )
    if (recovery := expectation.max_recovery) is not None:
        yield _Limit(
            f"maxRecovery {format_duration(recovery)}",
            lambda each: each.recovery <= recovery and each.ready >= each.desired,
            lambda each: each.recovery,
            lambda each: (
                "did not recover" if each.ready < each.desired else f"took {format_duration(each.recovery)}"
            ),
        )


def _wants_replicas_but_none_ready(each: Availability) -> bool:
    return each.desired > 0 and not each.ready


def _describe_fewest(each: Availability, *, as_share: bool) -> str:
    if as_share:
        return f"fell to {format_percent_floor(each.lowest)}" if each.lowest < 1 else "had no gap"
    return f"fell to {each.fewest}" if each.gaps or each.fewest < each.initial else f"had {each.fewest} ready"
