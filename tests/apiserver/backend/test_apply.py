"""Server-side apply, and the managed fields that every write maintains."""

import json
from unittest.mock import Mock

import msgspec
import pytest
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Event
from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.body_limits import MAX_DEPTH, enforce_body_limits
from kube.apimachinery.managedfields.fieldsets import decode_fields_v1, format_path
from kube.apimachinery.meta.v1 import ManagedFieldsEntry, ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.backend.managed_fields import ManagedFieldsTracker
from kube.apiserver.storage.etcd3 import Etcd3Storage
from kube.client.interface import ApiRequest, Patch, RequestOptions
from kube.store.errors import RequestTooLargeError

APPLY = "application/apply-patch+yaml"


@pytest.fixture
def call(server):
    """Send a request for the config map (or deployment) ``a`` as a manager."""
    server.install("configmaps")
    server.install("deployments", "apps")

    async def do(verb, body, manager="me", *, plural="configmaps", warnings=None, **options):
        row = server.row(plural, "apps" if plural == "deployments" else "")
        if isinstance(body, dict):
            body = {"apiVersion": row.api_version, "kind": row.kind, **body}
            body = {**body, "metadata": {"name": "a", **body.get("metadata", {})}}
            data = json.dumps(body).encode()
            body = Patch(APPLY, data) if verb == "patch" else row.objects.decode(data)
        request = ApiRequest(
            verb=verb,
            resource=row,
            namespace="default",
            name="" if verb == "create" else "a",
            body=body,
            options=RequestOptions(field_manager=manager, **options),
        )
        warnings = [] if warnings is None else warnings
        return (await server.verbs.call(request, server.client.user, warnings)).object

    return do


def owners(obj):
    return {
        f"{entry.manager} {entry.operation}": " ".join(
            sorted(map(format_path, decode_fields_v1(bytes(entry.fields_v1))))
        )
        for entry in obj.metadata.managed_fields
    }


async def test_creation_by_apply(call):
    made = await call("patch", {"data": {"k": "v"}})
    assert made.data == {"k": "v"}
    assert made.metadata.uid
    assert owners(made) == {"me Apply": ".data.k"}


async def test_the_deepest_body_can_be_applied(server):
    server.install("controllerrevisions", "apps")
    row = server.row("controllerrevisions", "apps")
    inside = MAX_DEPTH - 2  # the braces of the object and of its data
    text = (
        '{"apiVersion":"apps/v1","kind":"ControllerRevision","metadata":{"name":"a"},"revision":1,'
        f'"data":{{"a":{"[" * inside}{"]" * inside}}}}}'
    )
    enforce_body_limits(text.encode())
    for _ in range(2):
        request = ApiRequest(
            verb="patch",
            resource=row,
            namespace="default",
            name="a",
            body=Patch(APPLY, text.encode()),
            options=RequestOptions(field_manager="me"),
        )
        result = await server.verbs.call(request, server.client.user, [])
    assert result.object.revision == 1


async def test_every_write_maintains_the_managers(call):
    await call("create", {"data": {"k": "v", "l": "v"}}, "a")
    await call("update", {"data": {"k": "n", "l": "v"}}, "b")
    merge = Patch("application/merge-patch+json", b'{"data":{"m":"v"}}')
    assert owners(await call("patch", merge, "c")) == {
        "a Update": ".data .data.l",
        "b Update": ".data.k",
        "c Update": ".data.m",
    }


async def test_conflicts_name_the_manager(call):
    await call("create", {"data": {"k": "v"}}, "a")
    with pytest.raises(ApiError) as caught:
        await call("patch", {"data": {"k": "n"}})
    assert caught.value.code == 409
    assert caught.value.message == 'Apply failed with 1 conflict: conflict with "a" using v1: .data.k'
    assert (await call("patch", {"data": {"k": "n"}}, force=True)).data == {"k": "n"}


async def test_applying_again_writes_nothing(call):
    body = {
        "spec": {
            "selector": {"matchLabels": {"a": "b"}},
            "template": {
                "metadata": {"labels": {"a": "b"}},
                "spec": {"containers": [{"name": "c", "image": "i", "ports": [{"containerPort": 80}]}]},
            },
        }
    }
    made = await call("patch", body, plural="deployments")
    assert await call("patch", body, plural="deployments") == made


async def test_applying_again_restores_what_others_have_changed(call):
    wanted = {"data": {"k": "v"}}
    await call("patch", wanted)
    again = await call("patch", wanted)
    assert await call("patch", wanted) == again
    assert set(owners(await call("patch", wanted, "other"))) == {"me Apply", "other Apply"}
    await call("patch", {"data": {"k": "n"}}, "third", force=True)
    with pytest.raises(ApiError, match='conflict with "third"'):
        await call("patch", wanted)
    assert (await call("patch", wanted, force=True)).data == {"k": "v"}


async def test_an_update_with_new_times_only_writes_nothing(call):
    """The manager of the same value stays the same, and so does the time of its entry."""
    made = await call("create", {"data": {"k": "v"}}, "a")
    assert await call("update", {"data": {"k": "v"}}, "a") == made


