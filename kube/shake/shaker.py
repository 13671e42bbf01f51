"""The steps of ``kube shake``: prepare a cluster, record baseline runs, inject faults, and evaluate the results."""

import asyncio
import re
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from itertools import count
from math import inf
from typing import Any, Final

from msgspec.structs import replace

from kube.actors.cluster.cluster import Cluster
from kube.apimachinery.config_files import hint
from kube.base.tasks import TaskOwner
from kube.sdk.client import Client
from kube.shake import manifests
from kube.shake.core.judge import (
    Difference,
    differences,
    differences_after_fault,
    differences_before_fault,
    refusals,
)
from kube.shake.core.machine import GAVE_UP
from kube.shake.core.masks import Masks
from kube.shake.core.names import Names
from kube.shake.core.noise import Noise
from kube.shake.core.oracles import HISTORY, TAKEN_BACK, Experiment, Oracles, is_refused, is_taken_back
from kube.shake.core.pace import is_slower, learned_pace, without_hasty
from kube.shake.core.plan import NO_OLD_STATES, Fault, Plan, plan, select
from kube.shake.core.records import Run
from kube.shake.core.report import (
    OUT_OF_BUDGET,
    Finding,
    Outcome,
    ShakeResult,
    Verdict,
    add_outcome,
    writes_around,
)
from kube.shake.samples import Edit, Samples, prepared_samples
from kube.shake.settings import Code, Settings, ShakeSetupError
from kube.shake.trial import LOG_LINES, Trial, address_ranges, new_cluster, prepared_trial, running

_ATTEMPTS: Final = 5
_NO_STALE: Final = (
    "There was no stale trial, because the operator never lists with resourceVersion=0. Informers of client-go 0.35 and later "
    "do so only if the API server has no streaming lists. To test that case, set KUBE_FEATURE_WatchListClient=false."
)
_LOST_LEASE: Final = re.compile(r"leader ?election lost")
"""The message that controller-runtime and the Kubernetes controllers log when they exit after losing leadership."""


class _LearnedTooEarlyError(Exception):
    """The extended baseline run observed late operator activity that the shorter baseline runs missed."""


