"""The checkers of jobs find one that is started twice, and one that is deleted while it runs."""

import pytest
from msgspec.structs import replace

from kube.api.types.batch_v1 import CronJob, CronJobSpec, Job, JobCondition, JobSpec, JobStatus
from kube.api.types.core_v1 import Namespace
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.simulation.cluster.checkers.cron_jobs import CronJobChecker
from tests.simulation.cluster.checkers.removals import RemovalChecker
from tests.simulation.store.checkers.violation import ViolationError

CRON_JOB = CronJob(metadata=ObjectMeta(namespace="blue", name="tick", uid="tick"))
OWNERS = (owner_reference(CRON_JOB),)
RUNNING = Job(metadata=ObjectMeta(namespace="blue", name="tick-1", uid="a", owner_references=OWNERS))
OVER = replace(RUNNING, status=JobStatus(conditions=(JobCondition(type="Complete", status="True"),)))
ALONE = replace(RUNNING, metadata=replace(RUNNING.metadata, owner_references=()))


def test_a_scheduled_time_starts_only_one_job() -> None:
    checker = CronJobChecker()
    for old, new in ((None, RUNNING), (RUNNING, OVER), (OVER, None), (None, ALONE)):
        checker.written(1, old, new)
    with pytest.raises(ViolationError, match="tick-1 was started again"):
        checker.written(2, None, RUNNING)


@pytest.mark.parametrize(
    ("job", "policy", "fine"),
    [
        pytest.param(RUNNING, "Allow", False, id="running"),
        pytest.param(RUNNING, "Replace", True, id="replaced"),
        pytest.param(OVER, "Allow", True, id="history"),
        pytest.param(replace(OVER, metadata=ALONE.metadata), "Allow", False, id="a user's"),
        pytest.param(
            replace(OVER, metadata=ALONE.metadata, spec=JobSpec(ttl_seconds_after_finished=3)),
            "Allow",
            True,
            id="a user's, after its time",
        ),
    ],
)
def test_a_job_may_not_be_removed_early(job, policy, fine) -> None:
    checker = RemovalChecker(lambda *_: False)
    checker.written(1, None, Namespace(metadata=ObjectMeta(name="blue", uid="blue")))
    checker.written(1, None, replace(CRON_JOB, spec=CronJobSpec(concurrency_policy=policy)))
    checker.written(1, None, job)
    if fine:
        checker.written(2, job, None)
    else:
        with pytest.raises(ViolationError, match="without a request"):
            checker.written(2, job, None)
