"""What the guard does in particular situations, on virtual time."""

import asyncio
import json
from contextlib import suppress

import pytest

from kube.api.resources.builtin import BUILTIN
from kube.apimachinery.errors import ApiError
from kube.apiserver.http.messages import HttpResponse
from kube.existing import hazards, removal
from kube.existing.upstream import FIELD_MANAGER
from tests.cluster.harness import on_virtual_time
from tests.existing.world import (
    APPLY,
    NAMESPACES,
    DatabaseOperator,
    build,
    build_item,
    locate,
    lose_request,
    lose_response,
    only_writes,
    open_world,
    refer_to,
)

SETTINGS = locate("configmaps", "a", "settings")
POD = build("Pod", "old", spec={"containers": [{"name": "main", "image": "web"}]})


def deliver_all(_, deliver):
    return deliver()


async def begin_with_settings(world):
    await world.direct(
        "POST", locate("configmaps", "a"), build("ConfigMap", "settings", data={"mode": "real"})
    )
    await world.guard.begin({})


async def create_database(world, namespace, *, send=None, metadata=()):
    await world.proxied("POST", locate("secrets", namespace), build("Secret", "db"))
    await (send or world.proxied)("POST", locate("databases", namespace), build("Database", "db", metadata))
    await asyncio.sleep(1)


@pytest.mark.parametrize(
    ("finalizer", "creator", "seconds"),
    [
        ("example.com/drop", "test", 100),
        ("delete-pods-in-order", "test", 2),
        ("cluster.x-k8s.io/drop", "test", 2),
        ("gateway.networking.k8s.io/drop", "cluster", 2),
        ("example.com/drop", "manifest", 20),
    ],
)
@on_virtual_time
async def test_an_operator_in_the_cluster_finalizes_while_its_secret_exists(finalizer, creator, seconds):
    async with open_world() as world:
        operator = DatabaseOperator(world, finalizer, seconds)
        await world.guard.begin({})
        await world.proxied("POST", NAMESPACES, build("Namespace", "new"))
        metadata = {"finalizers": [finalizer]} if creator == "manifest" else {}
        await create_database(
            world, "new", send=world.direct if creator == "cluster" else None, metadata=metadata
        )
        assert len(operator.outside) == 1
        assert await world.guard.end() == ([], [])
        assert not operator.outside
        assert not await world.direct("GET", f"{NAMESPACES}/new")


@on_virtual_time
async def test_a_stuck_operator_keeps_its_finalizer_and_secret_and_a_later_cleanup_goes_on():
    async with open_world() as world:
        operator = DatabaseOperator(world, seconds=200)
        await world.guard.begin({})
        await create_database(world, "a")
        failures, _ = await world.guard.end()
        assert {each.partition(" is not deleted")[0] for each in failures} == {
            "databases.example.com/db in a",
            "secrets/db in a",
        }
        assert "the finalizer example.com/drop" in "".join(failures)
        await asyncio.sleep(30)
        assert await world.guard.finish() == []
        assert not operator.outside
        assert not await world.list_names("secrets", "a")


@on_virtual_time
async def test_a_database_that_the_cluster_creates_again_is_finalized_again():
    async with open_world() as world:
        operator = DatabaseOperator(world)
        await world.guard.begin({})
        await world.proxied("POST", NAMESPACES, build("Namespace", "new"))
        await create_database(world, "new", send=world.direct)
        replacements = []

        async def replace_once(request, deliver):
            if request.path == "/apis" and not replacements:
                body = build("Database", "db", {"finalizers": ["example.com/drop"]})
                replacements.extend(
                    filter(None, [await world.direct("POST", locate("databases", "new"), body)])
                )
                if replacements:
                    await world.direct("POST", locate("databases", "new"), build("Database", "cause"))
            return await deliver()

        world.disturb = replace_once
        assert await world.guard.end() == ([], [])
        assert replacements
        assert not operator.outside


@on_virtual_time
async def test_a_failed_list_does_not_let_the_secret_go_before_the_database():
    async with open_world() as world:
        operator = DatabaseOperator(world)
        await world.guard.begin({})
        await world.proxied("POST", NAMESPACES, build("Namespace", "new"))
        await create_database(world, "new", send=world.direct)
        until = world.clock.monotonic() + 10

        def hide_databases(request, deliver):
            return (
                lose_request()
                if "example.com" in request.path and world.clock.monotonic() < until
                else deliver()
            )

        world.disturb = hide_databases
        assert await world.guard.end() == ([], [])
        assert not operator.outside


