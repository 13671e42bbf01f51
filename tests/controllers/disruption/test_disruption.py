"""How many pods a budget lets go."""

from collections import defaultdict
from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from objects import meta, selector, template

from kube import Cluster
from kube.actors.controller_manager import ControllerManager
from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import Pod, PodCondition, PodStatus
from kube.api.types.policy_v1 import (
    Eviction,
    PodDisruptionBudget,
    PodDisruptionBudgetSpec,
    PodDisruptionBudgetStatus,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.cache.store import Indexer
from kube.client.errors import ConnectionFailedError
from kube.client.keys import meta_namespace_key
from kube.controllers.disruption.budget import calculate_status, find_disrupted_pods, format_selector_like_go
from kube.controllers.disruption.controller import DisruptionController
from kube.controllers.framework.pacing import MIN_PODS_TO_THROTTLE
from kube.controllers.initializers import INITIALIZERS
from tests.clock import FakeClock

NOW = 1_700_000_000.0


def budget(disrupted_pods=None, **spec):
    status = PodDisruptionBudgetStatus(disrupted_pods=disrupted_pods or {})
    made = PodDisruptionBudgetSpec(selector=selector(), **spec)
    return PodDisruptionBudget(metadata=meta(generation=1), spec=made, status=status)


def pods(ready, ill=0):
    condition = PodCondition(type="Ready", status="True")
    return [
        Pod(metadata=meta(f"p{number}"), status=PodStatus(conditions=(condition,) if number < ready else ()))
        for number in range(ready + ill)
    ]


COUNTS = {
    "at least so many": ({"min_available": 2}, 3, 0, 1),
    "a share, rounded up": ({"min_available": "50%"}, 3, 0, 1),
    "at most one less": ({"max_unavailable": 1}, 3, 0, 1),
    "an ill pod counts": ({"max_unavailable": 1}, 2, 1, 0),
    "a share of those that there should be": ({"max_unavailable": "50%"}, 4, 0, 2),
    "no pods": ({"max_unavailable": 1}, 0, 0, 0),
    "no limit": ({}, 2, 0, 2),
}


@pytest.mark.parametrize(("spec", "ready", "ill", "allowed"), COUNTS.values(), ids=COUNTS)
def test_a_budget_computes_the_allowed_disruptions(spec, ready, ill, allowed):
    found = calculate_status(budget(**spec), pods(ready, ill), ready + ill, {}, NOW)
    assert found.disruptions_allowed == allowed
    (condition,) = found.conditions
    expected = ("True", "SufficientPods") if allowed else ("False", "InsufficientPods")
    assert (condition.status, condition.reason) == expected


def test_an_evicted_pod_counts_again_if_nothing_deletes_it():
    held = budget(
        {
            "p0": time_from_unix_seconds(NOW - 30),
            "p1": time_from_unix_seconds(NOW - 200),
            "gone": time_from_unix_seconds(NOW),
        }
    )
    found = find_disrupted_pods(held, pods(3), NOW)
    assert (list(found.pods), found.wait) == (["p0"], 90)
    assert [pod.metadata.name for pod in found.late] == ["p1"]
    assert calculate_status(held, pods(3), 3, found.pods, NOW).current_healthy == 2


def test_messages_have_the_selector_as_go_prints_it():
    wanted = "&LabelSelector{MatchLabels:map[string]string{app: web,},MatchExpressions:[]LabelSelectorRequirement{},}"
    assert format_selector_like_go(LabelSelector(match_labels={"app": "web"})) == wanted


async def test_evictions_respect_budgets():
    async with Cluster() as cluster:
        client = cluster.client

        async def evict(name):
            eviction = Eviction(metadata=ObjectMeta(name=name, namespace="default"))
            await client.create_subresource(Pod, name, "eviction", eviction, namespace="default")

        def allows(count):
            return lambda found: (
                found.status.disruptions_allowed == count
                and found.status.observed_generation == found.metadata.generation
            )

        async def allowed(count):
            return await client.wait_for(PodDisruptionBudget, "web", allows(count), namespace="default")

        spec = DeploymentSpec(replicas=2, selector=selector(), template=template())
        await client.create(Deployment(metadata=meta(), spec=spec))
        await client.create(
            replace(budget(max_unavailable=0), metadata=meta(), status=PodDisruptionBudgetStatus())
        )
        await client.wait_for(
            PodDisruptionBudget, "web", lambda found: found.status.current_healthy == 2, namespace="default"
        )
        first, second = (await client.list(Pod, namespace="default")).items
        with pytest.raises(ApiError, match="violate the pod's disruption budget"):
            await evict(first.metadata.name)
        await client.patch(PodDisruptionBudget, "web", {"spec": {"maxUnavailable": 1}}, namespace="default")
        await allowed(1)
        await evict(first.metadata.name)
        with pytest.raises(ApiError, match="violate the pod's disruption budget"):
            await evict(second.metadata.name)
        held = await allowed(1)  # the pod was replaced
        assert (held.status.expected_pods, held.status.desired_healthy) == (2, 1)


async def test_a_budget_of_many_pods_pauses_between_two_syncs():
    """Thousands of pods that start would each have it count all of them."""
    clock, written = FakeClock(), []
    budgets, listed = Indexer(), Indexer()
    budgets.put(budget(min_available=1))
    for pod in pods(MIN_PODS_TO_THROTTLE):
        labels = selector().match_labels
        listed.put(replace(pod, metadata=replace(pod.metadata, labels=labels)))
    listers = defaultdict(Indexer, {PodDisruptionBudget: budgets, Pod: listed})

    async def update_status(made):
        written.append(made.status.current_healthy)

    environment = SimpleNamespace(
        client=SimpleNamespace(update_status=update_status),
        recorder=SimpleNamespace(event=None),
        listers=SimpleNamespace(lister=listers.__getitem__),
        now=clock.now,
        monotonic=clock.monotonic,
        enqueue_after=None,
    )
    controller, key = DisruptionController(environment), meta_namespace_key(budget())
    await controller.reconcile(key)
    assert (await controller.reconcile(key)).deferred
    assert written == [MIN_PODS_TO_THROTTLE]
    clock.advance(1)
    await controller.reconcile(key)
    assert written == [MIN_PODS_TO_THROTTLE] * 2


class Unsteady:
    """A transport that refuses the first write to a budget, and the third."""

    def __init__(self, inner):
        self._inner = inner
        self._writes = 0

    async def call(self, request):
        if request.resource.plural == "poddisruptionbudgets" and request.verb == "update":
            self._writes += 1
            if self._writes in (1, 3):
                raise ConnectionFailedError("connection refused", refused=True)
        return await self._inner.call(request)

    async def watch(self, request, sink):
        return await self._inner.watch(request, sink)


async def test_a_budget_is_retried_after_a_repeated_identical_failure(cluster):
    """The failure is written once, so after the next one no change of the budget calls the controller again."""
    make = partial(ControllerManager, Unsteady(cluster.transport), INITIALIZERS, controllers=("disruption",))
    cluster.managers.append(cluster.system.spawn(make, name="controller-manager"))
    await cluster.client.create(replace(budget(min_available=1), status=PodDisruptionBudgetStatus()))

    async def counted():
        found = await cluster.client.get(PodDisruptionBudget, meta().name, namespace="default")
        return found.status.observed_generation == found.metadata.generation

    await cluster.until(counted)


async def test_a_budget_for_pods_without_a_scale_fails(cluster):
    cluster.run("job", "disruption")
    await cluster.client.create(replace(budget(max_unavailable=1), metadata=meta()))
    job_template = replace(template(), spec=replace(template().spec, restart_policy="Never"))
    await cluster.client.create(Job(metadata=meta(), spec=JobSpec(template=job_template)))
    await cluster.said(
        "CalculateExpectedPodCountFailed",
        "Failed to calculate the number of expected pods: jobs.batch does not implement the scale subresource",
    )

    async def failed():
        held = await cluster.client.get(PodDisruptionBudget, "web", namespace="default")
        condition = find_condition(held.status.conditions, "DisruptionAllowed")
        return condition is not None and condition.reason == "SyncFailed"

    await cluster.until(failed)


async def test_a_pod_with_two_budgets_is_pointed_out(cluster):
    for name in ("a", "b"):
        made = replace(budget(max_unavailable=1), metadata=meta(name), status=PodDisruptionBudgetStatus())
        await cluster.client.create(made)
    cluster.run("disruption")
    await cluster.client.create(Pod(metadata=meta("p", labels={"app": "web"}), spec=template().spec))
    message = 'Pod "default"/"p" matches multiple PodDisruptionBudgets.  Chose "a" arbitrarily.'
    await cluster.said("MultiplePodDisruptionBudgets", message)
