"""Deletion by the generic registry store: at once, with a grace period, and of collections."""

from contextlib import nullcontext

import pytest
from msgspec.structs import replace

from kube.api.defaults import apply_defaults
from kube.api.types.core_v1 import Container, Pod, PodSpec, Service, ServicePort, ServiceSpec
from kube.api.types.storage_v1 import CSINode
from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta, Preconditions
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.rest import ObjectResult, StatusResult
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.apiserver.storage.interface import ListOptions, Selection


def _meta(name, namespace=""):
    return ObjectMeta(name=name, namespace=namespace)


def with_meta(obj, **changes):
    return replace(obj, metadata=replace(obj.metadata, **changes))


def to(obj):
    """The change of a PUT."""

    async def transform(_):
        return obj

    return transform


def change(function):
    """The change of a patch."""

    async def transform(old):
        return function(old)

    return transform


class Graceful(RegistryStrategy):
    """Deletes like pods: after 30 seconds, or as the options say."""

    def check_graceful_delete(self, ctx, obj, options):
        return 30 if options.grace_period_seconds is None else options.grace_period_seconds


class TestDelete:
    async def test_an_object_without_finalizers_is_deleted_at_once(self, configmaps, ctx, config_map):
        made = (await configmaps.create(ctx, config_map())).object
        result, gone = await configmaps.delete(ctx, "a", DeleteOptions())
        assert gone
        assert isinstance(result, StatusResult)
        details = result.status.details
        assert (result.status.status, details.name, details.kind, details.uid) == (
            "Success",
            "a",
            "configmaps",
            made.metadata.uid,
        )
        with pytest.raises(ApiError, match="not found"):
            await configmaps.delete(ctx, "a", DeleteOptions())

    async def test_some_kinds_return_the_deleted_object(self, server, context):
        accounts = server.install("serviceaccounts")
        ctx = context("serviceaccounts")
        await accounts.create(ctx, accounts.resource.type(metadata=_meta("a")))
        result, gone = await accounts.delete(ctx, "a", DeleteOptions())
        assert isinstance(result, ObjectResult)
        assert (gone, result.object.metadata.name) == (True, "a")

    async def test_a_write_that_comes_before_the_end_of_an_object_is_not_lost(
        self, configmaps, ctx, config_map
    ):
        """The last finalizer is removed from a version that is no longer the newest."""
        await configmaps.create(ctx, config_map(finalizers=("x/y",)))
        leaving = (await configmaps.delete(ctx, "a", DeleteOptions()))[0].object

        async def meanwhile(_new, _old):
            await configmaps.update(ctx, "a", change(lambda old: replace(old, data={"v": "2"})))

        with pytest.raises(ApiError, match="the object has been modified"):
            await configmaps.update(ctx, "a", to(with_meta(leaving, finalizers=())), meanwhile)
        assert (await configmaps.get(ctx, "a")).object.data == {"v": "2"}

    async def test_a_patch_that_ends_an_object_is_repeated_after_another_write(
        self, configmaps, ctx, config_map
    ):
        await configmaps.create(ctx, config_map(finalizers=("x/y",)))
        await configmaps.delete(ctx, "a", DeleteOptions())
        seen = []

        async def meanwhile(new, _old):
            seen.append(new.data)
            if len(seen) == 1:
                await configmaps.update(ctx, "a", change(lambda old: replace(old, data={"v": "2"})))

        await configmaps.update(ctx, "a", change(lambda old: with_meta(old, finalizers=())), meanwhile)
        assert seen[0] == {}
        assert seen[-1] == {"v": "2"}
        with pytest.raises(ApiError, match="not found"):
            await configmaps.get(ctx, "a")

    async def test_finalizers_block_the_deletion(self, configmaps, ctx, config_map):
        await configmaps.create(ctx, config_map(finalizers=("x/y",)))
        result, gone = await configmaps.delete(ctx, "a", DeleteOptions())
        meta = result.object.metadata
        assert not gone
        assert (meta.deletion_timestamp, meta.deletion_grace_period_seconds) == (
            time_from_unix_seconds(ctx.now),
            0,
        )
        again, gone = await configmaps.delete(ctx, "a", DeleteOptions())
        assert not gone
        assert again.object == result.object

    async def test_removing_the_last_finalizer_completes_the_deletion(
        self, configmaps, ctx, config_map, sink, server
    ):
        await configmaps.create(ctx, config_map(finalizers=("x/y", "x/z")))
        await configmaps.delete(ctx, "a", DeleteOptions())
        first = change(lambda old: with_meta(old, finalizers=("x/z",)))
        assert (await configmaps.update(ctx, "a", first)).object.metadata.finalizers == ("x/z",)
        last = change(lambda old: with_meta(old, finalizers=()))
        result = await configmaps.update(ctx, "a", last)
        assert result.object.metadata.finalizers == ()
        with pytest.raises(ApiError, match="not found"):
            await configmaps.get(ctx, "a")

    @pytest.mark.parametrize(
        ("options", "finalizers"),
        [
            (DeleteOptions(propagation_policy="Foreground"), ("foregroundDeletion",)),
            (DeleteOptions(propagation_policy="Orphan"), ("orphan",)),
            (DeleteOptions(orphan_dependents=True), ("orphan",)),
        ],
        ids=["foreground", "orphan", "orphanDependents"],
    )
    async def test_propagation_waits_for_the_garbage_collector(
        self, configmaps, ctx, config_map, options, finalizers
    ):
        await configmaps.create(ctx, config_map())
        result, gone = await configmaps.delete(ctx, "a", options)
        assert not gone
        assert result.object.metadata.finalizers == finalizers

    @pytest.mark.parametrize(
        "options",
        [DeleteOptions(propagation_policy="Background"), DeleteOptions(orphan_dependents=False)],
        ids=["background", "orphanDependents"],
    )
    async def test_background_propagation_deletes_at_once(self, configmaps, ctx, config_map, options):
        await configmaps.create(ctx, config_map())
        assert (await configmaps.delete(ctx, "a", options))[1]

    async def test_background_propagation_removes_the_orphan_finalizer(self, configmaps, ctx, config_map):
        await configmaps.create(ctx, config_map(finalizers=("orphan",)))
        options = DeleteOptions(propagation_policy="Background")
        assert (await configmaps.delete(ctx, "a", options))[1]

    @pytest.mark.parametrize(
        ("wanted", "message"),
        [
            (
                Preconditions(uid="other"),
                (
                    'Operation cannot be fulfilled on ConfigMap "a": the UID in the precondition (other) does not match '
                    "the UID in record ({uid}). The object might have been deleted and then recreated"
                ),
            ),
            (
                Preconditions(resource_version="1"),
                (
                    'Operation cannot be fulfilled on ConfigMap "a": the ResourceVersion in the precondition (1) does not '
                    "match the ResourceVersion in record ({version}). The object might have been modified"
                ),
            ),
        ],
        ids=["uid", "resourceVersion"],
    )
    async def test_delete_checks_its_preconditions(self, configmaps, ctx, config_map, wanted, message):
        meta = (await configmaps.create(ctx, config_map())).object.metadata
        with pytest.raises(ApiError) as caught:
            await configmaps.delete(ctx, "a", DeleteOptions(preconditions=wanted))
        assert caught.value.code == 409
        assert caught.value.message == message.format(uid=meta.uid, version=meta.resource_version)

    async def test_an_object_stays_if_admission_denies_its_deletion(self, configmaps, ctx, config_map):
        async def refuse(new, old):
            raise errors.forbidden("configmaps", old.metadata.name, "no")

        await configmaps.create(ctx, config_map())
        with pytest.raises(ApiError, match='configmaps "a" is forbidden: no'):
            await configmaps.delete(ctx, "a", DeleteOptions(), refuse)
        assert await configmaps.get(ctx, "a")

    async def test_mutually_exclusive_delete_options_are_rejected(self, configmaps, ctx, config_map):
        await configmaps.create(ctx, config_map())
        options = DeleteOptions(orphan_dependents=True, propagation_policy="Orphan")
        with pytest.raises(ApiError) as caught:
            await configmaps.delete(ctx, "a", options)
        assert caught.value.code == 422
        assert caught.value.message == (
            'DeleteOptions.meta.k8s.io "" is invalid: propagationPolicy: Invalid value: "Orphan": '
            "orphanDependents and deletionPropagation cannot be both set"
        )


