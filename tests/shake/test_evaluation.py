import pytest

from kube.shake.core.masks import VolatileFieldMasks
from kube.shake.core.noise import NoisyFieldDetector
from kube.shake.core.plan import PlannedFault
from kube.shake.core.records import RecordedRun
from kube.shake.evaluation import TrialEvaluator

MISSED, REACHED, FAILED = RecordedRun(), RecordedRun(fault_at=0), RecordedRun(failure="test-fails")


@pytest.mark.parametrize(
    ("runs", "is_reached"),
    [
        ([REACHED, MISSED, MISSED], True),
        ([MISSED, MISSED, REACHED], True),
        ([FAILED, REACHED, MISSED], True),
        ([FAILED, FAILED, REACHED], False),
    ],
)
async def test_a_trial_is_repeated_until_its_fault_happens_but_only_once_after_a_failure(runs, is_reached):
    async def run_trial(_):
        return rest.pop(0)

    first, *rest = runs
    evaluator = TrialEvaluator(
        baseline_runs=[MISSED, MISSED],
        findings=[],
        masks=VolatileFieldMasks(),
        masks_of_changes=VolatileFieldMasks(),
        has_real_nodes=False,
        max_attempts=3,
        noise=NoisyFieldDetector(),
        replay_command=str,
        run_trial=run_trial,
        run_patient_experiment=None,
        record_baseline_run=None,
    )
    verdict, _ = await evaluator.evaluate(PlannedFault("kill", "create:ConfigMap/a"), first)
    assert (verdict != "not reached") == is_reached