class Shaker:
    """Runs the baseline runs and the trials. ``result`` is updated as trials finish, so it is usable after an
    interruption, and ``on_progress`` is called after each update. The constructor raises ValueError for an
    invalid ``ignore`` pattern; the methods raise ShakeSetupError.
    """

    def __init__(
        self, settings: Settings, on_progress: Callable[[ShakeResult], None] = lambda _: None
    ) -> None:
        self.result = ShakeResult()
        self._settings = settings
        self._on_progress = on_progress
        self._masks = Masks(settings.ignore)
        self._jobs = settings.jobs
        self._snapshot: object = None
        self._learned: list[Run] = []
        self._numbers = count(1)
        self._noise = Noise()
        self._samples = Samples((), settings.timeout)
        self._masks_of_changes = self._masks
        self._run_seconds = 0.0
        self._refused: Run | None = None
        """The latest baseline run in which RBAC denied a request."""

    @property
    def expected_seconds(self) -> float:
        """The estimated duration of the planned trials, assuming each takes as long as the latest baseline run."""
        return self.result.planned * self._run_seconds / self._jobs

    async def plan(self) -> Sequence[Fault]:
        """Records the baseline runs and returns the faults that would be tried."""
        await self._prepare()
        await self._learn()
        return self._chosen_faults()

    async def shake(self) -> None:
        now = asyncio.get_running_loop().time
        begin = now()
        deadline = begin + (self._settings.budget or inf)
        try:
            await self._prepare()
            if self._jobs == 1 or not await self._shake_early(deadline):
                await self._learn()
                if self._jobs < self._settings.jobs:
                    self.result.notes.append(
                        "The trials run one at a time, because runs side by side failed. Does the operator listen on a fixed port?"
                    )
                await self._run_trials(self._chosen_faults(), deadline)
            pace, quiet = learned_pace(self._learned), self._settings.quiet
            if max(pace.start, pace.period) > 2 * quiet:
                self.result.notes.append(
                    f"The trials waited for the operator's pauses: {pace.start:.0f} s at its start, and {pace.period:.0f} s in its work."
                )
            if NO_OLD_STATES in self.result.left_out and not self._settings.only:
                self.result.notes.append(_NO_STALE)
        except ShakeSetupError as error:
            if self._refused is None or self.result.planned:
                raise
            self._report_refusals(self._refused, error)
        finally:
            self.result.notes += self._noise.notes()
            self.result.seconds = round(now() - begin, 1)

    def _report_refusals(self, run: Run, error: ShakeSetupError) -> None:
        """Reports RBAC denials as findings even though they prevented the trials from starting. Also adds a
        "not reached" outcome, so that accepting these findings does not produce exit status 0.
        """
        for fault in (Fault("rbac", each) for each in sorted(run.refusals)):
            add_outcome(self.result, Outcome(str(fault), *self._judge_refusal(fault, run)))
        add_outcome(self.result, Outcome("all faults", "not reached", str(error).splitlines()[0]))
        self.result.planned = self.result.trials

    async def _shake_early(self, deadline: float) -> bool:
        """Starts the trials optimistically, while the extended baseline run (which mostly waits for late
        operator activity) is still running. Their verdicts are held until that run matches the other baseline
        runs. If it does not match, discards the trials and returns False.
        """
        async with TaskOwner("shake", on_error=lambda *_: None) as tasks:
            patient = tasks.start(self._attempt(None, is_patient=True), name="patient run")
            if await self._learn_in_parallel():
                self._learned[:] = without_hasty(self._learned, self._settings.learning_quiet)
            if not await self._learn_in_parallel():
                self._learned.clear()
                return False
            try:
                faults = self._chosen_faults()
            except ShakeSetupError:  # the extended baseline run may still observe the missing writes
                self._start_over((await asyncio.shield(patient))[1])
                return False
            try:
                await self._run_trials(faults, deadline, patient)
            except _LearnedTooEarlyError:
                self._start_over(patient.result()[1])
                return False
        return True

    def _start_over(self, patient: Run) -> None:
        """Discards the baseline runs except the extended run. If that run failed, it is discarded too and
        later repeated on its own.
        """
        self._learned[:] = [] if patient.failure else [patient]

    async def _run_trials(
        self,
        faults: Sequence[Fault],
        deadline: float,
        patient: Awaitable[tuple[ShakeSetupError, Run]] | None = None,
    ) -> None:
        """Runs and evaluates the trials. Raises _LearnedTooEarlyError, before any verdict, if the extended
        run contradicts the baseline.
        """
        now = asyncio.get_running_loop().time
        waiting, unjudged = deque(faults), deque[tuple[Fault, Run | Experiment, float]]()
        is_learned, reason = asyncio.Event(), "the trials were interrupted"
        self.result.planned, skipped = len(faults), set[str]()
        self._on_progress(self.result)

        async def check() -> None:
            if patient is not None:
                _, run = await asyncio.shield(patient)
                is_slow = is_slower(run.pace, learned_pace(self._learned), self._settings.learning_quiet)
                if is_slow or differences(self._learned, run, self._masks):
                    raise _LearnedTooEarlyError
            is_learned.set()

        async def judge() -> None:
            while unjudged and is_learned.is_set():
                (fault, first, seconds), begin = unjudged.popleft(), now()
                verdict, why = await self._judge(fault, first)
                if verdict == "not run":  # a rejected change is only detected by trying it
                    skipped.add(str(fault))
                    self.result.planned -= 1
                    self.result.left_out[why] = self.result.left_out.get(why, 0) + 1
                    continue
                add_outcome(self.result, Outcome(str(fault), verdict, why, round(seconds + now() - begin, 1)))
                self._on_progress(self.result)

        async def work() -> None:
            while waiting and now() < deadline:
                fault, begin = waiting.popleft(), now()
                first = await (self._experiment(fault) if fault.action == "change" else self._run(fault))
                unjudged.append((fault, first, now() - begin))
                await judge()
            await is_learned.wait()
            await judge()

        try:
            await _together([check(), *(work() for _ in range(self._jobs))])
            reason = OUT_OF_BUDGET
            if waiting:
                self.result.notes.append("The time budget ended before the last trials.")
        except _LearnedTooEarlyError:
            faults, self.result.planned = (), 0
            raise
        except ShakeSetupError:
            reason = "an error has stopped the trials"
            raise
        finally:
            decided = {each.trial for each in self.result.outcomes} | skipped
            for name in map(str, faults):
                if name not in decided:
                    add_outcome(self.result, Outcome(name, "not run", reason))

    async def replay(self, name: str, then: Callable[[Cluster], Awaitable[None]]) -> None:
        """Runs one trial and keeps its cluster and operator running until ``then`` returns."""
        now = asyncio.get_running_loop().time
        begin = now()
        fault, test = await self._named_fault(name), None
        if fault.action == "change":
            verdict = await self._judge(fault, await self._experiment(fault))
            edit, is_back = Edit(self._samples.changes[fault.target]), verdict[1].startswith(TAKEN_BACK)
            test = partial(self._samples.change, edit, takes_back=is_back)
        elif fault.action == "hide":
            async with self._trial(fault) as trial:
                fault = replace(fault, is_brief=(await trial.run()).failure == GAVE_UP)
        async with self._trial(fault, test) as trial:
            run = await trial.run()
            if fault.action == "change":
                pass  # the verdict is already known; this run only recreates the state
            elif fault.action == "rbac":
                verdict = self._judge_refusal(fault, run)
            elif run.fault_at is None:
                verdict = _not_reached(fault, run)
            elif found := self._caused(run):
                verdict = self._report(fault, run, found)
            else:
                verdict = self._without_finding(run)
            add_outcome(self.result, Outcome(name, *verdict))
            self.result.planned, self.result.left_out = 1, {}
            self.result.seconds = round(now() - begin, 1)
            await then(trial.cluster)

    async def _named_fault(self, name: str) -> Fault:
        if name.startswith("rbac:"):  # skip the baseline runs, which may fail without this permission
            await self._prepare()
            return Fault("rbac", name.removeprefix("rbac:"))
        await self.plan()
        names = Names(self._learned)
        faults = {str(each): each for run in self._learned for each in plan([run], names, self._masks).faults}
        faults |= {str(each): each for each in self._without_faults()[0]}
        if name not in faults:
            raise ShakeSetupError(f"there is no trial {name!r}: {hint(name, [*faults], 'trials')}")
        return faults[name]

    async def _prepare(self) -> None:
        settings = self._settings
        async with running(new_cluster(settings)) as cluster:
            self._masks = Masks(settings.ignore, address_ranges(cluster.config))
            self._masks_of_changes = Masks([*settings.ignore, *HISTORY], address_ranges(cluster.config))
            if settings.has_commands:
                # The first HTTP request makes the server write FlowSchema statuses. Trigger that now, so that
                # it does not happen in each trial.
                async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
                    await client.list("namespaces")
            settings = replace(
                settings, deployed=await manifests.install(cluster, settings, self.result.notes)
            )
            if settings.samples:
                self._samples = await prepared_samples(cluster, settings, self.result.notes)
            self._settings = replace(settings, test=settings.test or self._samples.test)
            self._snapshot = await cluster.snapshot()

    async def _learn(self) -> None:
        """Records the remaining baseline runs. The first run is extended to catch late operator activity."""
        if not self._learned:
            await self._learn_once(is_patient=True)
        await self._learn_in_parallel()
        while len(self._learned) < self._settings.runs:
            await self._learn_once()

    async def _learn_in_parallel(self) -> bool:
        """Records the remaining baseline runs concurrently. Returns False if runs can't execute concurrently
        on this host.
        """
        try:
            while self._jobs > 1 and (missing := self._settings.runs - len(self._learned)) > 0:
                await _together([self._learn_once() for _ in range(min(missing, self._jobs))])
        except ShakeSetupError:
            self._jobs = 1
        return self._jobs > 1

    async def _learn_once(self, *, is_patient: bool = False) -> None:
        """Runs the test once without faults and adds the run to the baseline."""
        now = asyncio.get_running_loop().time
        begin = now()
        error, run = await self._attempt(None, is_patient=is_patient, number=next(self._numbers))
        self._run_seconds = now() - begin
        if run.refusals:
            self._refused = run
        if run.failure:
            raise error
        self._learned.append(run)

    def _chosen_faults(self) -> Sequence[Fault]:
        if not any(write.by == "operator" and write.changed for run in self._learned for write in run.writes):
            raise ShakeSetupError(
                "the operator has changed nothing, so there is nothing to disturb: let the test create what the operator "
                "acts on, and wait for the result"
            )
        faults, (others, immutable) = (
            plan(self._learned, Names(self._learned), self._masks),
            self._without_faults(),
        )
        # Changes that add a field missing from the sample are tried last.
        late = [
            each for each in others if each.action == "change" and self._samples.changes[each.target].rank > 2
        ]
        whole = Plan(
            (*(each for each in others if each not in late), *faults.faults, *late),
            faults.left_out | {"with changes of immutable fields": immutable},
        )
        try:
            chosen = select(whole, self._settings.only, self._settings.shard)
        except ValueError as error:
            raise ShakeSetupError(str(error)) from None
        self.result.left_out = chosen.left_out
        return chosen.faults

    def _without_faults(self) -> tuple[list[Fault], int]:
        """Returns the trials that inject no fault (RBAC denials and sample changes), and the number of
        changes skipped as immutable.
        """
        refused = sorted({each for run in self._learned for each in run.refusals})
        changes = sorted(self._samples.changes.values(), key=lambda each: each.rank)
        allowed = [Fault("change", str(each)) for each in changes if not each.is_immutable]
        return [*(Fault("rbac", each) for each in refused), *allowed], len(changes) - len(allowed)

    def _trial(
        self, fault: Fault | None = None, test: Code | None = None, *, is_patient: bool = False
    ) -> AbstractAsyncContextManager[Trial]:
        settings = self._settings if test is None else replace(self._settings, test=test)
        injected = None if fault is None or fault.action in ("rbac", "change") else fault
        return prepared_trial(
            settings, self._snapshot, self._learned, self._masks, injected, is_patient=is_patient
        )

    async def _run(self, fault: Fault | None, test: Code | None = None, *, is_patient: bool = False) -> Run:
        _, run = await self._attempt(fault, test, is_patient=is_patient)
        return await self._run(replace(fault, is_brief=True)) if fault and run.failure == GAVE_UP else run

    async def _attempt(
        self, fault: Fault | None, test: Code | None = None, *, is_patient: bool, number: int = 0
    ) -> tuple[ShakeSetupError, Run]:
        """Returns the error to raise if a failure is unacceptable, and the run. Retries a run in which the
        operator lost its Lease, which can happen when the host stalls because Leases are renewed in real
        time.
        """
        for _ in range(_ATTEMPTS):
            async with self._trial(fault, test, is_patient=is_patient) as trial:
                run = await trial.run(number)
                is_refused_lease = any(" leases." in each for each in run.refusals)
                if not (run.failure and _LOST_LEASE.search(run.log)) or is_refused_lease:
                    return trial.setup_error(run), run
        raise ShakeSetupError(
            f"the operator has lost its Lease in {_ATTEMPTS} runs in a row: if the machine is overloaded, give fewer --jobs"
        )

    async def _experiment(self, fault: Fault, *, is_patient: bool = False) -> Experiment:
        return await self._samples.experiment(fault.target, partial(self._run, None, is_patient=is_patient))

    async def _judge_change(self, fault: Fault, first: Experiment) -> tuple[Verdict, str]:
        """Evaluates a sample change. Differences are confirmed by a second experiment, which waits for late
        operator activity and also reveals what varies between two fresh objects.
        """
        oracles = Oracles(self._learned, self._masks_of_changes)
        if found := oracles.differences([first]):
            if self._finding_with(found) is not None:
                return self._report(fault, first.changed, found)
            second = await self._experiment(fault, is_patient=True)
            if repeated := oracles.differences([first, second]):
                return self._report(fault, second.changed, repeated)
            if unexplained := oracles.differences([first], [second]) + oracles.differences([second], [first]):
                return "not confirmed", f"only in one of two trials: {unexplained[0].what}"
        if is_refused(first) or not is_taken_back(first):
            return "not run", "with changes that are refused"
        return "clean", ""

    def _judge_refusal(self, fault: Fault, run: Run) -> tuple[Verdict, str]:
        if fault.target not in run.refusals:
            return "not confirmed", "RBAC did not deny this request again"
        return self._report(fault, run, refusals((), replace(run, refusals=frozenset([fault.target]))))

    async def _judge(self, fault: Fault, first: Run | Experiment) -> tuple[Verdict, str]:
        """Returns the trial's verdict. A new difference is a finding only if it recurs in a second trial and
        is absent from an additional baseline run.
        """
        if isinstance(first, Experiment):
            return await self._judge_change(fault, first)
        if fault.action == "rbac":
            return self._judge_refusal(fault, first)
        if first.fault_at is None:  # retry, because the operator's writes may depend on a race
            first = await self._run(fault)
        if first.fault_at is None:
            return _not_reached(fault, first)
        found = self._caused(first)
        is_new = self._noise.add_early(differences_before_fault(self._learned, first, self._masks))
        self._noise.add(fault, found)
        if not found:
            if is_new:
                await self._learn_once()
            return self._without_finding(first)
        if self._finding_with(found) is not None:
            return self._report(fault, first, found)
        second = await self._run(fault)
        if second.fault_at is None or not self._repeated(first, second):
            return "not confirmed", f"only in one of two trials: {found[0].what}"
        await self._learn_once()
        if repeated := self._repeated(first, second):
            return self._report(fault, second, repeated)
        return "not confirmed", f"in a run without faults too: {found[0].what}"

    def _caused(self, run: Run) -> list[Difference]:
        return differences_after_fault(self._learned, run, self._masks)

    def _without_finding(self, run: Run) -> tuple[Verdict, str]:
        """Returns "clean", or "not confirmed" if differences before the fault could have masked its effect."""
        early = differences_before_fault(self._learned, run, self._masks)
        return ("not confirmed", f"before the fault: {early[0].what}") if early else ("clean", "")

    def _repeated(self, first: Run, second: Run) -> list[Difference]:
        earlier = {each.what for each in self._caused(first)}
        return [each for each in self._caused(second) if each.what in earlier]

    def _finding_with(self, found: Sequence[Difference]) -> Finding | None:
        whats = {each.what for each in found}
        same = (each for each in self.result.findings if {one.what for one in each.differences} == whats)
        return next(same, None)

    def _report(self, fault: Fault, run: Run, found: list[Difference]) -> tuple[Verdict, str]:
        if (finding := self._finding_with(found)) is not None:
            finding.also.append(str(fault))
        else:
            finding = Finding(
                trial=str(fault),
                fault=fault.story,
                differences=found,
                writes=writes_around(run),
                log=run.log.splitlines()[-LOG_LINES:],
                replay=self._settings.replay(str(fault)),
            )
            self.result.findings.append(finding)
        return "finding", found[0].what


def _not_reached(fault: Fault, run: Run) -> tuple[Verdict, str]:
    if run.failure:
        return "not reached", f"before the fault, {run.failure}: {run.failure_detail}"
    return "not reached", fault.absence


async def _together(works: Sequence[Coroutine[Any, Any, None]]) -> None:
    """Runs the coroutines concurrently. The first error cancels the rest and is raised after they have cleaned up."""
    async with TaskOwner("shake", on_error=lambda *_: None) as tasks:
        started = [tasks.start(work, name="trials") for work in works]
        # Without the shield, the tasks would be cancelled twice, which would interrupt their cleanup.
        await asyncio.gather(*map(asyncio.shield, started))
