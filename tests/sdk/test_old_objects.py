"""Objects that don't fit their class can be converted, changed and deleted, and gain no made-up values."""

import asyncio
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from typing import Annotated

import pytest
from msgspec import UNSET, Meta, inspect
from msgspec.structs import replace

from kube import ClassMismatchError, Controller, CustomResource, ForbiddenError, InvalidError, Model
from kube.api.types.core_v1 import PodTemplateSpec, Taint, Toleration
from kube.apimachinery.meta.v1 import Condition, ObjectMeta
from kube.sdk.crd.schema import build_schema
from kube.sdk.webhooks.conversion import convert
from kube.sdk.webhooks.webhook import Conversion
from tests.logs import list_problems
from tests.sdk.contract.world import manifest
from tests.sdk.sites import OPEN_CRD, Route, Site, SiteStatus, stored
from tests.sdk.test_deployed_controller import do_nothing, on_virtual_time
from tests.sdk.test_webhooks import serving

Tier = Enum("Tier", {"FREE": "free", "GOLD": "gold"})


@dataclass
class Limit:
    rate: Annotated[int, Meta(le=1)]


class Spec(Model):
    size: Annotated[int, Meta(le=10)]
    note: str | None
    tier: Tier
    times: Annotated[list[datetime], Meta(max_length=1)]
    routes: tuple[Route, ...]
    limits: dict[str, Limit]
    template: PodTemplateSpec


class Gateway(CustomResource, group="example.com"):
    spec: Spec


class GatewayV2(Gateway, version="v2", kind="Gateway"):
    pass


WHOLE = {"size": 0, "note": None, "tier": "free", "times": [], "routes": [], "limits": {}, "template": {}}


async def to_v2(spec, change=lambda it: it):
    functions = {(Gateway, GatewayV2): lambda it: GatewayV2(metadata=it.metadata, spec=change(it.spec))}
    tree = manifest("example.com/v1", "Gateway", "a", spec=spec)
    return (await convert(Conversion((Gateway, GatewayV2), functions), tree, "example.com/v2"))["spec"]


@pytest.mark.parametrize(
    "spec",
    [
        {},
        {"size": 0, "note": None},
        {"routes": [{"port": 1}], "limits": {"a": {}}},
        {"size": 50, "tier": "retired", "limits": {"a": {"rate": 2}}},
        {"times": ["2030-01-01T00:00:00Z"] * 2},
        {"size": "large", "routes": {}},
    ],
)
async def test_a_conversion_that_copies_returns_exactly_what_it_got(spec):
    assert await to_v2(spec) == spec


async def test_a_value_that_was_computed_from_a_missing_field_is_left_out():
    assert await to_v2({"note": "a"}, lambda it: replace(it, note=f"{it.size}Gi {it.tier.value}")) == {}


async def test_a_function_may_reject_all_placeholders_but_the_zero_values():
    assert await to_v2({"tier": "gold"}, lambda it: replace(it, size={0: 0}[it.size])) == {"tier": "gold"}


async def test_a_result_may_exceed_a_bound_but_not_have_a_wrong_type():
    assert (await to_v2(WHOLE, lambda it: replace(it, size=11)))["size"] == 11
    with pytest.raises(InvalidError, match=r"spec\.size"):
        await to_v2(WHOLE, lambda it: replace(it, size="1"))


@on_virtual_time
async def test_a_template_may_have_the_null_time_that_kubectl_prints(cluster, client, caplog):
    spec = WHOLE | {"template": {"metadata": {"creationTimestamp": None, "name": "a"}}}
    await client.apply([Gateway, manifest("example.com/v1", "Gateway", "a", spec=spec)])
    assert (await client.get(Gateway, "a")).spec.template.metadata.name == "a"


@on_virtual_time
async def test_an_update_may_keep_an_unfit_value_and_still_passes_through_the_functions(
    cluster, client, caplog
):
    def validate(obj, old):
        if obj.spec.host != old.spec.host:
            raise ValueError("the host is immutable")

    await client.apply([OPEN_CRD, stored(replicas=50)])
    async with serving(
        client, Site, validate=validate, default=lambda it: replace(it, spec=replace(it.spec, min_replicas=1))
    ):
        assert (await client.patch("site/shop", {"metadata": {"labels": {"a": "b"}}})).spec == {
            "replicas": 50,
            "minReplicas": 1,
        }
        with pytest.raises(InvalidError):
            await client.patch("site/shop", {"spec": {"replicas": 51}})
        with pytest.raises(ForbiddenError, match="immutable"):
            await client.patch("site/shop", {"spec": {"host": "a"}})