@pytest.mark.parametrize(("is_watched", "seconds"), [(False, (1, 5)), (True, (30, 40))])
@on_virtual_time
async def test_the_tests_own_operator_gets_time_to_finalize_only_while_it_runs(is_watched, seconds):
    async with open_world() as world:
        await world.guard.begin({})
        await create_database(world, "a")
        await world.proxied(
            "PATCH", locate("databases", "a", "db"), {"metadata": {"finalizers": ["example.com/own"]}}
        )
        world.recorder.watches["databases.example.com"] += is_watched
        began = world.clock.monotonic()
        failures, notes = await world.guard.end()
        assert seconds[0] < world.clock.monotonic() - began < seconds[1]
        assert (failures, len(notes)) == ([], is_watched)


@pytest.mark.parametrize(
    ("controllers", "is_forced"), [(["namespace", "serviceaccount"], False), (["ttl"], True)]
)
@on_virtual_time
async def test_a_namespace_is_forced_only_without_a_controller(controllers, is_forced):
    async with open_world(controllers) as world:
        await world.guard.begin({})
        await world.proxied("POST", NAMESPACES, build("Namespace", "new"))
        paths = []
        world.disturb = lambda request, deliver: paths.append(request.path) or deliver()
        assert await world.guard.end() == ([], [])
        assert (f"{NAMESPACES}/new/finalize" in paths) == is_forced
        assert not await world.direct("GET", f"{NAMESPACES}/new")


async def time_out(_, deliver):
    await deliver()
    return HttpResponse(504, b'{"kind": "Status"}')


@pytest.mark.parametrize("fault", [lose_request, lose_response, time_out])
@on_virtual_time
async def test_writes_without_a_response_are_undone(fault):
    async with open_world() as world:
        await begin_with_settings(world)
        world.disturb = only_writes(fault)
        secret = build("Secret", "", {"generateName": "new-"}, stringData={"key": "value"})
        for method, path, body, content_type in (
            ("POST", locate("configmaps", "a"), build("ConfigMap", "created"), None),
            ("POST", locate("secrets", "a"), secret, None),
            (
                "PATCH",
                locate("configmaps", "a", "applied?fieldManager=m"),
                build("ConfigMap", "applied"),
                APPLY,
            ),
            ("PATCH", SETTINGS, {"data": {"mode": "test"}}, None),
        ):
            with pytest.raises(ApiError):
                await world.proxied(method, path, body, content_type=content_type)
        world.disturb = deliver_all
        assert await world.guard.end() == ([], [])
        assert await world.list_names("configmaps", "a") == {"settings"}
        assert not await world.list_names("secrets", "a")
        assert (await world.direct("GET", SETTINGS))["data"] == {"mode": "real"}


@pytest.mark.parametrize(("agent", "is_in_doubt"), [("stranger", False), ("test", True)])
@on_virtual_time
async def test_an_object_with_the_name_of_a_lost_request_is_kept(agent, is_in_doubt):
    async with open_world() as world:
        await world.guard.begin({})
        world.disturb = only_writes(lose_request)
        with suppress(ApiError):
            await world.proxied(
                "POST", locate("configmaps", "a"), build("ConfigMap", "x", data={"of": "test"})
            )
        world.disturb = deliver_all
        await world.direct(
            "POST", locate("configmaps", "a"), build("ConfigMap", "x", data={"of": "us"}), agent=agent
        )
        failures, _ = await world.guard.end()
        assert ["configmaps/x in a was kept" in each for each in failures] == [True] * is_in_doubt
        assert await world.list_names("configmaps", "a") == {"x"}


@on_virtual_time
async def test_an_outage_names_each_object_and_the_next_test_starts_without_them():
    async with open_world() as world:
        await begin_with_settings(world)
        await world.proxied("POST", locate("configmaps", "a"), build("ConfigMap", "new"))
        await world.proxied("PATCH", SETTINGS, {"data": {"mode": "test"}})
        world.disturb = lose_request
        assert (await world.guard.end()).failures == [
            "configmaps/new in a is not deleted: the connection broke",
            "configmaps/settings in a is not restored: the connection broke",
        ]
        with pytest.raises(ApiError):
            await world.guard.begin({})
        world.disturb = deliver_all
        await world.guard.begin({})
        assert await world.list_names("configmaps", "a") == {"settings"}
        assert (await world.direct("GET", SETTINGS))["data"] == {"mode": "real"}


@on_virtual_time
async def test_a_change_just_before_the_tests_write_is_not_undone_with_it():
    async with open_world() as world:
        await begin_with_settings(world)

        async def write_first(_, deliver):
            world.disturb = deliver_all
            await world.direct("PATCH", SETTINGS, {"data": {"mode": "theirs", "added": "theirs"}})
            return await deliver()

        world.disturb = only_writes(write_first)
        await world.proxied("PATCH", SETTINGS, {"data": {"mode": "test"}})
        await world.guard.end()
        assert (await world.direct("GET", SETTINGS))["data"] == {"mode": "theirs", "added": "theirs"}


