"""An eviction marks and deletes only the pod that it has judged."""

from contextlib import nullcontext

import pytest

from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import Condition, Preconditions
from tests.apiserver.registry.pods.test_strategy import budget, evict, eviction, running, set_status
from tests.variants import vary


async def test_the_url_and_the_body_name_the_same_pod(api):
    with pytest.raises(ApiError, match="name in URL does not match"):
        await api.call("create", Pod, "p", eviction("q"), subresource="eviction")


@pytest.mark.parametrize(
    ("field", "is_met"),
    [("uid", True), ("uid", False), ("resource_version", True), ("resource_version", False)],
)
async def test_a_pod_is_marked_only_if_it_meets_the_preconditions(api, field, is_met):
    made = await running(api, ready=False)
    await budget(api, policy="AlwaysAllow")
    preconditions = Preconditions(**{field: getattr(made.metadata, field) if is_met else "1"})
    code = 429 if field == "uid" else 409
    with nullcontext() if is_met else pytest.raises(ApiError) as caught:
        await evict(api, preconditions=preconditions)
    assert is_met or caught.value.code == code
    assert ((await api.get(Pod, "p")).status.conditions[-1].type == "DisruptionTarget") is is_met


async def test_other_errors_are_not_blamed_on_the_budget(api):
    await running(api, ready=False)
    await budget(api, policy="AlwaysAllow")
    with pytest.raises(ApiError, match="Unsupported value"):
        await evict(api, propagation_policy="Sideways")


async def test_a_terminating_pod_is_not_marked_and_its_preconditions_hold(api):
    await running(api)
    leaving = await api.delete(Pod, "p")
    await evict(api)
    with pytest.raises(ApiError, match="does not match the UID"):
        await evict(api, grace_period_seconds=0, preconditions=Preconditions(uid="other"))
    assert await api.get(Pod, "p") == leaving


async def test_a_write_between_the_mark_and_the_deletion_is_no_conflict(api, monkeypatch):
    made, pods = await running(api), api.stores["", "pods"]
    delete = pods.delete

    async def delete_after_a_write(*arguments):
        await set_status(api, await api.get(Pod, "p"), message="meanwhile")
        await delete(*arguments)

    monkeypatch.setattr(pods, "delete", delete_after_a_write)
    await evict(api, preconditions=Preconditions(uid=made.metadata.uid))
    assert (await api.get(Pod, "p")).metadata.deletion_timestamp


OLD = Condition(
    type="DisruptionAllowed", status="True", reason="Old", last_transition_time="2001-01-01T00:00:00Z"
)


@pytest.mark.parametrize(
    ("allowed", "before", "after", "is_transition"),
    [(2, "True", "True", False), (1, "True", "False", True), (1, "False", "False", False)],
)
async def test_only_the_last_allowed_eviction_changes_the_condition(
    api, allowed, before, after, is_transition
):
    await running(api)
    other = vary(OLD, type="Other", status="False")
    await budget(api, disruptions_allowed=allowed, conditions=(other, vary(OLD, status=before)))
    await evict(api)
    kept, condition = (await api.get(PodDisruptionBudget, "b")).status.conditions
    assert (kept, condition.status) == (other, after)
    assert (condition.last_transition_time != OLD.last_transition_time) is is_transition


async def test_a_dry_run_only_checks_the_deletion(api):
    made = await running(api)
    await evict(api, dry_run=("All",))
    with pytest.raises(ApiError, match="the ResourceVersion in the precondition"):
        await evict(api, dry_run=("All",), preconditions=Preconditions(resource_version="1"))
    assert await api.get(Pod, "p") == made