class TestGracefulDelete:
    @pytest.fixture
    def resource(self, server):
        return server.install("pods", make=Graceful)

    @pytest.fixture
    def ctx(self, context):
        return context("pods")

    @pytest.fixture
    async def pod(self, resource, ctx):
        spec = PodSpec(containers=(Container(name="c", image="i"),))
        obj = apply_defaults(Pod(metadata=_meta("p"), spec=spec))
        return (await resource.create(ctx, obj)).object

    async def test_the_first_delete_starts_the_grace_period(self, resource, ctx, pod):
        result, gone = await resource.delete(ctx, "p", DeleteOptions())
        meta = result.object.metadata
        assert not gone
        assert meta.deletion_timestamp == time_from_unix_seconds(ctx.now + 30)
        assert meta.deletion_grace_period_seconds == 30
        assert meta.generation == pod.metadata.generation + 1

    async def test_a_second_delete_can_only_shorten_the_grace_period(self, resource, ctx, pod):
        await resource.delete(ctx, "p", DeleteOptions())
        longer, _ = await resource.delete(ctx, "p", DeleteOptions(grace_period_seconds=60))
        assert longer.object.metadata.deletion_grace_period_seconds == 30
        shorter, gone = await resource.delete(ctx, "p", DeleteOptions(grace_period_seconds=10))
        meta = shorter.object.metadata
        assert not gone
        assert (meta.deletion_timestamp, meta.deletion_grace_period_seconds) == (
            time_from_unix_seconds(ctx.now + 10),
            10,
        )

    @pytest.mark.parametrize("before", [(), (DeleteOptions(),)], ids=["at first", "after a graceful one"])
    async def test_a_zero_grace_period_deletes_at_once(self, resource, ctx, pod, before):
        for options in before:
            await resource.delete(ctx, "p", options)
        _, gone = await resource.delete(ctx, "p", DeleteOptions(grace_period_seconds=0))
        assert gone
        with pytest.raises(ApiError, match='pods "p" not found'):
            await resource.get(ctx, "p")

    async def test_a_negative_grace_is_one_second(self, resource, ctx, pod):
        result, _ = await resource.delete(ctx, "p", DeleteOptions(grace_period_seconds=-5))
        assert result.object.metadata.deletion_grace_period_seconds == 1

    async def test_finalizers_outlast_the_grace(self, resource, ctx, pod):
        held = with_meta(pod, finalizers=("x/y",))
        await resource.update(ctx, "p", to(held))
        _, gone = await resource.delete(ctx, "p", DeleteOptions(grace_period_seconds=0))
        assert not gone
        await resource.update(ctx, "p", change(lambda old: with_meta(old, finalizers=())))
        with pytest.raises(ApiError, match="not found"):
            await resource.get(ctx, "p")

    async def test_an_update_does_not_cancel_a_deletion(self, resource, ctx, pod):
        result, _ = await resource.delete(ctx, "p", DeleteOptions())
        wanted = with_meta(result.object, deletion_timestamp=None, deletion_grace_period_seconds=None)
        meta = (await resource.update(ctx, "p", to(wanted))).object.metadata
        assert (meta.deletion_timestamp, meta.deletion_grace_period_seconds) == (
            time_from_unix_seconds(ctx.now + 30),
            30,
        )


