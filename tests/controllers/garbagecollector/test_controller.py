"""The garbage collector deletes an object only if all its owners are certainly gone."""

import asyncio

import pytest
from msgspec.structs import replace
from services import terminating
from stepping import CONFLICT, FAILURE, NOT_FOUND, Stepper, in_shop

from kube.api.resources import BUILTIN
from kube.api.resources.table import build_builtin_resource_table
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.core_v1 import ConfigMap, Event, Node, ObjectReference
from kube.apimachinery import serializer
from kube.controllers.garbagecollector.controller import UnknownOwnerError, filter_deletable_resources
from kube.scenarios.inputs.origin import register_crd_resources
from tests.bench.manifests import page_crd
from tests.controllers.garbagecollector.test_graph import meta, reference
from tests.variants import vary


def config_map(name, *owners, deleting_with=""):
    finalizers = (deleting_with,) if deleting_with else ()
    return ConfigMap(metadata=meta(name, *owners, finalizers=finalizers, deleting=bool(finalizers)))


BLOCKING = reference("owner", block=True)
OWNER, CHILD, GRANDCHILD = (
    config_map("owner"),
    config_map("child", BLOCKING),
    config_map("grandchild", reference("child")),
)
WAITING = config_map("owner", deleting_with="foregroundDeletion")
ORPHANING = config_map("owner", deleting_with="orphan")
GET_OWNER, GET, DELETE, PATCH = (
    "get configmaps/owner",
    "get configmaps/child",
    "delete configmaps/child",
    "patch configmaps/child",
)


@pytest.mark.parametrize(
    ("cached", "actions"),
    [
        ([config_map("child")], ""),
        ([OWNER, CHILD], ""),
        ([terminating(CHILD)], ""),
        ([CHILD, GRANDCHILD], f"{GET_OWNER}, {DELETE} Background"),
        ([vary(CHILD, metadata={"finalizers": ("orphan",)})], f"{GET_OWNER}, {DELETE} Orphan"),
        ([OWNER, config_map("child", BLOCKING, reference("gone"))], f"get configmaps/gone, {PATCH}"),
        ([WAITING, CHILD], f"{DELETE} Background"),
        ([WAITING, CHILD, GRANDCHILD], f"{DELETE} Foreground"),
        ([config_map("child", reference("owner", kind="Unknown"))], "retry"),
        ([Node(metadata=meta("child", BLOCKING, namespace=""))], ""),
        (
            [Node(metadata=meta("child", reference("owner", kind="Node"), namespace=""))],
            "get nodes/owner, delete nodes/child Background",
        ),
    ],
)
async def test_the_owners_decide_the_fate_of_a_dependent(cached, actions):
    assert await Stepper("garbagecollector", *cached).reconcile("uid-child") == actions


@pytest.mark.parametrize(
    ("cached", "responses", "actions"),
    [
        ([CHILD], {}, f"{GET_OWNER}, enqueue uid-child"),
        ([CHILD], {GET_OWNER: OWNER}, f"{GET_OWNER}, requeue 1"),
        ([config_map("child", reference("owner", kind="Unknown"))], {}, "retry"),
        ([WAITING, CHILD, config_map("loose", reference("owner"))], {}, "enqueue uid-child"),
        ([WAITING, terminating(CHILD)], {}, ""),
        ([WAITING, config_map("loose", reference("owner"))], {}, "patch configmaps/owner"),
        ([ORPHANING, CHILD], {}, f"{PATCH}, patch configmaps/owner"),
        ([ORPHANING, CHILD], {PATCH: FAILURE}, f"{PATCH}, retry"),
    ],
)
async def test_an_owner_is_looked_up_or_waits_for_its_dependents(cached, responses, actions):
    assert await Stepper("garbagecollector", *cached, responses=responses).reconcile("uid-owner") == actions


@pytest.mark.parametrize(
    ("responses", "actions"),
    [
        ({DELETE: NOT_FOUND}, "enqueue uid-grandchild"),
        ({DELETE: FAILURE}, "retry"),
        ({DELETE: CONFLICT}, f"{GET}, {DELETE} Background"),
        ({DELETE: CONFLICT, GET: NOT_FOUND}, f"{GET}, enqueue uid-grandchild"),
        ({DELETE: CONFLICT, GET: config_map("child", reference("adopter"))}, f"{GET}, retry"),
    ],
)
async def test_a_failed_deletion_is_repeated_only_if_the_owners_are_the_same(responses, actions):
    stepper = Stepper("garbagecollector", OWNER, CHILD, GRANDCHILD, responses=responses)
    stepper.remove(OWNER)
    assert await stepper.reconcile("uid-child") == f"{DELETE} Background, {actions}"


async def test_a_cycle_of_owners_is_unblocked():
    owner = config_map("owner", reference("child", block=True), deleting_with="foregroundDeletion")
    stepper = Stepper("garbagecollector", owner, config_map("child", BLOCKING, reference("gone")))
    assert await stepper.reconcile("uid-child", without="get") == f"{PATCH}, {DELETE} Foreground"
    assert stepper.written["metadata"]["ownerReferences"] == [
        {"uid": "uid-owner", "blockOwnerDeletion": False}
    ]


