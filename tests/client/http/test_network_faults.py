"""Our clients and kubectl reach a cluster through a gateway that misbehaves, and must fare alike."""

import asyncio
import base64
import json
import os
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import aiohttp
import pytest
from aiohttp import web
from issuer import Issuer

from kube import ApiError, Client, Cluster, Informer
from kube.cli import blocking_client
from kube.client.kubeconfig import kubeconfig
from kube.client.tls import create_tls_context
from tests.e2e.harness import first_kubectl
from tests.platforms.home import home_variables

pytestmark = pytest.mark.long

CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: PLURAL.GROUP}
spec:
  group: GROUP
  scope: Namespaced
  names: {kind: KIND, plural: PLURAL}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
MANIFESTS = [
    CRD.replace("PLURAL", "cakes").replace("KIND", "Cake").replace("GROUP", "shop.example"),
    CRD.replace("PLURAL", "pies").replace("KIND", "Pie").replace("GROUP", "other.example"),
    "{apiVersion: shop.example/v1, kind: Cake, metadata: {name: cheese}}",
]
GROUP, OTHER_GROUP = "/apis/shop.example/v1", "/apis/other.example/v1"
READ = f"{GROUP}/namespaces/default/cakes/cheese"
WRITE = "/api/v1/namespaces/default/configmaps"
ALWAYS = 1000
CLAIMS = base64.urlsafe_b64encode(b'{"exp": 32503680000}').decode().rstrip("=")
TOKEN = f"e30.{CLAIMS}.c2ln"
OIDC = {
    "name": "oidc",
    "config": {"client-id": "a", "idp-issuer-url": "https://127.0.0.1", "id-token": TOKEN},
}


def answer(status, body="", **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    return lambda _: web.Response(status=status, text=body, headers=headers)


def redirect(status, origin=""):
    return lambda request: answer(
        status, Location=f"{origin.format(request.url.port)}/moved{request.path_qs}"
    )(0)


def drop(request):
    request.transport.abort()
    return web.Response()


class Fault(NamedTuple):
    path: str
    respond: Callable
    succeeds: bool = True
    times: int = 1
    kubectl_succeeds: bool | None = None
    """Set where we differ on purpose."""


FAULTS = {
    "read 429": Fault(READ, answer(429, Retry_After="0"), times=3),
    "read 429 for ever": Fault(READ, answer(429, Retry_After="0"), False, ALWAYS),
    "read 429 without a delay": Fault(READ, answer(429), False),
    "read 429 with a date": Fault(READ, answer(429, Retry_After="Wed, 21 Oct 2015 07:28:00 GMT"), False),
    "read 500": Fault(READ, answer(500, Retry_After="0"), times=2),
    "read 502 without a delay": Fault(READ, answer(502, "<html>"), False),
    "read dropped": Fault(READ, drop, times=2),
    **{f"read {status}": Fault(READ, redirect(status), times=ALWAYS) for status in (301, 302, 303, 307, 308)},
    "read redirected by URL": Fault(READ, redirect(307, "https://127.0.0.1:{}")),
    "read redirected in a circle": Fault(READ, answer(307, Location=READ), False, ALWAYS),
    "read redirected nowhere": Fault(READ, answer(307), False),
    "write 429": Fault(WRITE, answer(429, Retry_After="0"), times=2),
    "write 503": Fault(WRITE, answer(503, Retry_After="0"), times=2),
    "write 503 without a delay": Fault(WRITE, answer(503), False),
    "write 504": Fault(WRITE, answer(504, Retry_After="0"), False, kubectl_succeeds=True),
    "write dropped": Fault(WRITE, drop, False),
    "write 307": Fault(WRITE, redirect(307)),
    "write 308": Fault(WRITE, redirect(308)),
    "write 302": Fault(WRITE, redirect(302), False),
    "groups 429": Fault("/apis", answer(429, Retry_After="0"), times=2),
    "groups dropped": Fault("/apis", drop, times=2),
    "groups 307": Fault("/apis", redirect(307), times=ALWAYS),
    "groups are a web page": Fault("/apis", answer(200, "<html>"), False, ALWAYS),
    "group 429": Fault(GROUP, answer(429, Retry_After="0"), times=3),
    "group 502": Fault(GROUP, answer(502)),
    "group 503 for ever": Fault(GROUP, answer(503), False, ALWAYS),
    **{
        f"other group {status} {body}": Fault(OTHER_GROUP, answer(status, body), times=ALWAYS)
        for status, body in ((200, ""), (200, "<html>"), (200, "[]"), (403, ""), (404, ""), (503, ""))
    },
}


class Gateway:
    def __init__(self, folder):
        self.path = folder / "config"
        self.fault, self.hits = Fault("", drop), 0
        self.idle_seconds = None
        self.requests = []
        self.cuts = asyncio.Queue()

    def write_kubeconfig(self, **user):
        cluster = {"server": self.url, "insecure-skip-tls-verify": True}
        config = {
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": user}],
        }
        self.path.write_text(json.dumps(config))

    async def handle(self, request):
        self.requests.append(request)
        if request.headers.get("Authorization") != f"Bearer {TOKEN}":
            return web.Response(status=401)
        if request.path == self.fault.path and self.hits < self.fault.times:
            self.hits += 1
            return self.fault.respond(request)
        path, body = request.path_qs.removeprefix("/moved"), await request.read()
        headers = {"Content-Type": request.headers.get("Content-Type", "application/json")}
        async with self.session.request(request.method, path, data=body or None, headers=headers) as found:
            response = web.StreamResponse(status=found.status, headers={"Content-Type": found.content_type})
            await response.prepare(request)
            seconds = self.idle_seconds if "watch" in request.query else None
            try:
                while chunk := await asyncio.wait_for(found.content.readany(), seconds):
                    await response.write(chunk)
            except TimeoutError:
                self.cuts.put_nowait(drop(request))
            return response

    async def run_kubectl(self, *arguments):
        variables = {**os.environ, **home_variables(self.path.parent), "KUBECONFIG": str(self.path)}
        process = await asyncio.create_subprocess_exec(first_kubectl(), *arguments, env=variables)
        return await process.wait() == 0


@pytest.fixture
async def gateway(tmp_path):
    made = Gateway(tmp_path)
    async with Cluster(
        nodes=0, scheduler=False, controllers=(), listen=("127.0.0.1", 0), manifests=MANIFESTS
    ) as cluster:
        made.client = cluster.client
        context = create_tls_context(cluster.kubeconfig().checked_connection())
        async with aiohttp.ClientSession(
            cluster.url, connector=aiohttp.TCPConnector(ssl=context)
        ) as made.session:
            runner = web.ServerRunner(
                web.Server(made.handle, handler_cancellation=True), shutdown_timeout=0.1
            )
            await runner.setup()
            await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=Issuer("a").server(tmp_path)).start()
            made.url = f"https://127.0.0.1:{runner.addresses[0][1]}"
            made.write_kubeconfig(token=TOKEN)
            yield made
            await runner.cleanup()


