"""The steps of ``kube shake``: prepare a cluster, record baseline runs, inject faults, and evaluate the results."""

import asyncio
import io
import os
import pickle
import sys
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager
from functools import partial
from itertools import count
from math import inf
from time import perf_counter
from typing import TYPE_CHECKING, Any, Final, cast

from msgspec.structs import replace

from kube.apimachinery.config_files import suggest_name
from kube.base.concurrency.tasks import TaskOwner
from kube.cluster.cluster import Cluster
from kube.sdk.client import Client
from kube.shake import manifests
from kube.shake.core.backoff import describe_failing_reconciles
from kube.shake.core.baseline import judge_baseline_run
from kube.shake.core.capacity import count_unmeasured_jobs
from kube.shake.core.connections import describe_unreachable_addresses
from kube.shake.core.differences import Difference, DifferenceKey
from kube.shake.core.judge import find_differences
from kube.shake.core.masks import ELECTION_PATTERNS, VolatileFieldMasks
from kube.shake.core.names import GeneratedNameNormalizer
from kube.shake.core.noise import NoisyFieldDetector
from kube.shake.core.oracles import HISTORY_PATTERNS, SpecChangeTestRuns
from kube.shake.core.pace import (
    drop_runs_that_ended_too_early,
    has_longer_polling_period,
    slowest_operator_timing,
)
from kube.shake.core.plan import (
    BASELINE_ACTIONS,
    NO_STALE_LISTS_SKIP_REASON,
    FaultTrialPlan,
    PlannedFault,
    filter_and_shard_plan,
    interleave_fault_kinds,
    plan_faults,
)
from kube.shake.core.progress import describe_missing_liveness_check
from kube.shake.core.records import RecordedRun
from kube.shake.core.report import (
    OUT_OF_BUDGET,
    Finding,
    Outcome,
    ShakeResult,
    record_trial_outcome,
    retract_finding,
    sort_by_plan,
)
from kube.shake.core.scheduling import describe_unschedulable_pods, describe_waiting_containers
from kube.shake.evaluation import TrialEvaluator
from kube.shake.executor import Execution, TrialExecutor
from kube.shake.samples import RevertibleSampleEdit, SampleTestGenerator, load_sample_resource_tests
from kube.shake.settings import ShakeSettings, ShakeSetupError
from kube.shake.trial import list_cluster_ip_ranges, new_setup_cluster, run_cluster
lazy from kube.cri.runtimes import choose_runtime

if TYPE_CHECKING:
    if sys.platform == "linux":
        from kube.shake.workers import WorkerPool
    else:
        WorkerPool = Any

_DISPATCH_SECONDS: Final = 0.05
_TICK_SECONDS: Final = 0.25
_MAX_ATTEMPTS: Final = 2
_MAX_VIRTUAL_ATTEMPTS: Final = 20
"""On virtual time, another attempt to reach a fault is cheap."""
_ELECTIONS_NOTE: Final = "Status fields with leader, primary or master in their names were not compared, because elections among real pods are random."
_NO_STALE_TRIAL_NOTE: Final = "There was no stale trial, because the operator never lists with resourceVersion=0, and other lists are never stale."


class _IncompleteBaselineError(Exception):
    """The extended baseline run observed late operator activity that the shorter baseline runs missed."""


class _OptionPickler(pickle.Pickler):
    """Refuses the functions and classes that are not part of Python or of this package."""

    def reducer_override(self, obj: object) -> Any:
        package = (getattr(obj, "__module__", None) or "builtins").partition(".")[0]
        if package not in ("kube", "msgspec", *sys.stdlib_module_names):
            raise pickle.PicklingError(package)
        return NotImplemented