@on_virtual_time
async def test_the_scale_and_the_status_of_an_older_object_are_restored():
    async with open_world() as world:
        path = locate("databases", "a", "db")
        await world.direct("POST", locate("databases", "a"), build("Database", "db", spec={"size": 1}))
        await world.direct("PATCH", f"{path}/status", {"status": {"phase": "Ready", "size": 1}})
        await world.guard.begin({})
        await world.proxied("PATCH", f"{path}/scale", {"spec": {"replicas": 3}})
        await world.proxied("PATCH", f"{path}/status", {"status": {"phase": "Broken"}})
        await world.direct("PATCH", f"{path}/status", {"status": {"size": 3}})
        assert await world.guard.end() == ([], [])
        found = await world.direct("GET", path)
        assert (found["spec"], found["status"]) == ({"size": 1}, {"phase": "Ready", "size": 3})


@on_virtual_time
async def test_what_cannot_be_restored_is_named():
    async with open_world() as world:
        await begin_with_settings(world)
        await world.proxied("PATCH", SETTINGS, {"data": {"mode": "test"}})
        await world.direct("PATCH", SETTINGS, {"immutable": True})
        (failure,) = (await world.guard.end()).failures
        assert failure.startswith("configmaps/settings in a is not restored")


BINDING = build("Binding", "old", target={"kind": "Node", "name": "node"})


@pytest.mark.parametrize(
    ("method", "path", "body", "reason"),
    [
        ("POST", "pods/old/binding", BINDING, "it binds pods/old in a"),
        ("POST", "bindings", BINDING, "it binds pods/old in a"),
        ("POST", "pods/old/eviction", {"metadata": {"name": "old"}}, "it deletes pods/old in a"),
        ("PATCH", "pods/old/ephemeralcontainers", {}, "it adds a container to pods/old in a"),
        ("PATCH", "pods/old/resize", {}, "it resizes pods/old in a"),
        ("PUT", "finalize", build("Namespace", "a"), "it finalizes namespaces/a"),
        ("DELETE", "pods", None, "it deletes pods/old in a"),
    ],
)
@pytest.mark.parametrize("is_older", [True, False])
@on_virtual_time
async def test_a_write_that_is_for_good_is_refused_for_the_object_of_someone_else(
    method, path, body, reason, is_older
):
    async with open_world() as world:
        if is_older:
            await world.direct("POST", locate("pods", "a"), POD)
        await world.guard.begin({})
        await world.direct("POST", locate("pods", "a"), POD)
        await asyncio.sleep(1)  # for the scheduler
        before = await world.direct("GET", locate("pods", "a", "old"))
        with pytest.raises(ApiError, match="refuses"):
            await world.proxied(method, f"{NAMESPACES}/a/{path}", body)
        why = "was there before" if is_older or path == "finalize" else "someone else has created"
        assert world.recorder.refusals == [f"{reason}, which {why}"]
        assert await world.direct("GET", locate("pods", "a", "old")) == before


@on_virtual_time
async def test_the_test_may_bind_and_delete_what_the_cluster_has_created_for_it():
    async with open_world() as world:
        await world.guard.begin({})
        owner = await world.proxied("POST", locate("secrets", "a"), build("Secret", "owner"))
        child = await world.direct("POST", locate("secrets", "a"), build("Secret", "child", refer_to(owner)))
        await world.direct(
            "POST", locate("pods", "a"), POD | {"metadata": {"name": "old", **refer_to(child)}}
        )
        await world.proxied("POST", locate("pods", "a", "old/binding"), BINDING)
        await world.proxied("DELETE", locate("secrets", "a", "child"))
        assert await world.guard.end() == ([], [])
        assert not await world.list_names("pods", "a")


def test_each_writable_subresource_is_undone_refused_or_stores_nothing():
    allowed = {
        part.name
        for resource in BUILTIN
        for part in resource.subresources
        if set(part.verbs) - {"get"}
        and part.name not in hazards.STREAMS
        and not hazards.find_hazard_of_subresource(part.name, build_item(resource.plural, "old"))
    }
    assert allowed == {"scale", "status", "token"}


@on_virtual_time
async def test_a_session_keeps_its_objects_while_a_tests_go():
    async with open_world() as world:
        await world.guard.begin({})
        await world.proxied("POST", NAMESPACES, build("Namespace", "shared"))
        await world.guard.begin({})
        await world.proxied("POST", locate("secrets", "shared"), build("Secret", "own"))
        assert (await world.guard.end()).failures == []
        assert await world.list_names("secrets", "shared") == set()
        assert "deletionTimestamp" not in (await world.direct("GET", f"{NAMESPACES}/shared"))["metadata"]
        assert await world.guard.finish() == []
        assert not await world.direct("GET", f"{NAMESPACES}/shared")