def config_map(name):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}


async def use_client(gateway, path):
    async with Client.from_kubeconfig(gateway.path) as client:
        with suppress(ApiError, LookupError):
            return bool(
                await (
                    client.create(config_map("client")) if path == WRITE else client.get("cakes", "cheese")
                )
            )
    return False


async def use_short_client(gateway, path):
    def send():
        request = (
            ("POST", WRITE, (), json.dumps(config_map("short")).encode()) if path == WRITE else ("GET", READ)
        )
        connection = kubeconfig.load(gateway.path).checked_connection()
        with blocking_client.ShortCommandClient(connection) as client, suppress(ApiError):
            return client.send(*request)[0] < 300
        return False

    return await asyncio.to_thread(send)


async def use_kubectl(gateway, path):
    if path != WRITE:
        return await gateway.run_kubectl("get", "cakes", "cheese")
    await gateway.run_kubectl("create", "configmap", "kubectl")
    return await gateway.client.get("configmap/kubectl", missing_ok=True) is not None


@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
async def test_a_fault_has_the_outcome_that_it_has_for_kubectl(gateway, fault):
    expected = {use_client: fault.succeeds}
    if fault.path in (READ, WRITE):
        expected[use_short_client] = fault.succeeds
    expected[use_kubectl] = fault.kubectl_succeeds or fault.succeeds
    for use, succeeds in expected.items():
        gateway.fault, gateway.hits = fault, 0
        assert await use(gateway, fault.path) is succeeds, use.__name__
        assert gateway.hits


@pytest.mark.parametrize(
    ("path", "respond", "why"),
    [
        (READ, redirect(307, "https://localhost:{}"), "credentials to another host"),
        (READ, redirect(307, "http://127.0.0.1:{}"), "no TLS"),
        (READ, redirect(307, "https://me@127.0.0.1:{}"), "credentials of its own"),
        (READ, redirect(302), "turn the DELETE into a GET"),
    ],
)
async def test_a_harmful_redirect_is_refused_by_name(gateway, path, respond, why):
    gateway.fault = Fault(path, respond)
    async with Client.from_kubeconfig(gateway.path) as client:
        with pytest.raises(ApiError, match=why):
            await client.delete("cakes", "cheese")
    assert gateway.requests[-1].path == path


async def test_a_group_that_keeps_asking_for_patience_does_not_hold_up_the_others(gateway):
    gateway.fault = Fault(OTHER_GROUP, answer(503, Retry_After="3600"), times=ALWAYS)
    async with asyncio.timeout(30):
        assert await use_client(gateway, READ)


async def test_the_id_token_of_the_oidc_provider_is_sent_and_its_refusal_names_the_remedy(gateway):
    gateway.write_kubeconfig(**{"auth-provider": OIDC})
    assert [await use(gateway, READ) for use in (use_client, use_short_client, use_kubectl)] == [True] * 3
    gateway.write_kubeconfig(**{"auth-provider": {"name": "oidc", "config": {"id-token": "old"}}})
    async with Client.from_kubeconfig(gateway.path) as client:
        with pytest.raises(ApiError, match="run any kubectl command"):
            await client.list("pods")


async def test_an_informer_and_a_watch_resume_cut_streams_without_a_list_or_a_warning(gateway, caplog):
    gateway.idle_seconds = 1.5
    async with (
        Client.from_kubeconfig(gateway.path) as client,
        Informer(client, "configmaps", namespace="default") as informer,
        client.watch("configmaps", namespace="default") as events,
    ):
        added = asyncio.Queue()
        informer.add_handler(add=added.put_nowait)
        for _ in range(4):
            await gateway.cuts.get()
        await gateway.client.create(config_map("late"))
        assert (await added.get()).metadata.name == (await anext(events)).object.metadata.name == "late"
    assert sum(each.path == WRITE and "watch" not in each.query for each in gateway.requests) == 2
    assert "retrying" not in caplog.text
