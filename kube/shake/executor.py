"""Everything that is needed to run a trial, in a form that can be sent to a worker process."""

import re
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec.structs import replace

from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.oracles import SpecChangeTestRuns
from kube.shake.core.plan import BASELINE_ACTIONS, PlannedFault
from kube.shake.core.records import RecordedRun
from kube.shake.samples import SampleTestGenerator
from kube.shake.settings import Code, ShakeSettings, ShakeSetupError
from kube.shake.trial import FaultInjectionTrial, open_trial

_MAX_ATTEMPTS_ON_LEASE_LOSS: Final = 5
_LOST_LEASE_LOG_PATTERN: Final = re.compile(r"leader ?election lost")
"""The message that controller-runtime and the Kubernetes controllers log when they exit after losing leadership."""

Observer = Callable[[RecordedRun], None]
"""Gets a run without faults while it is still going."""


class Execution(NamedTuple):
    result: RecordedRun | SpecChangeTestRuns
    idle_seconds: float
    error: ShakeSetupError | None = None
    """The error to raise if this was a baseline run."""


@dataclass(frozen=True)
class TrialExecutor:
    settings: ShakeSettings
    snapshot: object
    baseline_runs: Sequence[RecordedRun]
    masks: VolatileFieldMasks
    samples: SampleTestGenerator

    def open_trial(
        self, fault: PlannedFault | None, test: Code | None = None, *, is_patient: bool = False
    ) -> AbstractAsyncContextManager[FaultInjectionTrial]:
        settings = replace(self.settings, test=test or self.settings.test or self.samples.run_lifecycle_test)
        injected = None if fault is None or fault.action in (*BASELINE_ACTIONS, "change") else fault
        return open_trial(
            settings, self.snapshot, self.baseline_runs, self.masks, injected, is_patient=is_patient
        )

    async def execute(
        self, fault: PlannedFault | None, observe: Observer, *, is_patient: bool, number: int
    ) -> Execution:
        """Runs the test once and injects ``fault``. A baseline run has no fault, so it passes None.

        ``number`` is the index of a baseline run. Runs with different indexes get different resourceVersions.
        """
        if fault is None:
            return await self._run_test(None, is_patient=is_patient, number=number, observe=observe)
        if fault.action != "change":
            return await self._run_test(fault, is_patient=is_patient)
        idle_seconds = []

        async def run(test: Code) -> RecordedRun:
            execution = await self._run_test(None, test, is_patient=is_patient)
            idle_seconds.append(execution.idle_seconds)
            assert isinstance(execution.result, RecordedRun)
            return execution.result

        return Execution(await self.samples.run_spec_change_experiment(fault.target, run), sum(idle_seconds))

    async def _run_test(
        self,
        fault: PlannedFault | None,
        test: Code | None = None,
        *,
        is_patient: bool,
        number: int = 0,
        observe: Observer | None = None,
    ) -> Execution:
        # Retry if the operator lost its Lease, which can happen when the host stalls.
        for _ in range(_MAX_ATTEMPTS_ON_LEASE_LOSS):
            async with self.open_trial(fault, test, is_patient=is_patient) as trial:
                run = await trial.probe_operator(await trial.run(number, observe))
                if not (run.failure and _LOST_LEASE_LOG_PATTERN.search(run.log)) or run.is_lease_denied:
                    return Execution(run, trial.idle_seconds, trial.build_baseline_failure_error(run))
        raise ShakeSetupError(
            f"the operator has lost its Lease in {_MAX_ATTEMPTS_ON_LEASE_LOSS} runs in a row: if the machine is overloaded, give fewer --jobs"
        )
