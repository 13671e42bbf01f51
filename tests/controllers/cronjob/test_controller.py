"""One reconcile of a CronJob starts at most one Job, and deletes only those that its policies name."""

import pytest
from objects import meta
from services import terminating
from stepping import FAILURE, NAMESPACE_TERMINATING, NOT_FOUND, Stepper, in_shop

from kube.api.types.batch_v1 import Job, JobCondition
from kube.api.types.core_v1 import ObjectReference
from kube.apimachinery.errors import already_exists
from kube.apimachinery.meta.accessor import owner_reference
from tests.controllers.cronjob.test_cronjobs import cron_job
from tests.variants import vary

KEY, NAME = "default/tick", "tick-28333333"
DUE = vary(cron_job(), metadata={"uid": "1"}, status={"last_schedule_time": "2023-11-14T22:12:00Z"})
IDLE = vary(DUE, spec={"suspend": True})
JOB = Job(metadata=meta("old", uid="2", owner_references=(owner_reference(DUE),)))
STATUS = "update cronjobs/tick/status"
STARTED = f"create jobs, SuccessfulCreate, {STATUS}"
EXISTS = {"create jobs": already_exists("jobs", NAME)}


def running(of, name="old", **spec):
    return vary(of, spec=spec, status={"active": (ObjectReference(namespace="default", name=name, uid="2"),)})


def ended(kind, time=None):
    return vary(
        JOB, status={"conditions": (JobCondition(type=kind, status="True"),), "completion_time": time}
    )


REPLACING = running(DUE, concurrency_policy="Replace")


@pytest.mark.parametrize(("cached", "responses", "actions"), [
    ([running(DUE), JOB], {}, STARTED),
    ([IDLE], {}, ""),
    ([terminating(DUE)], {}, ""),
    ([running(DUE, NAME), JOB], {}, ""),
    ([REPLACING, JOB], {}, f"get jobs/old, delete jobs/old Background, SuccessfulDelete, {STARTED}"),
    ([REPLACING, JOB], {"delete jobs/old": FAILURE}, "get jobs/old, delete jobs/old Background, FailedDelete"),
    ([REPLACING, JOB], {"get jobs/old": NOT_FOUND}, f"get jobs/old, {STARTED}"),
    ([DUE], {"create jobs": FAILURE}, "create jobs, FailedCreate, retry"),
    ([DUE], {"create jobs": NAMESPACE_TERMINATING}, "create jobs, retry"),
    ([DUE], {**EXISTS, f"get jobs/{NAME}": JOB}, f"create jobs, get jobs/{NAME}, {STATUS}"),
    ([DUE], {**EXISTS, f"get jobs/{NAME}": Job()}, f"create jobs, get jobs/{NAME}"),
    ([running(DUE), JOB], {**EXISTS, f"get jobs/{NAME}": JOB}, f"create jobs, get jobs/{NAME}"),
    ([running(IDLE)], {"get jobs/old": JOB}, "get jobs/old"),
    ([running(IDLE, "")], {}, f"MissingJob, {STATUS}"),
    ([IDLE, ended("Failed", "2023-01-01T00:00:00Z")], {}, ""),
    ([IDLE, ended("Complete")], {}, ""),
])  # fmt: skip
async def test_a_job_is_started_and_recorded_once(cached, responses, actions):
    assert await Stepper("cronjob", *cached, responses=responses).reconcile(KEY, without="requeue") == actions


async def test_a_schedule_that_never_fires_sets_no_timer():
    stepper = Stepper("cronjob", DUE)
    assert stepper.put(vary(DUE, spec={"schedule": "0 0 30 2 *"})) == []
    assert await stepper.reconcile(KEY) == "InvalidSchedule"
    assert stepper.remove(DUE) == [KEY]


async def test_jobs_are_read_and_created_in_the_namespace_of_the_cron_job():
    active = (ObjectReference(namespace="shop", name="old", uid="2"),)
    cached = vary(DUE, spec={"job_template": {"metadata": {"labels": {"a": "b"}}}}, status={"active": active})
    stepper = Stepper("cronjob", *in_shop(cached), responses={**EXISTS, f"get jobs/{NAME}": JOB})
    assert (await stepper.reconcile("shop/tick")).count("get jobs/") == 2
    assert stepper.namespaces == {"shop"}
    assert [each.body.metadata.labels for each in stepper.requests if each.verb == "create"] == [{"a": "b"}]


async def test_after_the_clock_was_set_back_the_next_run_counts_from_now():
    stepper = Stepper("cronjob", vary(DUE, status={"last_schedule_time": "2030-01-01T00:00:00Z"}))
    assert await stepper.reconcile(KEY) == f"ClockSetBack, {STATUS}, requeue 40.1"


async def test_only_a_job_in_its_namespace_belongs_to_a_cron_job():
    stepper = Stepper("cronjob", vary(JOB, metadata={"name": "copy"}), *in_shop(IDLE, JOB))
    assert await stepper.reconcile("shop/tick") == "UnexpectedJob"
    assert stepper.events[0][1].endswith(": old")
