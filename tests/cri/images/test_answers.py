"""Registries as they answer: redirects, challenges, limits, mirrors, proxies and TLS."""

import asyncio
import os
import socket
import ssl
from contextlib import AsyncExitStack
from email.utils import formatdate

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from kube.cri.images.documents import OCI_MANIFEST, Descriptor, ImageError
from kube.cri.images.registry import open_repository
from kube.cri.interface import AuthConfig
from kube.cri.registries import RegistrySettings
from tests.client.proxies import HTTPProxy, SOCKS5Proxy
from tests.cri.images.building import Built, digest, entry, layer

IMAGE = Built(layer(entry("file")))
ME, BASIC = AuthConfig("me", "word"), "Basic bWU6d29yZA=="
NOW = 1_800_000_000
LIMIT = {"errors": [{"code": "TOOMANYREQUESTS", "message": "You have reached\nyour limit."}]}


class Clock:
    """Notes the waits, and does not wait."""

    def __init__(self):
        self.waits = []

    def now(self):
        return NOW

    async def sleep(self, seconds):
        self.waits.append(seconds)


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@pytest.fixture
async def serve():
    """Starts a server for a handler, and returns its HOST:PORT."""
    async with AsyncExitStack() as servers:

        async def serve(handler, tls=None):
            server = RawTestServer(handler)
            await server.start_server(ssl=tls)
            servers.push_async_callback(server.close)
            return f"127.0.0.1:{server.port}"

        yield serve


