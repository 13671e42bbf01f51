"""A namespace that is deleted is emptied, pods first, says what holds it, and goes."""

import asyncio
import logging

import pytest
from msgspec.structs import replace
from running import gone, held, namespace, start
from services import terminating
from stepping import FAILURE, Stepper

from kube.api.resources import ResourceTable, build_builtin_resource_table
from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec, ServiceReference
from kube.api.types.core_v1 import (
    ConfigMap,
    Container,
    Namespace,
    NamespaceCondition,
    NamespaceSpec,
    Node,
    Pod,
    PodSpec,
    PodStatus,
    Secret,
)
from kube.apimachinery.errors import ApiError, conflict
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.version import GroupResource
from kube.controllers.namespace import (
    NO_REMAINING_CONTENT,
    OK_CONDITIONS,
    NamespaceController,
    RemainingContent,
    compute_retry_delay,
    estimate_grace_period,
    summarize_remaining_objects,
    update_deletion_conditions,
)
from tests.variants import vary

TABLE = build_builtin_resource_table()
PODS = TABLE.get("", "v1", "pods")
DEPLOYMENTS = TABLE.get("apps", "v1", "deployments")
SPEC = PodSpec(containers=(Container(name="main", image="nginx"),))


def pod(name="web", grace=30, phase="Running", **meta):
    spec = replace(SPEC, termination_grace_period_seconds=grace)
    return Pod(
        metadata=ObjectMeta(name=name, namespace="doomed", **meta), spec=spec, status=PodStatus(phase=phase)
    )


@pytest.mark.parametrize(
    ("pods", "passed", "estimate"),
    [
        pytest.param([], 0, 0, id="none"),
        pytest.param([pod(grace=30), pod(grace=60)], 10, 60, id="the longest"),
        pytest.param([pod(grace=30)], 30, 0, id="it has passed"),
        pytest.param([pod(grace=60, phase="Succeeded"), pod(grace=5)], 1, 5, id="ended pods need none"),
        pytest.param([pod(grace=None)], 0, 0, id="no grace"),
    ],
)
def test_the_estimate_is_the_longest_grace(pods, passed, estimate):
    assert estimate_grace_period(pods, 1000.0, 1000.0 + passed) == estimate


def test_the_remaining_objects_of_a_resource_are_counted():
    assert summarize_remaining_objects(PODS, "doomed", [], 30) == NO_REMAINING_CONTENT
    with_finalizer = pod(finalizers=("example.com/held",))
    assert summarize_remaining_objects(PODS, "doomed", [with_finalizer, pod()], 30) == RemainingContent(
        {"pods.": 2}, {"example.com/held": 1}, 30
    )
    assert summarize_remaining_objects(DEPLOYMENTS, "doomed", [with_finalizer], 0).estimate == 15
    assert summarize_remaining_objects(DEPLOYMENTS, "doomed", [pod()], 0).overdue == (
        "unexpected items still remain in namespace: doomed for gvr: apps/v1, Resource=deployments",
    )
    assert "for gvr: /v1, Resource=pods" in summarize_remaining_objects(PODS, "doomed", [pod()], 0).overdue[0]


def test_retries_slow_down_to_half_of_the_estimate():
    assert [compute_retry_delay(30, attempt) for attempt in (0, 1, 6, 100)] == [0.25, 0.5, 16.0, 16.0]


def test_conditions_report_what_blocks_the_deletion():
    clean = update_deletion_conditions((), NO_REMAINING_CONTENT, 1000.0)
    assert [(c.type, c.status, c.reason, c.message) for c in clean] == [
        (kind, "False", reason, message) for kind, (reason, message) in OK_CONDITIONS.items()
    ]
    held_up = update_deletion_conditions(
        clean, RemainingContent({"pods.": 2, "b.x": 1}, {"f": 3}, 5, ("z", "a")), 2000.0
    )
    assert {c.type: (c.status, c.reason, c.message) for c in held_up[2:]} == {
        "NamespaceDeletionContentFailure": (
            "True",
            "ContentDeletionFailed",
            "Failed to delete all resource types, 2 remaining: a, z",
        ),
        "NamespaceContentRemaining": (
            "True",
            "SomeResourcesRemain",
            "Some resources are remaining: b.x has 1 resource instances, pods. has 2 resource instances",
        ),
        "NamespaceFinalizersRemaining": (
            "True",
            "SomeFinalizersRemain",
            "Some content in the namespace has finalizers remaining: f in 3 resource instances",
        ),
    }
    assert held_up[0].last_transition_time == clean[0].last_transition_time
    assert held_up[3].last_transition_time != clean[3].last_transition_time
    assert update_deletion_conditions(clean, NO_REMAINING_CONTENT, 3000.0) is clean