async def test_the_cache_may_be_ahead_of_the_graph():
    stepper = Stepper(
        "garbagecollector", WAITING, config_map("child", reference("owner")), responses={DELETE: CONFLICT}
    )
    cache = stepper.lister(ConfigMap)
    cache.put(config_map("owner", deleting_with="example.com/held"))
    assert await stepper.reconcile("uid-owner") == ""
    cache.remove(OWNER)
    cache.remove(CHILD)
    assert await stepper.reconcile("uid-owner") == ""
    assert await stepper.reconcile("uid-child") == f"{GET_OWNER}, {DELETE} Background, retry"


async def test_an_owner_that_the_server_lacks_is_not_revived_by_the_cache():
    stepper = Stepper("garbagecollector", CHILD, responses={DELETE: NOT_FOUND, GET: NOT_FOUND})
    await stepper.reconcile("uid-child")
    stepper.put(GRANDCHILD)
    assert await stepper.reconcile("uid-grandchild") == f"{GET}, delete configmaps/grandchild Background"


async def test_the_error_for_an_unknown_kind_of_owner_names_it():
    stepper = Stepper("garbagecollector", config_map("child", reference("owner", kind="Widget")))
    with pytest.raises(UnknownOwnerError, match='no matches for kind "Widget" in version "v1"'):
        await stepper.controller.reconcile("uid-child")


def test_events_are_not_collected():
    assert Stepper("garbagecollector").put(Event(metadata=CHILD.metadata)) == []


def test_a_resource_that_cannot_be_watched_is_not_collected():
    collector = Stepper("garbagecollector").controller
    assert not any(collector.watch_of(replace(each, verbs=("list", "delete"))) for each in BUILTIN)


async def test_an_owner_is_looked_up_again_if_its_absence_was_forgotten():
    stepper = Stepper("garbagecollector", OWNER, CHILD)
    stepper.remove(OWNER)
    stepper.controller.graph.absent.clear()
    assert await stepper.reconcile("uid-child") == f"{GET_OWNER}, {DELETE} Background"


async def test_an_owner_whose_kind_is_no_longer_served_is_not_taken_for_deleted():
    stepper = Stepper("garbagecollector", config_map("child", reference("owner", kind="Widget")))
    stepper.controller.graph.observe_object("v1", "Widget", meta("owner"))
    assert await stepper.reconcile("uid-child") == "retry"


@pytest.mark.parametrize(("owner", "key"), [(OWNER, "uid-child"), (WAITING, "uid-owner")])
async def test_one_owner_with_one_dependent_is_checked_without_a_pause(owner, key):
    stepper = Stepper("garbagecollector", owner, CHILD)
    paused = asyncio.Event()
    asyncio.get_running_loop().call_soon(paused.set)
    await stepper.reconcile(key)
    assert not paused.is_set()


async def test_an_owner_that_is_named_in_another_version_is_looked_up():
    owner = HorizontalPodAutoscaler(metadata=meta("owner"))
    child = config_map("child", reference("owner", kind=owner.kind, api_version="autoscaling/v1"))
    get = "get horizontalpodautoscalers/owner"
    assert (
        await Stepper("garbagecollector", owner, child, responses={get: owner}).reconcile("uid-child") == get
    )


async def test_a_custom_resource_that_has_vanished_does_not_hold_its_orphaning_owner():
    resources = build_builtin_resource_table()
    [pages] = register_crd_resources(
        resources, [serializer.decode(CustomResourceDefinition, serializer.encode(page_crd()))]
    )
    stepper = Stepper(
        "garbagecollector", ORPHANING, resources=resources, responses={"patch pages/child": NOT_FOUND}
    )
    stepper.controller.graph.observe_object(pages.api_version, pages.kind, CHILD.metadata)
    assert (
        await stepper.reconcile("uid-owner", without="patch pages")
        == "get pages/child, patch configmaps/owner"
    )


async def test_a_dependent_of_an_owner_elsewhere_is_reported_and_deleted_only_as_it_was_seen():
    stepper = Stepper("garbagecollector", OWNER, *in_shop(vary(CHILD, metadata={"resource_version": "7"})))
    await stepper.reconcile("uid-child")
    child = ObjectReference(
        api_version="v1", kind="ConfigMap", namespace="shop", name="child", uid="uid-child"
    )
    assert [about for about, _ in stepper.events] == [child]
    required = stepper.requests[-1].options.delete.preconditions
    assert (stepper.namespaces, required.uid, required.resource_version) == ({"shop"}, "uid-child", "7")


def test_only_the_events_of_kubernetes_are_ignored():
    events = [each for each in BUILTIN if each.plural == "events"]
    custom = replace(events[0], group="example.com")
    assert filter_deletable_resources([*events, custom]) == [custom]