class FaultTrialRunner:
    """Runs the baseline runs and the trials. After each trial, it updates ``result`` and calls
    ``on_progress``, so partial results survive an interruption. It calls ``on_baseline_error`` as soon as
    a run without faults shows a new error.

    The constructor raises ValueError for an invalid ``ignore`` pattern. The methods raise ShakeSetupError.
    """

    def __init__(
        self,
        settings: ShakeSettings,
        on_progress: Callable[[ShakeResult], None] = lambda _: None,
        on_baseline_error: Callable[[Difference], None] = lambda _: None,
    ) -> None:
        self.result = ShakeResult(min_coverage=settings.min_coverage)
        self._settings = settings
        self._on_progress = on_progress
        self._on_baseline_error = on_baseline_error
        self._is_test_generated = settings.test is None
        self._masks = VolatileFieldMasks(settings.ignore)
        self._workers: WorkerPool | None = None
        self._is_serial = settings.jobs == 1
        self._cluster_ranges: Sequence[str] = ()
        self._snapshot: object = None
        self._baseline_runs: list[RecordedRun] = []
        self._numbers = count(1)
        self._noise = NoisyFieldDetector()
        self._samples = SampleTestGenerator((), settings.timeout)
        self._evaluator = self._new_evaluator(())
        self._run_seconds = 0.0
        self._deadline = inf
        """When the budget ends, by ``perf_counter``. All times here are real, even if the loop's time is virtual."""
        self._overtime = settings.timeout
        self._cutoff: asyncio.Timeout | None = None
        """Stops the runs that are still going ``_overtime`` after the budget has ended."""
        self._baseline_findings: dict[PlannedFault, Finding] = {}
        self._announced: set[DifferenceKey] = set()

    @property
    def _jobs(self) -> int:
        if self._is_serial:
            return 1
        measured = self._workers and self._workers.capacity.jobs
        return self._settings.jobs or measured or count_unmeasured_jobs(os.cpu_count() or 1)

    @property
    def _executor(self) -> TrialExecutor:
        # The manifests are in the snapshot, and they and the replay command may not be picklable.
        settings = replace(self._settings, replay=str, setup=None, samples=bool(self._settings.samples))
        return TrialExecutor(settings, self._snapshot, self._baseline_runs, self._masks, self._samples)

    @property
    def expected_seconds(self) -> float:
        """The estimated duration of the planned trials, assuming each takes as long as the latest baseline run."""
        return self.result.planned * self._run_seconds / self._jobs

    def describe_progress(self) -> str:
        if self.result.planned:
            return f"{self.result.trials} of {self.result.planned} trials are done"
        return f"{len(self._baseline_runs)} of {self._settings.runs} runs without faults are done"

    async def plan_trials(self) -> Sequence[PlannedFault]:
        """Records the baseline runs and returns the faults that would be tried."""
        async with self._prepare():
            await self._record_remaining_baseline_runs()
            return self._choose_faults()

    async def run(self, on_tick: Callable[[], None] = lambda: None) -> None:
        """Calls ``on_tick`` several times in each second of the event loop."""
        begin = perf_counter()
        self._deadline = begin + (self._settings.budget or inf)
        try:
            async with self._prepare():
                await self._run_within_budget(on_tick)
            if not self._baseline_runs:
                return
            pace, quiet = slowest_operator_timing(self._baseline_runs), self._settings.quiet
            if max(pace.start, pace.period) > 2 * quiet:
                self.result.notes.append(
                    f"The trials waited for the operator's pauses: {pace.start:.0f} s at its start, and {pace.period:.0f} s in its work."
                )
            self.result.notes += describe_unschedulable_pods(self._baseline_runs)
            self.result.notes += describe_failing_reconciles(self._baseline_runs)
            self.result.notes += describe_missing_liveness_check(self._baseline_runs)
            if self._settings.has_real_nodes:
                self.result.notes += [*describe_waiting_containers(self._baseline_runs), _ELECTIONS_NOTE]
            else:
                self.result.notes += describe_unreachable_addresses(self._baseline_runs, self._masks)
            if NO_STALE_LISTS_SKIP_REASON in self.result.left_out and not self._settings.only:
                self.result.notes.append(_NO_STALE_TRIAL_NOTE)
        except ShakeSetupError as error:
            if self.result.planned or all(each.action != "rbac" for each in self._baseline_findings):
                raise
            self._report_failure_due_to_rbac(error)
        finally:
            self.result.notes += self._noise.suggest_ignores()
            self.result.seconds = round(perf_counter() - begin, 1)

    async def _run_within_budget(self, on_tick: Callable[[], None]) -> None:
        async def expire_when_late() -> None:
            while perf_counter() < self._deadline + self._overtime:
                on_tick()
                await asyncio.sleep(_TICK_SECONDS)
            cutoff.reschedule(asyncio.get_running_loop().time())

        cutoff = self._cutoff = asyncio.timeout(None)
        try:
            async with cutoff, TaskOwner("budget") as tasks:
                tasks.start(expire_when_late(), name="cutoff")
                if self._is_serial or not await self._run_trials_during_baseline(self._deadline):
                    await self._record_remaining_baseline_runs()
                    await self._run_fault_trials(self._choose_faults(), self._deadline)
        except TimeoutError:
            if not cutoff.expired():
                raise
            self.result.notes.append(
                f"The runs that outlasted the time budget were stopped: {self.describe_progress()}."
            )
            if not self.result.outcomes:
                record_trial_outcome(self.result, Outcome("all faults", "not run", OUT_OF_BUDGET))
        finally:
            self._cutoff = None

    def _count_missing_baseline_runs(self) -> int:
        """After the budget, no trial will be compared with them, and one run is enough to report the plan."""
        is_late = perf_counter() >= self._deadline
        return (1 if is_late else self._settings.runs) - len(self._baseline_runs)

    def _judge_baseline_run(self, run: RecordedRun) -> None:
        """Records and announces the errors that are new in this run without faults."""
        for fault, found in judge_baseline_run(
            run, self._masks, is_generated=self._is_test_generated
        ).items():
            if (finding := self._baseline_findings.get(fault)) is None:
                finding = self._baseline_findings[fault] = self._evaluator.add_finding(fault, run, [])
            for difference in found:
                if all(each.key != difference.key for each in finding.differences):
                    finding.differences.append(difference)
                if difference.key not in self._announced:
                    self._announced.add(difference.key)
                    self._on_baseline_error(difference)

    def _record_baseline_outcome(self, fault: PlannedFault) -> None:
        reason = self._baseline_findings[fault].differences[0].what
        record_trial_outcome(self.result, Outcome(str(fault), "finding", reason))

    def _report_failure_due_to_rbac(self, error: ShakeSetupError) -> None:
        """Reports the findings instead of ``error``, because a denied request may well have caused it."""
        for fault in self._baseline_findings:
            self._record_baseline_outcome(fault)
        # No fault could be tested. Make ``kube shake`` fail, even if the user has accepted the denials.
        record_trial_outcome(self.result, Outcome("all faults", "not reached", str(error).splitlines()[0]))
        self.result.planned = self.result.trials

    async def _run_trials_during_baseline(self, deadline: float) -> bool:
        """Runs the fault trials in parallel with the fault-free runs (the baseline). Returns False if the
        baseline proved unreliable and the trials must be repeated.
        """
        async with TaskOwner("shake", on_error=lambda *_: None) as tasks:
            # One long fault-free run checks whether the operator acts after the short runs have ended.
            patient = tasks.start(self._run_without_faults(is_patient=True), name="patient run")
            if is_parallel := await self._record_baseline_in_parallel():
                self._baseline_runs[:] = drop_runs_that_ended_too_early(
                    self._baseline_runs, self._settings.baseline_quiet_seconds
                )
            if not (is_parallel and await self._record_baseline_in_parallel()):
                self._baseline_runs.clear()
                return False
            try:
                faults = self._choose_faults()
            except ShakeSetupError:
                # A slow operator may have written nothing during the short fault-free runs.
                self._discard_short_baseline_runs((await asyncio.shield(patient))[1])
                return False
            try:
                await self._run_fault_trials(faults, deadline, patient)
            except _IncompleteBaselineError:
                self._discard_short_baseline_runs(patient.result()[1])
                return False
        return True

    def _discard_short_baseline_runs(self, patient: RecordedRun) -> None:
        """Makes the long fault-free run ``patient`` the only baseline run."""
        # If the long run failed, leave the baseline empty, so that it is recorded again.
        self._baseline_runs[:] = [] if patient.failure else [patient]

    async def _run_fault_trials(
        self,
        faults: Sequence[PlannedFault],
        deadline: float,
        patient: Awaitable[tuple[ShakeSetupError | None, RecordedRun]] | None = None,
    ) -> None:
        """Runs and evaluates the fault injection trials.

        ``patient`` is a long fault-free run that proceeds in parallel. If it contradicts the short baseline
        runs, raises ``_IncompleteBaselineError`` before recording any verdict.
        """
        waiting, unjudged = (
            deque(each for each in faults if each.action not in BASELINE_ACTIONS),
            deque[tuple[PlannedFault, RecordedRun | SpecChangeTestRuns, float]](),
        )
        is_learned, reason = asyncio.Event(), "the trials were interrupted"
        self.result.planned, impossible = len(faults), set[str]()
        self._on_progress(self.result)

        async def verify_baseline() -> None:
            if patient is not None:
                _, run = await asyncio.shield(patient)
                is_slow = has_longer_polling_period(
                    run.pace,
                    slowest_operator_timing(self._baseline_runs),
                    self._settings.baseline_quiet_seconds,
                )
                if is_slow or find_differences(self._baseline_runs, run, self._masks):
                    raise _IncompleteBaselineError
            for fault in (each for each in faults if each.action in BASELINE_ACTIONS):
                self._record_baseline_outcome(fault)
                self._on_progress(self.result)
            is_learned.set()

        async def run_trial(fault: PlannedFault) -> None:
            begin = perf_counter()
            first = await (
                self._run_spec_change_experiment(fault)
                if fault.action == "change"
                else self._run_trial(fault)
            )
            unjudged.append((fault, first, perf_counter() - begin))

        async def evaluate(
            fault: PlannedFault, first: RecordedRun | SpecChangeTestRuns, seconds: float
        ) -> None:
            begin = perf_counter()
            verdict, why = await self._evaluator.evaluate(fault, first)
            # "not run" means that the trial has turned out to be impossible.
            if verdict == "not run":
                impossible.add(str(fault))
                if fault.action == "change":
                    self.result.rejected.append(str(fault))
                self.result.planned -= 1
                self.result.left_out[why] = self.result.left_out.get(why, 0) + 1
                return
            record_trial_outcome(
                self.result, Outcome(str(fault), verdict, why, round(seconds + perf_counter() - begin, 1))
            )
            self._on_progress(self.result)

        async def dispatch() -> None:
            """Starts work while fewer than ``_jobs`` tasks are running. That number changes with the measurements."""
            errors, next_start = list[BaseException](), perf_counter()
            async with TaskOwner("trials", on_error=lambda _, error: errors.append(error)) as tasks:
                while not errors and (len(tasks) or unjudged or (waiting and perf_counter() < deadline)):
                    has_room = len(tasks) < self._jobs
                    if has_room and unjudged and is_learned.is_set():
                        tasks.start(evaluate(*unjudged.popleft()), name="evaluation")
                    elif has_room and waiting and next_start <= perf_counter() < deadline:
                        tasks.start(run_trial(waiting.popleft()), name="trial")
                        if self._workers is not None and self._settings.jobs is None:
                            next_start = perf_counter() + self._workers.capacity.start_interval
                    else:
                        await asyncio.sleep(_DISPATCH_SECONDS)
            if errors:
                raise errors[0]

        try:
            await _run_concurrently([verify_baseline(), dispatch()])
            reason = OUT_OF_BUDGET
            if waiting and self.result.trials:
                self.result.notes.append("The time budget ended before the last trials.")
        except _IncompleteBaselineError:
            faults, self.result.planned = (), 0
            raise
        except ShakeSetupError:
            reason = "an error has stopped the trials"
            raise
        finally:
            decided = {each.trial for each in self.result.outcomes} | impossible
            is_cut_off = self._cutoff is not None and self._cutoff.expired()
            for fault in (each for each in faults if str(each) not in decided):
                outcome = Outcome(str(fault), "not run", OUT_OF_BUDGET if is_cut_off else reason)
                if is_cut_off and fault not in waiting:  # a bug may be why it took so long
                    outcome = Outcome(str(fault), "not confirmed", "it was stopped after the time budget")
                record_trial_outcome(self.result, outcome)
            for finding in self._evaluator.find_refuted_findings():
                retract_finding(self.result, finding)
            sort_by_plan(self.result, [*map(str, faults)])

    async def replay_trial(self, name: str, then: Callable[[Cluster], Awaitable[None]]) -> None:
        """Runs one trial and keeps its cluster and operator running until ``then`` returns."""
        # The last run stays in this process and in the host's network, where the user can reach its cluster.
        async with self._prepare():
            await self._replay_trial(name, then)

    async def _replay_trial(self, name: str, then: Callable[[Cluster], Awaitable[None]]) -> None:
        begin = perf_counter()
        fault, test = await self._find_fault_by_name(name), None
        if fault.action == "change":
            experiment = await self._run_spec_change_experiment(fault)
            verdict = await self._evaluator.evaluate(fault, experiment)
            found = self._evaluator.new_comparer().find_differences([experiment])
            edit = RevertibleSampleEdit(self._samples.changes[fault.target])
            is_back = bool(found) and found[0].key.step == "revert"
            test = partial(self._samples.run_change_test, edit, takes_back=is_back)
        elif fault.action in ("hide", "hold", "stale"):
            async with self._executor.open_trial(fault) as trial:
                fault = replace(fault, is_brief=(await trial.run()).failure == "test-gives-up")
        async with self._executor.open_trial(fault, test, is_patient=fault.action == "baseline") as trial:
            run = await trial.run()
            if fault.action == "change":
                pass  # already evaluated above; this run only prepares the cluster for the ``then`` callback
            elif fault.action in BASELINE_ACTIONS:
                errors = judge_baseline_run(run, self._masks, is_generated=self._is_test_generated).get(fault)
                verdict = (
                    self._evaluator.record_finding(fault, run, errors)
                    if errors
                    else ("not confirmed", "it did not happen again")
                )
            # The liveness probe would destroy the evidence of a finding.
            elif (verdict := self._evaluator.evaluate_once(fault, run))[0] == "clean":
                verdict = self._evaluator.evaluate_once(fault, await trial.probe_operator(run))
            record_trial_outcome(self.result, Outcome(name, *verdict))
            self.result.planned, self.result.left_out = 1, {}
            self.result.seconds = round(perf_counter() - begin, 1)
            await then(trial.cluster)

    async def _find_fault_by_name(self, name: str) -> PlannedFault:
        # skip the fault-free baseline runs, which may fail without the named RBAC permission
        action, _, target = name.partition(":")
        for each in BASELINE_ACTIONS:
            if each == action:
                return PlannedFault(each, target)
        await self._record_remaining_baseline_runs()
        self._choose_faults()  # raises if the operator has changed nothing
        self.result.findings.clear()  # a replay reports only its own trial
        names = GeneratedNameNormalizer(self._baseline_runs)
        faults = {
            str(each): each
            for run in self._baseline_runs
            for each in plan_faults([run], names, self._masks).faults
        }
        faults |= {str(each): each for each in self._plan_change_trials()[0]}
        if name not in faults:
            raise ShakeSetupError(f"there is no trial {name!r}: {suggest_name(name, [*faults], 'trials')}")
        return faults[name]

    def _new_evaluator(self, cluster_ip_ranges: Sequence[str]) -> TrialEvaluator:
        return TrialEvaluator(
            baseline_runs=self._baseline_runs,
            findings=self.result.findings,
            masks=self._masks,
            masks_of_changes=VolatileFieldMasks(
                [*self._settings.ignore, *HISTORY_PATTERNS], cluster_ip_ranges
            ),
            has_real_nodes=self._settings.has_real_nodes,
            max_attempts=_MAX_VIRTUAL_ATTEMPTS if self._settings.virtual_time else _MAX_ATTEMPTS,
            noise=self._noise,
            replay_command=self._settings.replay,
            run_trial=self._run_trial,
            run_patient_experiment=partial(self._run_spec_change_experiment, is_patient=True),
            record_baseline_run=self._record_baseline_run,
        )

    @asynccontextmanager
    async def _prepare(self) -> AsyncIterator[None]:
        """Prepares the snapshot, and keeps the worker processes available inside the block."""
        if self._settings.cluster.get("runtime") == "auto":
            name, reason = await choose_runtime("auto", None)
            self._settings = replace(self._settings, cluster={**self._settings.cluster, "runtime": name})
            self.result.notes.append(f"The runtime is {name}: {reason}")
        if self._settings.has_real_nodes:
            self._settings = replace(self._settings, ignore=[*self._settings.ignore, *ELECTION_PATTERNS])
        if not self._is_serial and not callable(self._settings.operator):
            if obstacle := self._find_obstacle_to_workers():
                self.result.notes.append(f"The trials share one process and its ports, because {obstacle}.")
            elif sys.platform == "linux":
                from kube.shake.workers import WorkerPool  # noqa: PLC0415  # lazy import: only for Linux

                # Real nodes have their own network namespaces, in which the operator and the test run.
                self._workers = WorkerPool(self.result.notes, is_isolated=not self._settings.has_real_nodes)
        try:
            if self._workers is not None:
                await self._workers.start()
            await self._prepare_snapshot()
            yield
        finally:
            if self._workers is not None:
                await self._workers.aclose()

    def _find_obstacle_to_workers(self) -> str:
        """A function may share state with its caller, so it must run in the caller's process."""
        if callable(self._settings.test):
            return "the test is a function"
        try:
            _OptionPickler(io.BytesIO()).dump(dict(self._settings.cluster))
        except pickle.PicklingError, TypeError:
            return "the options of the cluster contain your own functions or classes"
        return "" if sys.platform == "linux" else "only Linux has network namespaces"

    async def _prepare_snapshot(self) -> None:
        settings = self._settings
        async with run_cluster(new_setup_cluster(settings)) as cluster:
            ranges = self._cluster_ranges = list_cluster_ip_ranges(cluster.config)
            self._masks = VolatileFieldMasks(settings.ignore, ranges)
            self._evaluator = self._new_evaluator(ranges)
            if settings.uses_external_commands:
                # The server writes the FlowSchema statuses on its first HTTP request. Trigger that now,
                # before the snapshot, so that the writes don't recur in every trial.
                async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
                    await client.list("namespaces")
            settings = replace(
                settings, deployed=await manifests.apply_setup_manifests(cluster, settings, self.result.notes)
            )
            if settings.samples:
                self._samples = await load_sample_resource_tests(cluster, settings, self.result.notes)
            self._settings = settings
            self._snapshot = await cluster.snapshot()

    async def _record_remaining_baseline_runs(self) -> None:
        """Records the remaining baseline runs (test runs without faults). The first one waits longer at the
        end, in case the operator acts late.
        """
        if not self._baseline_runs:
            await self._record_baseline_run(is_patient=True)
        await self._record_baseline_in_parallel()
        while self._count_missing_baseline_runs() > 0:
            await self._record_baseline_run()

    async def _record_baseline_in_parallel(self) -> bool:
        """Records the remaining baseline runs concurrently. Returns False if runs can't execute concurrently
        on this host.
        """
        try:
            while not self._is_serial and (missing := self._count_missing_baseline_runs()) > 0:
                await _run_concurrently(
                    [self._record_baseline_run() for _ in range(min(missing, self._jobs))]
                )
        except ShakeSetupError:
            if self._workers is not None and self._workers.is_isolated:
                self._workers.stop_isolating("a run without faults failed in a network namespace")
                # The namespace may also have caused what these runs logged.
                self._baseline_findings.clear()
                self.result.findings.clear()
            else:
                self._is_serial = True
                self.result.notes.append(
                    "The trials run one at a time, because runs side by side failed. Does the operator listen on a fixed port?"
                )
            return False
        return not self._is_serial

    async def _record_baseline_run(self, *, is_patient: bool = False) -> None:
        """Runs the test once without faults and adds the run to the baseline."""
        begin = perf_counter()
        error, run = await self._run_without_faults(is_patient=is_patient, number=next(self._numbers))
        self._run_seconds = perf_counter() - begin
        self._overtime = max(self._overtime, self._run_seconds)
        if error is not None:
            raise error
        self._baseline_runs.append(run)

    def _choose_faults(self) -> Sequence[PlannedFault]:
        if not any(
            write.by == "operator" and write.changed for run in self._baseline_runs for write in run.writes
        ):
            raise ShakeSetupError(
                "the operator has changed nothing, so there is nothing to disturb: let the test create what the operator "
                "acts on, and wait for the result"
            )
        faults, (others, immutable) = (
            plan_faults(self._baseline_runs, GeneratedNameNormalizer(self._baseline_runs), self._masks),
            self._plan_change_trials(),
        )
        whole = FaultTrialPlan(
            (*self._baseline_findings, *others, *faults.faults),
            faults.left_out | {"with changes of immutable fields": immutable},
        )
        try:
            chosen = filter_and_shard_plan(whole, self._settings.only, self._settings.shard)
        except ValueError as error:
            raise ShakeSetupError(str(error)) from None
        self.result.left_out = chosen.left_out
        return interleave_fault_kinds(chosen.faults)

    def _plan_change_trials(self) -> tuple[list[PlannedFault], int]:
        """Returns the trials that change the samples, and the number of changes to immutable fields."""
        changes = sorted(self._samples.changes.values(), key=lambda each: each.rank)
        allowed = [PlannedFault("change", str(each)) for each in changes if not each.is_immutable]
        return allowed, len(changes) - len(allowed)

    async def _execute(
        self, fault: PlannedFault | None, *, is_patient: bool = False, number: int = 0
    ) -> Execution:
        work = partial(self._executor.execute, fault, is_patient=is_patient, number=number)
        if self._workers is None:
            return await work(self._judge_baseline_run)
        execution: Execution = await self._workers.run(
            work, self._judge_baseline_run, self._cluster_ranges, is_first=not self._baseline_runs
        )
        return execution

    async def _run_without_faults(
        self, *, is_patient: bool, number: int = 0
    ) -> tuple[ShakeSetupError | None, RecordedRun]:
        """Returns the error to raise if the run has failed, and the run."""
        execution = await self._execute(None, is_patient=is_patient, number=number)
        self._judge_baseline_run(run := cast("RecordedRun", execution.result))
        return execution.error, run

    async def _run_trial(self, fault: PlannedFault) -> RecordedRun:
        run = cast("RecordedRun", (await self._execute(fault)).result)
        return await self._run_trial(replace(fault, is_brief=True)) if run.failure == "test-gives-up" else run

    async def _run_spec_change_experiment(
        self, fault: PlannedFault, *, is_patient: bool = False
    ) -> SpecChangeTestRuns:
        return cast("SpecChangeTestRuns", (await self._execute(fault, is_patient=is_patient)).result)


async def _run_concurrently(works: Sequence[Coroutine[Any, Any, None]]) -> None:
    """Runs the coroutines concurrently. The first error cancels the rest and is raised after they have cleaned up."""
    async with TaskOwner("shake", on_error=lambda *_: None) as tasks:
        started = [tasks.start(work, name="trials") for work in works]
        # Without the shield, the tasks would be cancelled twice, which would interrupt their cleanup.
        await asyncio.gather(*map(asyncio.shield, started))