async def test_a_yaml_body(call):
    data = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  k: v\n  k: w\n"
    warnings: list[str] = []
    assert (await call("patch", Patch(APPLY, data), warnings=warnings)).data == {"k": "w"}
    assert len(warnings) == 1
    with pytest.raises(ApiError, match=r"(?s)error strict decoding patch: .*already set in map"):
        await call("patch", Patch(APPLY, data), field_validation="Strict")


async def test_objects_that_do_not_fit_with_their_managers_are_stored_without(call, monkeypatch):
    put = Etcd3Storage.compare_and_swap

    async def small(self, key, obj, *more):
        if obj.metadata.managed_fields:
            raise RequestTooLargeError(size=2, limit=1)
        return await put(self, key, obj, *more)

    monkeypatch.setattr(Etcd3Storage, "compare_and_swap", small)
    assert owners(await call("create", {"data": {"k": "v"}}, "a")) == {}
    merge = Patch("application/merge-patch+json", b'{"metadata":{"managedFields":null},"data":{"k":"n"}}')
    assert (await call("patch", merge)).data == {"k": "n"}
    with pytest.raises(ApiError, match="request is too large"):
        await call("patch", {"data": {"l": "v"}})


class Spoiler:
    """A plugin that gives objects an entry which can't be read."""

    name = "spoiler"
    operations = frozenset({"CREATE"})
    resources = None

    async def admit(self, ctx):
        entry = ManagedFieldsEntry(manager="x", operation="Patch")
        return replace(ctx.object, metadata=replace(ctx.object.metadata, managed_fields=(entry,)))


class TestOutdatedWebhooks:
    @pytest.fixture
    def admission(self):
        return AdmissionChain([Spoiler()])

    async def test_invalid_managed_fields_entries_are_replaced_with_a_warning(self, call):
        warnings: list[str] = []
        made = await call("create", {"data": {"k": "v"}}, "a", warnings=warnings)
        assert owners(made) == {"a Update": ".data .data.k"}
        assert warnings[0].endswith("please fix your requests: operation must be `Apply` or `Update`")


async def test_an_empty_list_removes_all_managers(call):
    await call("create", {"data": {"k": "v"}}, "a")
    merge = Patch("application/merge-patch+json", b'{"metadata":{"managedFields":[]}}')
    assert owners(await call("patch", merge)) == {}


@pytest.mark.parametrize(
    ("body", "options", "code", "message"),
    [
        ({}, {"manager": ""}, 422, "fieldManager: Required value: is required for apply patch"),
        ({"kind": "Secret"}, {}, 400, "invalid object type: /v1, Kind=Secret"),
        ({"kind": ["Secret"]}, {}, 400, "invalid object type: /v1, Kind="),
        ({"metadata": {"managedFields": []}}, {}, 400, "metadata.managedFields must be nil"),
        (
            Patch(APPLY, b"{apiVersion: v1, kind: ConfigMap, metadata: 1.5}"),
            {},
            500,
            "failed to create typed patch object (/; /v1, Kind=ConfigMap): .metadata: expected map, got &{1.5}",
        ),
        (
            {"nope": 1},
            {},
            500,
            "failed to create typed patch object (/a; /v1, Kind=ConfigMap): .nope: field not",
        ),
        (
            {"metadata": {"name": "b"}},
            {},
            400,
            "the name of the object (b) does not match the name on the URL (a)",
        ),
        ({"metadata": {"uid": "u"}}, {}, 409, "uid mismatch: the provided object specified uid u"),
        (Patch(APPLY, b"{"), {}, 400, "error decoding patch: "),
        (Patch(APPLY, b"- a"), {}, 400, "error decoding patch: "),
        (
            Patch("application/merge-patch+json", b"{}"),
            {"force": True},
            422,
            "may not be specified for non-apply",
        ),
    ],
)
async def test_bad_requests(call, body, options, code, message):
    with pytest.raises(ApiError) as caught:
        await call("patch", body, **options)
    assert caught.value.code == code
    assert message in caught.value.message


async def test_an_int_or_string_beyond_int32(call):
    rolling = {"spec": {"strategy": {"rollingUpdate": {"maxSurge": 2**31}}}}
    with pytest.raises(
        ApiError, match=r"cannot unmarshal number 2147483648 into Go value of type int32$"
    ) as caught:
        await call("patch", rolling, plural="deployments")
    assert caught.value.code == 500


def test_events_lose_the_entries_of_their_other_group():
    table = build_builtin_resource_table()
    row = table.get("", "v1", "events")
    fields = ManagedFieldsTracker(table, row, row, "", Mock())
    entries = tuple(
        ManagedFieldsEntry(
            manager=version,
            operation="Update",
            api_version=version,
            fields_type="FieldsV1",
            fields_v1=msgspec.Raw(b'{"f:reason":{}}'),
        )
        for version in ("events.k8s.io/v1", "v1")
    )
    old = Event(metadata=ObjectMeta(name="a", managed_fields=entries), reason="Why", message="one")
    new = fields.record_write(old, replace(old, message="two"), "me", 0.0)
    assert owners(new) == {"me Update": ".message", "v1 Update": ".reason"}