def test_foreign_conditions_stay():
    other = NamespaceCondition(type="Other", status="True")
    assert update_deletion_conditions((other,), NO_REMAINING_CONTENT, 1.0)[0] is other


async def test_a_deleted_namespace_is_emptied_and_removed(cluster):
    await start(cluster, namespace=NamespaceController)
    await namespace(cluster, "doomed")
    client = cluster.client
    await client.create(ConfigMap(metadata=ObjectMeta(name="one", namespace="doomed")))
    await client.create(ConfigMap(metadata=ObjectMeta(name="kept", namespace="default")))
    await client.create(Pod(metadata=ObjectMeta(name="web", namespace="doomed"), spec=SPEC))
    await client.delete(Namespace, "doomed")
    await cluster.until(gone(cluster, Namespace, "doomed", None), "the end of the namespace")
    assert await held(cluster, ConfigMap, "kept")() is not None
    assert await held(cluster, ConfigMap, "one", "doomed")() is None


async def test_pods_are_deleted_first(cluster):
    await start(cluster, namespace=NamespaceController)
    await namespace(cluster, "doomed")
    client = cluster.client
    await client.create(ConfigMap(metadata=ObjectMeta(name="one", namespace="doomed")))
    held_pod = ObjectMeta(name="web", namespace="doomed", finalizers=("example.com/held",))
    await client.create(Pod(metadata=held_pod, spec=SPEC))
    await client.delete(Namespace, "doomed")

    async def says_so():
        found = await client.get(Namespace, "doomed")
        condition = find_condition(found.status.conditions, "NamespaceFinalizersRemaining")
        return condition is not None and condition.status == "True" and condition.message

    message = await cluster.until(says_so)
    assert message.endswith("example.com/held in 1 resource instances")
    assert (await held(cluster, ConfigMap, "one", "doomed")()).metadata.deletion_timestamp is None

    stuck = await client.get(Pod, "web", namespace="doomed")
    assert stuck.metadata.deletion_timestamp is not None
    await client.update(replace(stuck, metadata=replace(stuck.metadata, finalizers=())))
    await cluster.until(gone(cluster, Namespace, "doomed", None), "the end of the namespace")


async def test_waiting_for_a_pod_beyond_its_grace_period_logs_no_warning(cluster, caplog):
    await start(cluster, namespace=NamespaceController)
    await namespace(cluster, "doomed")
    client = cluster.client
    await client.create(replace(pod(), spec=replace(SPEC, node_name="slow")))
    await client.delete(Namespace, "doomed")
    cluster.clock.ahead = 60

    async def is_overdue():
        conditions = (await client.get(Namespace, "doomed")).status.conditions
        return any("unexpected items still remain" in each.message for each in conditions)

    await cluster.until(is_overdue)
    await client.delete(Pod, "web", namespace="doomed", grace_period_seconds=0)
    await cluster.until(gone(cluster, Namespace, "doomed", None), "the end of the namespace")
    assert [each.getMessage() for each in caplog.records if each.levelno >= logging.WARNING] == []


