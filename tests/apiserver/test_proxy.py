"""Requests through the proxy of pods and services, to a program that a rule starts."""

import asyncio
import ssl
from collections.abc import AsyncIterator

import aiohttp
import pytest
from aiohttp import web

from kube import Cluster, ImageRule
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Pod
from kube.api.types.discovery_v1 import EndpointSlice
from kube.sdk.programs.program import PodProgram

OBJECTS = """
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  containers:
  - name: main
    image: web
    ports: [{name: http, containerPort: 80}]
    readinessProbe: {tcpSocket: {port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{name: front, port: 8080, targetPort: 80}]}
"""


async def show(request: web.Request) -> web.Response:
    """Tells what has arrived."""
    fields = ("Authorization", "Host", "X-Custom", "X-Forwarded-Uri")
    seen = {name: request.headers.get(name) for name in fields}
    body = (await request.read()).decode()
    return web.json_response({"method": request.method, "url": str(request.rel_url), "body": body, **seen})


async def move(request: web.Request) -> web.Response:
    raise web.HTTPFound(request.query["to"])


async def page(_: web.Request) -> web.Response:
    return web.Response(
        text='<a href="/a">a</a><a href="b">b</a><img src="http://x/c">/d', content_type="text/html"
    )


async def drip(request: web.Request) -> web.StreamResponse:
    """Sends a line, and the next one only when the client has disconnected."""
    answer = web.StreamResponse()
    await answer.prepare(request)
    await answer.write(b"first\n")
    await asyncio.Event().wait()
    return answer


async def die(request: web.Request) -> web.StreamResponse:
    answer = web.StreamResponse(headers={"Content-Type": request.query["type"]})
    await answer.prepare(request)
    await answer.write(b"first")
    request.transport.close()
    return answer


async def talk(request: web.Request) -> web.WebSocketResponse:
    socket = web.WebSocketResponse()
    await socket.prepare(request)
    async for message in socket:
        await socket.send_str(message.data.upper())
    return socket


async def serve(pod: PodProgram) -> None:
    app = web.Application()
    for path, handler in {"/move": move, "/page": page, "/drip": drip, "/die": die, "/talk": talk}.items():
        app.router.add_get(path, handler)
    app.router.add_route("*", "/{path:.*}", show)
    runner = web.AppRunner(app, shutdown_timeout=0.1)
    await runner.setup()
    try:
        await web.TCPSite(runner, "127.0.0.1", pod.port(80)).start()
        await asyncio.Event().wait()
    finally:
        await runner.cleanup()


pytestmark = pytest.mark.kube_cluster(
    listen=("127.0.0.1", 0),
    tokens={
        "root": UserInfo(username="root", groups=("system:masters",)),
        "jane": UserInfo(username="jane"),
    },
    programs=[ImageRule(image="web", run=serve)],
)


@pytest.fixture
async def client(kube_cluster: Cluster) -> AsyncIterator[aiohttp.ClientSession]:
    await kube_cluster.client.create_from_manifest(OBJECTS)
    ready = Pod, "web", lambda pod: any(each.ready for each in pod.status.container_statuses)
    await kube_cluster.client.wait_for(*ready)
    async with kube_cluster.client.watch(EndpointSlice, namespace="default") as events:
        async for event in events:
            if any(each.target_ref and each.conditions.ready for each in event.object.endpoints):
                break
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    async with aiohttp.ClientSession(
        f"{kube_cluster.url}/api/v1/namespaces/default/",
        headers={"Authorization": "Bearer root"},
        connector=aiohttp.TCPConnector(ssl=context),
    ) as session:
        yield session


async def test_requests_are_proxied(client: aiohttp.ClientSession):
    for name in ("pods/web:80", "pods/web", "pods/http:web:http", "services/web:8080", "services/web:front"):
        async with client.put(
            f"{name}/proxy/a/b%20c/?d=e%26f", data="body", headers={"X-Custom": "g"}
        ) as answer:
            seen = await answer.json()
        assert (seen["method"], seen["url"], seen["body"]) == ("PUT", "/a/b%20c/?d=e%26f", "body")
        assert (seen["Authorization"], seen["X-Custom"]) == (None, "g")
    async with client.head("pods/web/proxy/a") as answer:
        assert answer.status == 200


async def test_links_lead_through_the_proxy(client: aiohttp.ClientSession):
    prefix = "/api/v1/namespaces/default/pods/web/proxy"
    for to, expected in (("/a?b=c", f"{prefix}/a?b=c"), ("a", "a"), ("https://x/a", "https://x/a")):
        async with client.get("pods/web/proxy/move", params={"to": to}, allow_redirects=False) as answer:
            assert (answer.status, answer.headers["Location"]) == (302, expected)
    async with client.get("pods/web/proxy/page") as answer:
        text = await answer.text()
        assert text == f'<a href="{prefix}/a">a</a><a href="b">b</a><img src="http://x/c">/d'


async def test_streams_are_proxied(client: aiohttp.ClientSession):
    async with client.get("pods/web/proxy/drip") as answer:
        assert await answer.content.readline() == b"first\n"
    async with client.ws_connect("pods/web/proxy/talk") as socket:
        await socket.send_str("hello")
        assert await socket.receive_str() == "HELLO"


async def test_a_response_that_the_pod_cuts_off_is_an_error(client: aiohttp.ClientSession):
    with pytest.raises(aiohttp.ClientError):
        async with client.get("pods/web/proxy/die", params={"type": "text/plain"}) as answer:
            await answer.read()
    async with client.get("services/web:front/proxy/die", params={"type": "text/html"}) as answer:
        assert answer.status == 503  # a page is read whole, to rewrite its links


async def test_an_upgrade_that_the_pod_ignores(client: aiohttp.ClientSession):
    with pytest.raises(aiohttp.WSServerHandshakeError) as refused:
        await client.ws_connect("pods/web/proxy/page")
    assert refused.value.status == 500


async def test_a_service_needs_no_endpoints_beside_its_slices(
    kube_cluster: Cluster, client: aiohttp.ClientSession
):
    ip = (await kube_cluster.client.get(Pod, "web")).status.pod_ip
    await kube_cluster.client.create_from_manifest(f"""
        apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata: {{name: own, labels: {{kubernetes.io/service-name: own}}}}
        addressType: IPv4
        ports: [{{port: 80}}]
        endpoints: [{{addresses: ["{ip}"], targetRef: {{kind: Pod, namespace: default, name: web}}}}]""")
    async with client.get("services/own/proxy/here") as answer:
        assert (await answer.json())["url"] == "/here"


async def test_invalid_proxy_requests_are_rejected(client: aiohttp.ClientSession):
    for name, status, message in (
        ("pods/ftp:web:80", 400, 'invalid pod request "ftp:web:80"'),
        ("services/web:81", 503, 'no service port 81 found for service "web"'),
        ("services/other:80", 404, 'services "other" not found'),
        ("services/other", 503, 'no endpoints available for service "other"'),
        ("pods/https:web:80", 503, "error trying to reach service: "),
    ):
        async with client.get(f"{name}/proxy/") as answer:
            assert answer.status == status
            assert (await answer.json())["message"].startswith(message)
    async with client.get("pods/web/proxy/", headers={"Authorization": "Bearer jane"}) as answer:
        assert answer.status == 403
