"""Webhooks as functions, in process and over TLS."""

import asyncio
import json
import ssl
from contextlib import aclosing

import aiohttp
import pytest
from msgspec.structs import replace

from kube import (
    ApiError,
    Cluster,
    ConfigurationError,
    Controller,
    CustomResource,
    ForbiddenError,
    InvalidError,
    Operator,
    Webhook,
)
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.sdk.webhooks import tls_server
from kube.sdk.webhooks.configuration import WebhookRoute
from kube.sdk.webhooks.reviews import Reviewer
from kube.sdk.webhooks.webhook import list_functions
from kube.testing import serving_certificate
from tests.logs import list_problems
from tests.sdk.sites import OPEN_CRD, Site, SiteSpec, site, stored
from tests.sdk.test_controller import on_virtual_time
from tests.sdk.test_deployed_controller import BARE, do_nothing
from tests.store.servers import free_port


def config_map(name="a", **labels):
    return ConfigMap(metadata=ObjectMeta(name=name, labels=labels))


def refuse(_):
    raise ValueError("not today")


def serving(client, kind=ConfigMap, **options):
    return Operator(webhooks=[Webhook(kind, **options)]).running(client)


def write_certificate(folder):
    certificate = serving_certificate()
    for name, text in (
        ("tls.crt", certificate.certificate),
        ("tls.key", certificate.key),
        ("ca.crt", certificate.authority),
    ):
        (folder / name).write_text(text)
    return certificate.authority


@on_virtual_time
async def test_a_rule_holds_for_the_selected_objects_while_a_replica_runs(cluster, client, caplog):
    async with serving(client, validate=refuse, label_selector="strict"):
        async with serving(client, validate=refuse, label_selector="strict"):
            await client.create(config_map("other"))
        with pytest.raises(ForbiddenError, match="denied the request: not today"):
            await client.create(config_map(strict="yes"))
        with pytest.raises(ValueError, match="give each Operator a name"):
            await serving(client, validate=lambda _: None).__aenter__()
    await client.create(config_map(strict="yes"))
    assert caplog.text == ""


@on_virtual_time
async def test_a_function_gets_the_parameters_that_it_declares(cluster, client, caplog):
    seen = []

    async def validate(obj, request, old, client):
        await client.get("namespace", obj.metadata.namespace)
        seen.append((request.operation, old and old.data, obj.data))

    def default(obj):
        return replace(obj, data={"count": str(len(seen))})

    operations = ["CREATE", "UPDATE", "DELETE"]
    async with serving(client, default=default, validate=validate, operations=operations, label_selector="a"):
        await client.delete(await client.update(await client.create(config_map(a="b"))))
    first, second = {"count": "0"}, {"count": "1"}
    assert seen == [("CREATE", None, first), ("UPDATE", first, second), ("DELETE", second, second)]


@on_virtual_time
async def test_a_default_keeps_what_the_class_lacks_and_an_unfit_object_can_be_corrected(
    cluster, client, caplog
):
    def default(obj, old):
        return replace(obj, spec=replace(obj.spec, host=None, replicas=3))

    await client.apply([OPEN_CRD, stored(image=7, host="h", hidden=1)])
    async with serving(client, Site, default=default):
        with pytest.raises(InvalidError, match=r"spec\.image"):
            await client.patch("site/shop", {"spec": {"image": 8}})
        found = await client.patch("site/shop", {"spec": {"image": "a"}})
    assert found.spec == {"image": "a", "hidden": 1, "replicas": 3}


@on_virtual_time
async def test_a_wrong_result_or_a_hang_fails_only_that_request(cluster, client, caplog):
    hang = {"validate": lambda _: asyncio.Event().wait()}
    for options, message in (
        ({"validate": lambda _: False}, "has to return None or raise"),
        ({"default": lambda _: None}, "has to return the ConfigMap"),
        (hang, "failed calling webhook"),
    ):
        async with serving(client, **options):
            with pytest.raises(ApiError, match=message):
                await client.create(config_map())
    async with serving(client, **hang, failure_policy="Ignore"):
        await client.create(config_map())


class SiteV2(CustomResource, group="example.com", version="v2", kind="Site", short_names=["st"]):
    picture: str