async def test_pods_that_cannot_be_deleted_do_not_keep_the_rest(cluster):
    """As with a webhook that does not answer."""

    class Failing:
        """The controller's client, which can't delete pods."""

        def __init__(self, client):
            self.client = client

        def __getattr__(self, name):
            return getattr(self.client, name)

        async def delete_collection(self, row, **options):
            if row.plural == "pods":
                raise ApiError(500, "InternalError", "no answer")
            return await self.client.delete_collection(row, **options)

    def make(environment):
        return NamespaceController(replace(environment, client=Failing(environment.client)))

    await start(cluster, namespace=make)
    await namespace(cluster, "doomed")
    client = cluster.client
    await client.create(ConfigMap(metadata=ObjectMeta(name="one", namespace="doomed")))
    await client.create(Pod(metadata=ObjectMeta(name="web", namespace="doomed"), spec=SPEC))
    await client.delete(Namespace, "doomed")
    await cluster.until(gone(cluster, ConfigMap, "one", "doomed"), "the end of the config map")

    async def failed():
        conditions = (await client.get(Namespace, "doomed")).status.conditions
        return find_condition(conditions, "NamespaceDeletionContentFailure")

    assert (
        await cluster.until(failed)
    ).message == "Failed to delete all resource types, 1 remaining: no answer"


async def test_an_unresponsive_extension_server_may_have_content(cluster):
    await start(cluster, namespace=NamespaceController)
    await namespace(cluster, "doomed")
    client = cluster.client
    reference = ServiceReference(namespace="default", name="sea")
    spec = APIServiceSpec(
        group="sea.io", version="v1", service=reference, group_priority_minimum=1, version_priority=1
    )
    await client.create(APIService(metadata=ObjectMeta(name="v1.sea.io"), spec=spec))
    await client.create(ConfigMap(metadata=ObjectMeta(name="one", namespace="doomed")))
    await client.delete(Namespace, "doomed")
    await cluster.until(gone(cluster, ConfigMap, "one", "doomed"), "the end of the config map")

    async def failed():
        conditions = (await client.get(Namespace, "doomed")).status.conditions
        return find_condition(conditions, "NamespaceDeletionDiscoveryFailure")

    assert (await cluster.until(failed)).message == (
        "Discovery failed for some groups, 1 failing: unable to retrieve the complete list of server APIs: "
        "sea.io/v1: stale GroupVersion discovery: sea.io/v1"
    )
    await client.delete(APIService, "v1.sea.io")
    await cluster.until(gone(cluster, Namespace, "doomed", None), "the end of the namespace")


async def test_the_content_outlives_the_deletion_for_a_while(cluster):
    """Deleting a namespace and then its content, as from one file, still finds the content."""
    delay = 0.2
    await start(cluster, namespace=lambda environment: NamespaceController(environment, delay))
    await namespace(cluster, "doomed")
    client, loop = cluster.client, asyncio.get_running_loop()
    await client.create(ConfigMap(metadata=ObjectMeta(name="one", namespace="doomed")))
    began = loop.time()
    await client.delete(Namespace, "doomed")
    await client.delete(ConfigMap, "one", namespace="doomed")
    await cluster.until(gone(cluster, Namespace, "doomed", None), "the end of the namespace")
    assert loop.time() - began >= delay


async def test_a_reconcile_tries_only_once_to_finalize_a_namespace(cluster):
    """The queue pauses before it repeats a reconcile, which a loop inside the reconcile would not."""
    attempts, attempts_of_reconciles = [], []

    class Refused:
        """The controller's client, whose first attempts to finalize fail."""

        def __init__(self, client):
            self.client = client

        def __getattr__(self, name):
            return getattr(self.client, name)

        async def update(self, obj, **options):
            attempts.append(obj)
            if len(attempts) < 4:
                raise conflict(GroupResource("", "namespaces"), obj.metadata.name, "changed")
            return await self.client.update(obj, **options)

    class Counted(NamespaceController):
        async def reconcile(self, key):
            before = len(attempts)
            try:
                return await super().reconcile(key)
            finally:
                attempts_of_reconciles.append(len(attempts) - before)

    def make(environment):
        return Counted(replace(environment, client=Refused(environment.client)))

    await start(cluster, namespace=make)
    await namespace(cluster, "doomed")
    await cluster.client.delete(Namespace, "doomed")
    await cluster.until(gone(cluster, Namespace, "doomed", None), "the end of the namespace")
    assert max(attempts_of_reconciles) == 1


