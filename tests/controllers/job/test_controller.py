"""What one reconcile of a Job writes."""

import pytest
from services import terminating
from stepping import FAILURE, Stepper, in_shop

from kube.api.types.batch_v1 import SuccessPolicy, SuccessPolicyRule
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import LabelSelector, StatusCause
from kube.controllers.job import controller
from tests.controllers.job.test_core import job, pod
from tests.variants import vary

KEY = "shop/web"


def start(*pods, responses=None, **spec):
    """A Job's selector may be empty, unlike that of other workloads."""
    owner = vary(job(selector=LabelSelector(), **spec), metadata={"name": "web"})
    owned = [vary(each, metadata={"owner_references": (owner_reference(owner),)}) for each in pods]
    return Stepper("job", *in_shop(owner, *owned), responses=responses)


def read_last_status(stepper):
    return [each.body.status for each in stepper.requests if each.subresource == "status"][-1]


async def test_a_finished_pod_is_released_in_its_namespace_and_counted_at_once():
    stepper = start(pod("a", "Succeeded"), pod("b"), pod("c"))
    assert "patch pods/a" in await stepper.reconcile(KEY)
    assert (stepper.namespaces, read_last_status(stepper).succeeded) == ({"shop"}, 1)


@pytest.mark.parametrize(
    ("spec", "has_start_time"), [({"suspend": True}, False), ({"active_deadline_seconds": 1}, True)]
)
async def test_deleted_pods_count_as_terminating(spec, has_start_time):
    stepper = start(pod("a"), pod("b"), **spec)
    await stepper.reconcile(KEY)
    status = read_last_status(stepper)
    assert (status.active, status.terminating, bool(status.start_time)) == (0, 2, has_start_time)


async def test_a_job_keeps_its_success_although_a_pod_cannot_be_deleted():
    stepper = start(
        pod("a", "Succeeded", index=0),
        pod("b", index=1),
        responses={"delete pods/b": FAILURE},
        completion_mode="Indexed",
        success_policy=SuccessPolicy(rules=(SuccessPolicyRule(succeeded_count=1),)),
    )
    await stepper.reconcile(KEY)
    assert [each.type for each in read_last_status(stepper).conditions] == ["SuccessCriteriaMet"]


@pytest.mark.parametrize(("size", "second"), [(50, "requeue 1"), (52, "create pods")])
async def test_a_large_job_pauses_for_at_most_a_second_unless_pods_are_missing(monkeypatch, size, second):
    monkeypatch.setattr(controller, "BURST", 1)
    monkeypatch.setattr(controller, "DELAY_PER_POD", 1.0)
    stepper = start(*(pod(str(number)) for number in range(50)), parallelism=size, completions=size)
    await stepper.reconcile(KEY)
    assert (await stepper.reconcile(KEY)).startswith(second)


def test_the_pods_of_a_deleted_job_are_enqueued_to_be_released():
    deleted = vary(job(), metadata={"name": "web", "namespace": "shop"})
    assert start(pod("a")).remove(deleted) == [KEY, "~shop/a"]


async def test_terminating_pods_are_released_if_the_status_cannot_be_written():
    invalid = FAILURE.with_causes(StatusCause(field="status.failed"))
    stepper = start(terminating(pod("a")), pod("b"), responses={"update jobs/web/status": invalid})
    assert (await stepper.reconcile(KEY)).endswith("update jobs/web/status, patch pods/a, retry")