@on_virtual_time
async def test_an_older_object_survives_the_owner_that_the_cluster_has_given_it():
    async with open_world() as world:
        await begin_with_settings(world)
        owner = await world.proxied("POST", locate("secrets", "a"), build("Secret", "owner"))
        await world.direct("PATCH", SETTINGS, {"metadata": refer_to(owner)})
        assert await world.guard.end() == ([], [])
        await asyncio.sleep(60)
        assert await world.list_names("configmaps", "a") == {"settings"}
        assert not await world.list_names("secrets", "a")


@on_virtual_time
async def test_a_successor_with_the_same_name_is_not_deleted():
    async with open_world() as world:
        await world.guard.begin({})
        await world.proxied("POST", locate("secrets", "a"), build("Secret", "x"))

        async def replace_first(_, deliver):
            world.disturb = deliver_all
            await world.direct("DELETE", locate("secrets", "a", "x"))
            await world.direct("POST", locate("secrets", "a"), build("Secret", "x"))
            return await deliver()

        world.disturb = only_writes(replace_first)
        assert (await world.guard.end()).failures == []
        assert await world.list_names("secrets", "a") == {"x"}


@on_virtual_time
async def test_only_older_objects_that_a_write_selects_in_its_namespace_are_in_its_way():
    labels = {"labels": {"app": "web"}}
    template = {"metadata": labels, "spec": POD["spec"]}
    adopter = build("ReplicationController", "web", spec={"selector": labels["labels"], "template": template})
    async with open_world() as world:
        await world.direct("POST", locate("pods", "b"), build("Pod", "old", labels, spec=POD["spec"]))
        await world.direct("POST", locate("configmaps", "b"), build("ConfigMap", "web", labels))
        await begin_with_settings(world)
        await world.proxied("POST", locate("configmaps", "a"), build("ConfigMap", "web", labels))
        await world.proxied("DELETE", f"{locate('configmaps', 'a')}?labelSelector=app%3Dweb")
        assert await world.list_names("configmaps", "a") == {"settings"}
        await world.proxied("POST", locate("replicationcontrollers", "a"), adopter)
        with pytest.raises(ApiError, match="could take over"):
            await world.proxied("POST", locate("replicationcontrollers", "b"), adopter)


@on_virtual_time
async def test_an_object_in_a_namespace_of_the_test_is_its_own_and_needs_no_undo():
    async with open_world() as world:
        await world.guard.begin({})
        await world.proxied("POST", NAMESPACES, build("Namespace", "new"))
        for namespace in ("new", "a"):
            await world.direct("POST", locate("configmaps", namespace), build("ConfigMap", "c"))
            await world.proxied("PATCH", locate("configmaps", namespace, "c"), {"data": {"a": "1"}})
        assert [each.original.namespace for each in world.recorder.journals[0].changes.values()] == ["a"]


@on_virtual_time
async def test_each_patch_of_the_cleanup_conflicts_with_a_write_that_it_has_not_seen():
    patches = []

    async def record_patches(request, deliver):
        if request.method == "PATCH":
            patches.append(json.loads(await request.body())["metadata"])
        return await deliver()

    async with open_world() as world:
        await begin_with_settings(world)
        await world.proxied("PATCH", SETTINGS, {"data": {"mode": "test"}})
        held = build("ConfigMap", "held", {"finalizers": ["example.com/hold"]})
        await world.proxied("POST", locate("configmaps", "a"), held)
        world.disturb = record_patches
        await world.guard.end()
    assert {key for each in patches for key in each} >= {"finalizers", "managedFields"}
    assert all("resourceVersion" in each for each in patches)


@on_virtual_time
async def test_a_new_journal_has_no_secret_data_and_takes_the_cleanup_for_no_operator():
    async with open_world() as world:
        secret = await world.direct("POST", locate("secrets", "a"), build("Secret", "db", data={"a": "YQ=="}))
        await world.guard.begin({})
        [journal] = world.recorder.journals
    assert "data" not in journal.before.items[secret["metadata"]["uid"]].tree
    journal.added_finalizers.add("drop")
    item = build_item("databases.example.com", "db", metadata={"managedFields": [{"manager": FIELD_MANAGER}]})
    seconds = removal.find_finalizer_timeout("drop", item, journal, is_watched=False, has_controllers=True)
    assert seconds == removal.ABANDONED_SECONDS