@pytest.fixture
def closed():
    """HOST:PORT at which nothing listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


@pytest.fixture
def company(tmp_path):
    """The TLS context of registry.test. Its authority, in ca.pem, lacks extensions that Python 3.13 asks for."""
    from cryptography import x509
    from cryptography.hazmat.primitives import serialization as forms

    from tests.client.issuer import Issuer

    authority, server = Issuer("company"), Issuer("server")
    (tmp_path / "ca.pem").write_bytes(authority.pem)
    names = x509.SubjectAlternativeName([x509.DNSName("registry.test")])
    key = server.key.private_bytes(forms.Encoding.PEM, forms.PrivateFormat.PKCS8, forms.NoEncryption())
    (tmp_path / "server.pem").write_bytes(authority.issue(server.name, server.key, names) + key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    return context


async def registry(request):
    if "/manifests/" in request.path:
        headers = {"Docker-Content-Digest": digest(IMAGE.manifest)}
        return web.Response(body=IMAGE.manifest, content_type=OCI_MANIFEST, headers=headers)
    return web.Response(body=IMAGE.blobs[request.path.rpartition("/")[2]])


def challenge(text):
    return web.Response(status=401, headers={"WWW-Authenticate": text})


async def pull(host, auth=None, clock=None, plain_http=(), mirrors=()):
    """Fetch the manifest and the layer, and compare them."""
    settings = RegistrySettings.from_options(plain_http, {host: mirrors})
    async with open_repository(f"{host}/team/app", settings, clock or Clock(), auth) as repository:
        assert await repository.fetch_manifest(await repository.resolve("1")) == IMAGE.manifest
        (content,) = IMAGE.layers
        async with repository.stream_blob(Descriptor(digest(content), len(content)), 0) as chunks:
            assert b"".join([chunk async for chunk in chunks]) == content


async def test_a_token_is_read_whole_and_asked_for_with_the_repositorys_scope(serve):
    async def answer(request):
        if request.path == "/token":
            assert request.raw_path == "/token?key=a%2Fb&scope=repository:team/app:pull"
            # No single read returns this much.
            return web.json_response({"padding": "x" * 900_000, "token": "abc"})
        if request.headers.get("Authorization") == "Bearer abc":
            return await registry(request)
        return challenge(f'Bearer realm="http://{request.host}/token?key=a%2Fb"')

    await pull(await serve(answer))


@pytest.mark.parametrize("is_relative", [False, True])
async def test_a_signed_redirect_is_followed_as_it_is_written(serve, is_relative):
    signed = "/a%3Ab%7E/{}?type=application%2Foctet-stream&name=%22sha256%3Aabc%22&Signature=a%7Eb%2b"

    async def answer(request):
        target = signed.format(request.path.rpartition("/")[2])
        if "/blobs/" in request.path:
            return web.Response(status=307, headers={"Location": prefix + target})
        assert "/manifests/" in request.path or request.raw_path == target
        return await registry(request)

    prefix = "" if is_relative else f"http://{await serve(answer)}"
    await pull(await serve(answer))


async def test_the_challenge_after_a_redirect_is_answered_without_the_credentials(serve):
    seen = set()

    async def real(request):
        seen.add(login := request.headers.get("Authorization"))
        if request.path == "/token":
            return web.json_response({"token": "anyone"})
        if login == "Bearer anyone":
            return await registry(request)
        return challenge(f'Bearer realm="http://{request.host}/token"')

    async def front(request):
        if request.headers.get("Authorization") != BASIC:
            return challenge("Basic")
        return web.Response(status=307, headers={"Location": f"http://{behind}{request.path}"})

    behind = await serve(real)
    await pull(await serve(front), ME)
    assert seen == {None, "Bearer anyone"}


@pytest.mark.parametrize(
    ("status", "after", "wait"),
    [(429, "7", 7), (503, formatdate(NOW + 9, usegmt=True), 9), (429, "soon", 0.05), (502, "", 0.05)],
)
async def test_a_request_is_repeated_when_the_registry_asks_for_it(serve, status, after, wait):
    clock = Clock()

    async def answer(request):
        if clock.waits:
            return await registry(request)
        return web.Response(status=status, headers={"Retry-After": after})

    await pull(await serve(answer), clock=clock)
    assert clock.waits == [wait]


@pytest.mark.parametrize(("after", "waits"), [(21600, []), (25, [25, 25]), (1, [1, 1, 1, 1])])
async def test_a_lasting_limit_fails_with_the_registrys_explanation(serve, after, waits):
    async def answer(_):
        return web.json_response(LIMIT, status=429, headers={"Retry-After": str(after)})

    clock = Clock()
    with pytest.raises(ImageError) as caught:
        await pull(await serve(answer), clock=clock)
    assert str(caught.value).endswith(
        "429 Too Many Requests - Server message: toomanyrequests: You have reached your limit. "
        f"(retry after {after} s)"
    )
    assert clock.waits == waits


async def test_mirrors_are_asked_in_order_and_the_registry_for_the_rest(serve, closed):
    asked, clock = [], Clock()

    async def busy(_):
        return web.Response(status=429, headers={"Retry-After": "5"})

    async def mirror(request):
        asked.append(("mirror", request.path.split("/")[-2]))
        assert request.path.startswith("/v2/cache/team/app/")
        assert request.query["ns"] == host
        return web.Response(status=404) if "/blobs/" in request.path else await registry(request)

    async def own(request):
        asked.append(("registry", request.path.split("/")[-2]))
        return await registry(request)

    host = await serve(own)
    await pull(host, clock=clock, mirrors=[closed, await serve(busy), f"{await serve(mirror)}/v2/cache"])
    assert asked == [*[("mirror", "manifests")] * 2, ("mirror", "blobs"), ("registry", "blobs")]
    assert clock.waits == []


async def test_the_error_names_the_failures_of_mirrors(serve, closed):
    async def empty(_):
        return web.Response(status=404)

    with pytest.raises(ImageError, match=f"^not found; mirror http://{closed}/v2: .*connection refused$"):
        await pull(await serve(empty), mirrors=[closed])


async def test_a_registry_on_the_loopback_interface_may_have_tls(serve, company):
    await pull(await serve(registry, company))


@pytest.mark.parametrize(("kind", "scheme"), [(HTTPProxy, "http"), (SOCKS5Proxy, "socks5")])
async def test_a_corporate_ca_and_proxy_are_used(serve, company, tmp_path, monkeypatch, kind, scheme):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "none.pem"))
    async with kind(f"https://{await serve(registry, company)}").serve() as proxy:
        monkeypatch.setenv("HTTPS_PROXY", f"{scheme}://127.0.0.1:{proxy.port}")
        with pytest.raises(ImageError, match=r"signed by unknown authority; .* SSL_CERT_FILE"):
            await pull("registry.test")
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
        await pull("registry.test")
    assert set(proxy.asked) == {"registry.test:443"}


async def test_a_server_without_tls_gets_a_remedy(closed):
    def answer(_, writer):
        writer.write(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
        opened.append(writer)

    opened = []
    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        try:
            with pytest.raises(ImageError, match="if the registry has no TLS, name it with --plain-http"):
                await pull(closed, mirrors=[f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
        finally:
            for writer in opened:
                writer.close()


async def test_plain_http_needs_a_setting(serve, monkeypatch):
    async def answer(request):
        if request.host != "front.test":
            return await registry(request)
        return web.Response(status=307, headers={"Location": f"http://registry.test{request.path}"})

    monkeypatch.setenv("HTTP_PROXY", await serve(answer))
    with pytest.raises(ImageError, match=r"refusing to send a request without TLS to http://registry\.test/"):
        await pull("front.test", plain_http=["front.test"])
    await pull("front.test", plain_http=["front.test", "registry.test"])