class TestDeleteCollection:
    async def test_delete_collection_deletes_the_listed_objects(self, configmaps, ctx, config_map, context):
        for name in ("a", "b", "c"):
            await configmaps.create(ctx, config_map(name))
        await configmaps.create(context(namespace="other"), config_map("a"))
        selection = Selection(namespace="default", matches=lambda obj: obj.metadata.name != "b")
        result = await configmaps.delete_collection(ctx, DeleteOptions(), ListOptions(selection=selection))
        assert [entry.object.metadata.name for entry in result.entries] == ["a", "c"]
        left = await configmaps.list(ctx, ListOptions())
        assert [(e.object.metadata.namespace, e.object.metadata.name) for e in left.entries] == [
            ("default", "b"),
            ("other", "a"),
        ]

    async def test_delete_collection_covers_several_pages(self, configmaps, ctx, config_map, monkeypatch):
        monkeypatch.setattr("kube.apiserver.storage.etcd3.PAGE", 2)
        for name in "abcde":
            version = (await configmaps.create(ctx, config_map(name))).object.metadata.resource_version
        result = await configmaps.delete_collection(
            ctx, DeleteOptions(), ListOptions(resource_version=version)
        )
        assert len(result.entries) == 5
        assert not (await configmaps.list(ctx, ListOptions())).entries

    async def test_delete_collection_respects_its_limit(self, configmaps, ctx, config_map):
        for name in "abc":
            await configmaps.create(ctx, config_map(name))
        result = await configmaps.delete_collection(ctx, DeleteOptions(), ListOptions(limit=2))
        assert [entry.object.metadata.name for entry in result.entries] == ["a", "b"]
        assert len((await configmaps.list(ctx, ListOptions())).entries) == 1


