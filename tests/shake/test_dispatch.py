"""The queues of trials that wait to be run and to be evaluated."""

import asyncio
import heapq

from kube.shake.core.plan import PlannedFault
from kube.shake.settings import ShakeSettings
from kube.shake.shaker import FaultTrialRunner
from tests.models import for_each_seed, now


@for_each_seed
async def test_trials_start_in_order_until_the_deadline_and_evaluations_come_first(rng):
    async def run_trial(fault):
        started.append((fault, round(now(), -1)))
        await asyncio.sleep(durations[fault])

    async def evaluate(*_):
        await asyncio.sleep(10)
        return "clean", ""

    durations = {PlannedFault("kill", name): rng.choice([10, 20, 30]) for name in "abcdefgh"}
    free_at, deadline, started, expected = [0] * rng.randint(1, 3), rng.choice([35, 75]), [], []
    settings = ShakeSettings(
        operator=run_trial,
        test=run_trial,
        replay=str,
        setup=None,
        ignore=(),
        only=(),
        runs=2,
        jobs=len(free_at),
        budget=None,
        quiet=1,
        patience=1,
        timeout=60,
        cluster={},
    )
    runner = FaultTrialRunner(settings)
    runner._run_trial, runner._evaluator.evaluate = run_trial, evaluate
    await runner._run_fault_trials(list(durations), deadline)
    for fault, seconds in durations.items():
        if free_at[0] < deadline:
            expected.append((fault, heapq.heapreplace(free_at, free_at[0] + seconds + 10)))
    assert started == expected
    verdicts = ["clean"] * len(expected) + ["not run"] * (len(durations) - len(expected))
    assert [each.verdict for each in runner.result.outcomes] == verdicts