ACTIVE = Namespace(
    metadata=ObjectMeta(name="doomed"), spec=NamespaceSpec(finalizers=("kubernetes", "a.io/b"))
)
DOOMED = terminating(ACTIVE)
EMPTIED = vary(DOOMED, status={"conditions": update_deletion_conditions((), NO_REMAINING_CONTENT, 0)})
GET, REPORT, FINALIZE = (
    "get namespaces/doomed",
    "update namespaces/doomed/status",
    "update namespaces/doomed/finalize",
)


@pytest.mark.parametrize(
    ("cached", "responses", "actions"),
    [
        ([ACTIVE, pod()], {}, ""),
        ([DOOMED, pod()], {GET: ACTIVE}, GET),
        ([vary(DOOMED, spec={"finalizers": ("a.io/b",)}), pod()], {}, GET),
        ([DOOMED, Node(metadata=ObjectMeta(name="node"))], {}, f"{GET}, {REPORT}, {FINALIZE}"),
        ([EMPTIED], {}, f"{GET}, {FINALIZE}"),
        ([DOOMED], {"list secrets": FAILURE}, f"{GET}, {REPORT}, retry"),
        ([DOOMED, pod()], {}, f"{GET}, deletecollection pods Background, {REPORT}, requeue 0.25"),
        (
            [DOOMED],
            {"list apiservices": [APIService(spec=APIServiceSpec(service=ServiceReference()))]},
            f"{GET}, {REPORT}, requeue 0.25",
        ),
    ],
)
async def test_only_a_terminating_namespace_is_emptied_and_only_an_empty_one_finalized(
    cached, responses, actions
):
    stepper = Stepper(NamespaceController, *cached, responses=responses)
    assert await stepper.reconcile("doomed", without="list") == actions


async def test_only_the_deletion_of_an_awaited_pod_enqueues_its_namespace():
    other = vary(pod(), metadata={"namespace": "other"})
    stepper = Stepper(NamespaceController, DOOMED, pod(), other)
    await stepper.reconcile("doomed")
    assert stepper.put(terminating(pod())) == stepper.remove(other) == []
    assert stepper.remove(pod()) == ["doomed"]


@pytest.mark.parametrize(("left", "estimate"), [(pod(), 30), (pod(finalizers=("a.io/b",)), 0)])
def test_an_object_with_time_or_finalizers_left_is_not_overdue(left, estimate):
    assert summarize_remaining_objects(PODS, "doomed", [left], estimate).overdue == ()


async def test_other_objects_stay_for_as_long_as_a_pod_does():
    stepper = Stepper(NamespaceController, DOOMED, pod(), Secret(metadata=pod().metadata))
    assert "secrets" not in await stepper.reconcile("doomed")


async def test_each_resource_is_listed_once_if_it_can_be_deleted():
    resources = ResourceTable(
        [replace(each, verbs=("list",)) if each == DEPLOYMENTS else each for each in TABLE]
    )
    actions = (await Stepper(NamespaceController, DOOMED, resources=resources).reconcile("doomed")).split(
        ", "
    )
    assert (actions.count("list pods"), actions.count("list deployments")) == (1, 0)


async def test_objects_that_cannot_be_deleted_together_are_deleted_singly_in_their_namespace():
    resources = ResourceTable(
        [replace(each, verbs=("list", "delete")) if each == PODS else each for each in TABLE]
    )
    stepper = Stepper(NamespaceController, DOOMED, pod(), resources=resources)
    assert "delete pods/" in await stepper.reconcile("doomed")
    assert stepper.namespaces == {"doomed"}


async def test_the_retries_for_an_unavailable_extension_slow_down():
    stepper = Stepper(NamespaceController, DOOMED)
    for _ in range(7):
        stepper.clock.advance(10)
        stepper.responses["list apiservices"] = [APIService(spec=APIServiceSpec(service=ServiceReference()))]
        actions = await stepper.reconcile("doomed")
    assert actions.endswith("requeue 8.5")