def test_a_deleted_object_has_the_same_nulls_as_a_stored_one():
    assert b'"drivers":null' in ObjectResult(CSINode(metadata=ObjectMeta(name="n"))).encoded


async def test_a_dry_deletion_does_not_free_the_ip_of_a_service(api):
    spec = ServiceSpec(ports=(ServicePort(port=80),))
    made = await api.create(Service(metadata=_meta("a"), spec=spec))
    await api.delete(Service, "a", dry_run=("All",))
    with pytest.raises(ApiError, match="already allocated"):
        await api.create(Service(metadata=_meta("b"), spec=made.spec))


async def test_the_policy_in_the_finalizers_counts_also_after_other_finalizers(configmaps, ctx, config_map):
    await configmaps.create(ctx, config_map(finalizers=("x/y", "orphan")))
    result, _ = await configmaps.delete(ctx, "a", DeleteOptions())
    assert result.object.metadata.finalizers == ("x/y", "orphan")


async def test_a_kind_without_garbage_collection_does_not_wait_for_the_collector(server, ctx, config_map):
    uncollected = server.install("configmaps", garbage_collection="Unsupported")
    await uncollected.create(ctx, config_map())
    _, gone = await uncollected.delete(ctx, "a", DeleteOptions(propagation_policy="Foreground"))
    assert gone


@pytest.mark.parametrize("is_corrupted", [False, True])
async def test_the_object_may_change_between_its_mark_and_its_removal(
    server, store, ctx, config_map, is_corrupted
):
    graceful = server.install("configmaps", make=Graceful)
    uid = (await graceful.create(ctx, config_map())).object.metadata.uid
    options = DeleteOptions(grace_period_seconds=0, preconditions=Preconditions(uid=uid))
    deleter = await graceful.create_deleter(replace(ctx, name="a"), options)
    await deleter.plan_next_deletion_action()
    await deleter.attempt_delete()
    key = b"/registry/configmaps/default/a"
    await store.put(key, b"garbage" if is_corrupted else encode((await graceful.get(ctx, "a")).object))
    with pytest.raises(ApiError) if is_corrupted else nullcontext():
        assert await deleter.plan_next_deletion_action()