def to_v2(obj: Site) -> SiteV2:
    return SiteV2(metadata=obj.metadata, picture=obj.spec.image)


def from_v2(obj: SiteV2) -> Site:
    return Site(metadata=obj.metadata, spec=SiteSpec(image=obj.picture))


@on_virtual_time
async def test_a_conversion_works_from_the_start_and_fails_loudly_after_the_stop(cluster, client, caplog):
    await client.apply([Site, SiteV2, site()])
    async with serving(client, Site, convert=[to_v2, from_v2]):
        assert (await client.get(SiteV2, "shop")).picture == "nginx"
        assert (await client.list(SiteV2))[0].picture == "nginx"
    with pytest.raises(ApiError, match="the Operator sites is not running"):
        await client.create(to_v2(site("other")))


async def test_a_rule_from_a_snapshot_fails_closed_until_its_operator_runs():
    async with Cluster(**BARE) as cluster, serving(cluster.client, validate=refuse, label_selector="a"):
        snapshot = await cluster.snapshot()
    async with Cluster(**BARE, snapshot=snapshot) as cluster:
        with pytest.raises(ApiError, match="is not running"):
            await cluster.client.create(config_map(a="b"))
        async with serving(cluster.client, validate=refuse):
            with pytest.raises(ForbiddenError):
                await cluster.client.create(config_map())


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({}, "needs a function"),
        ({"validate": lambda obj, previous: None}, "parameters named old"),
        ({"convert": [to_v2]}, "lacks a function from SiteV2 to Site"),
        ({"convert": [refuse]}, "has to name two classes"),
        ({"validate": refuse, "operations": "CREATE"}, "operations is a list"),
        ({"validate": refuse, "timeout": 31}, "at most 30s"),
        ({"validate": refuse, "failure_policy": "fail"}, "failure_policy is"),
        ({"validate": refuse, "label_selector": "size>3"}, "can't compare numbers"),
        ({"default": refuse, "operations": ["DELETE"]}, "never called for a DELETE"),
        ({"convert": to_v2}, "needs a class and a list"),
        ({"convert": [to_v2, to_v2]}, "two functions for the same pair"),
    ],
)
def test_a_wrong_argument_is_refused_at_once(options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        Webhook(Site, **options)


async def test_a_namespace_selector_limits_a_webhook():
    async with (
        Cluster(nodes=0) as cluster,
        serving(
            cluster.client,
            validate=refuse,
            namespace_selector="kubernetes.io/metadata.name=default",
            timeout=30,
        ),
    ):
        await cluster.client.create(config_map(), namespace="kube-public")
        with pytest.raises(ForbiddenError):
            await cluster.client.create(config_map())


@pytest.mark.parametrize(
    ("path", "body", "status"),
    [("/other", b"{}", 404), ("/a", b"{}", 400), ("/a", b"[]", 400), ("/a", b"{", 400)],
)
async def test_a_request_that_is_not_a_review_of_a_known_webhook_is_refused(path, body, status):
    assert (
        await Reviewer({"/a": WebhookRoute(ConfigMap, ("", "v1", "configmaps"), None)}, None)(path, body)
    )[0] == status


async def test_the_server_reloads_its_certificate_and_outlasts_a_broken_one(tmp_path, caplog):
    async def check(authority):
        review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview"}
        review["request"] = {"uid": "1", "object": {"apiVersion": "v1", "kind": "ConfigMap"}}
        url = f"https://127.0.0.1:{port}/validate.configmaps.v1.core"
        tls = ssl.create_default_context(cadata=authority)
        async with aiohttp.ClientSession() as http, http.post(url, json=review, ssl=tls) as response:
            assert (await response.json())["response"] == {"uid": "1", "allowed": True, "warnings": ["old"]}
            assert "Connection" not in response.headers

    port = free_port()
    operator = Operator(webhooks=[Webhook(ConfigMap, validate=lambda _, warnings: warnings.append("old"))])
    options = {"webhook_listen": ("127.0.0.1", port), "cert_dir": tmp_path}
    async with Cluster(**BARE) as cluster:
        with pytest.raises(ConfigurationError, match="need a certificate"):
            await operator.run(cluster.client, **options)
        first = write_certificate(tmp_path)
        async with operator.running(cluster.client, **options):
            await check(first)
            (tmp_path / "tls.key").write_text("half written")
            await check(first)
            await check(write_certificate(tmp_path))
    assert "keep their previous certificate" in caplog.text


async def test_an_operator_with_webhooks_is_ready_before_it_can_list():
    operator = Operator([Controller(SiteV2, do_nothing)], webhooks=[Webhook(Site, convert=[to_v2, from_v2])])
    async with Cluster(**BARE, manifests=[Site, SiteV2]) as cluster:
        await cluster.client.discover(SiteV2)
        cluster.faults.fail(resource="sites", optional=True)
        async with (
            operator.running(cluster.client, listen=("127.0.0.1", 0)) as url,
            aiohttp.request("GET", f"{url}/readyz") as response,
        ):
            assert response.status == 200


async def test_the_default_certificate_is_found_without_a_writable_directory(tmp_path, monkeypatch):
    folder = tmp_path / "k8s-webhook-server/serving-certs"
    folder.mkdir(parents=True)
    authority = write_certificate(folder)
    port = free_port()
    operator = Operator(webhooks=[Webhook(ConfigMap, validate=refuse)])
    async with Cluster(**BARE) as cluster:
        monkeypatch.setenv("TMPDIR", str(tmp_path))
        monkeypatch.setattr("tempfile.gettempdir", (tmp_path / "missing").stat)
        async with (
            operator.running(cluster.client, webhook_listen=("127.0.0.1", port)),
            aiohttp.ClientSession() as http,
            http.post(
                f"https://127.0.0.1:{port}/", ssl=ssl.create_default_context(cadata=authority)
            ) as response,
        ):
            assert response.status == 404


@on_virtual_time
async def test_correcting_an_unfit_object_does_not_bypass_the_comparison_with_it(cluster, client, caplog):
    def validate(obj, old):
        if old is not None and old.spec.host != obj.spec.host:
            raise ValueError("the host is immutable")

    await client.apply([OPEN_CRD, stored(host="a")])
    async with serving(client, Site, validate=validate):
        with pytest.raises(ApiError, match="the host is immutable"):
            await client.patch("site/shop", {"spec": {"image": "a", "host": "b"}})
        await client.patch("site/shop", {"spec": {"image": "a"}})


@on_virtual_time
async def test_only_the_rules_of_a_converted_kind_cover_its_other_versions(cluster, client, caplog):
    await client.apply([Site, SiteV2])
    hooks = [Webhook(Site, validate=refuse, convert=[to_v2, from_v2]), Webhook(ConfigMap, validate=refuse)]
    async with Operator(webhooks=hooks, name="rules").running(client):
        found = await client.get("validatingwebhookconfiguration/rules")
    assert [each.rules[0].api_versions for each in found.webhooks] == [("v1", "v2"), ("v1",)]


async def test_neither_an_unused_new_version_nor_an_idle_server_delays_an_operator(
    tmp_path, monkeypatch, caplog
):
    monkeypatch.setattr(tls_server, "_DRAIN_SECONDS", 3600)
    write_certificate(tmp_path)
    operator = Operator(webhooks=[Webhook(Site, convert=[to_v2, from_v2])])
    async with (
        Cluster(**BARE, manifests=[Site]) as cluster,
        operator.running(cluster.client, webhook_listen=("127.0.0.1", 0), cert_dir=tmp_path),
    ):
        assert [
            "lacks example.com/v2, so clients can't use it" in each
            for each in caplog.messages
            if "lacks" in each
        ] == [True]


async def test_another_version_without_a_conversion_is_not_a_failure_of_the_function(caplog):
    [(_, hook)] = list_functions([Webhook(Site, validate=refuse)])
    request = {"uid": "1", "object": stored(image="a") | {"apiVersion": "example.com/v2"}}
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    async with aclosing(
        Reviewer({"/a": WebhookRoute(Site, ("example.com", "v1", "sites"), hook)}, None)
    ) as reviewer:
        _, body = await reviewer("/a", json.dumps(review).encode())
    assert (json.loads(body)["response"]["allowed"], list_problems(caplog.records)) == (False, [])