@on_virtual_time
async def test_the_finalizer_of_an_unfit_object_runs_and_can_write_its_status(cluster, client, caplog):
    async def clean_up(obj, own):
        with pytest.raises(ClassMismatchError):
            await own.get(Site, "other")
        obj = await own.update_status(await own.set_condition(obj, "Ready", False))
        seen.append((obj.spec.replicas, obj.spec.image))

    seen = []
    await client.apply([OPEN_CRD, stored(replicas=50), stored("other")])
    await client.patch("site/shop", {"metadata": {"finalizers": ["example.com/a"]}})
    async with Controller(Site, do_nothing, finalizers={"example.com/a": clean_up}).running(client):
        await client.delete("site/shop")
        await client.wait_for_deletion("site/shop")
    assert seen == [(50, UNSET)]


@on_virtual_time
async def test_an_unfit_object_is_skipped_until_it_is_deleted(cluster, client, caplog):
    async def record(obj, _):
        seen.append(obj.metadata.deletion_timestamp is not None)

    seen = []
    await client.apply([OPEN_CRD, stored(replicas=50)])
    await client.patch("site/shop", {"metadata": {"finalizers": ["example.com/a", "example.com/other"]}})
    async with Controller(Site, record, finalizers={"example.com/a": record}).running(client):
        await asyncio.sleep(1)
        assert "skipping an object" in caplog.text
        caplog.clear()
        await client.delete("site/shop")
        await asyncio.sleep(1)
    assert (seen, list_problems(caplog.records)) == ([True], [])
    async with Controller(Site, record).running(client):
        await asyncio.sleep(1)
    assert "skipping an object" in caplog.text


@on_virtual_time
async def test_an_unfit_object_may_disappear_between_two_reads(cluster, client, caplog):
    await client.apply([OPEN_CRD, stored(replicas=50)])
    cluster.faults.delay(2, verb="get", resource="sites")
    async with Controller(Site, do_nothing, finalizers={"example.com/a": do_nothing}).running(client):
        await asyncio.sleep(3)
        await client.delete("site/shop")
        await asyncio.sleep(5)
    assert ["skipping an object" in each for each in list_problems(caplog.records)] == [True]


async def test_a_wrong_type_that_was_stored_already_does_not_fail_a_conversion():
    assert (await to_v2(WHOLE | {"size": "large"}))["size"] == "large"


class SiteV2(Site, version="v2", kind="Site"):
    pass


def copy_to_v2(obj, **changes):
    return SiteV2(**{"metadata": obj.metadata, "spec": obj.spec, "status": obj.status} | changes)


async def convert_site(tree, function=copy_to_v2, version="v2"):
    return await convert(
        Conversion((Site, SiteV2), {(Site, SiteV2): function}), tree, f"example.com/{version}"
    )


async def test_a_conversion_adds_neither_defaults_nor_a_default_status():
    assert (await convert_site(stored(image="a")))["spec"] == {"image": "a"}
    whole = stored(image="a", replicas=1, minReplicas=0)
    assert "status" not in await convert_site(whole)
    assert "status" in await convert_site(whole | {"status": {"replicas": 0}})
    assert "status" in await convert_site(whole, lambda it: copy_to_v2(it, status=SiteStatus(replicas=1)))


@pytest.mark.parametrize(
    ("function", "version", "message"),
    [
        (copy_to_v2, "v3", "has no functions for example.com/v3"),
        (lambda it: it, "v2", "has to return a SiteV2"),
        (lambda it: copy_to_v2(it, metadata=ObjectMeta()), "v2", "has to keep the metadata"),
    ],
)
async def test_a_mistake_in_a_conversion_is_named(function, version, message):
    with pytest.raises((TypeError, ValueError), match=message):
        await convert_site(stored(image="a"), function, version)


@pytest.mark.parametrize(("cls", "nullable"), [(Taint, ["timeAdded"]), (Condition, []), (Toleration, [])])
def test_only_the_optional_times_of_a_built_in_type_may_be_null(cls, nullable):
    schema = build_schema(inspect.type_info(cls), "spec")
    assert [name for name, each in schema["properties"].items() if each.get("nullable")] == nullable
    assert schema.get("required") != []
