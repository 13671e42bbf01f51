"""Requests through proxies, to a server whose name only the proxy knows."""

import ssl
import time

import pytest
from http_server import HTTPServer
from memory_api import MemoryApi
from proxies import HTTPProxy, SOCKS5Proxy

from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.client.errors import ConnectionFailedError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.connection import Connection
from kube.sdk.client import Client

NAME = "kubernetes"
POD = Pod(metadata=ObjectMeta(name="a", namespace="default"))


@pytest.fixture(scope="module")
def authority():
    return CertificateAuthority.create(SeededRandom(1))


@pytest.fixture
def context(authority, tmp_path):
    authority.issue_server_cert(time.time()).write(tmp_path, "server")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(tmp_path / "server.crt", tmp_path / "server.key")
    return context


@pytest.fixture(params=["https", "http"])
async def server(request, context):
    async with HTTPServer(MemoryApi()).serve(context if request.param == "https" else None) as running:
        yield running


def client_of(server, authority, **connection) -> Client:
    scheme = server.url.partition(":")[0]
    return Client(
        HTTPTransport(Connection(f"{scheme}://{NAME}:6443", ca=authority.certificate, **connection)),
        resources=server.api.resources,
    )


async def use(client: Client) -> None:
    """Sends requests and opens a watch."""
    async with client:
        await client.create(POD)
        async with client.watch(Pod, namespace="default") as events:
            assert (await anext(aiter(events))).object.metadata.name == "a"
        assert len((await client.list(Pod)).items) == 1


@pytest.mark.parametrize("kind", [HTTPProxy, SOCKS5Proxy])
async def test_the_kubeconfigs_proxy_is_used_with_its_login(server, authority, kind):
    async with kind(server.url).serve() as proxy:
        proxy.password = "p:w"
        scheme = "http" if kind is HTTPProxy else "socks5"
        await use(client_of(server, authority, proxy_url=f"{scheme}://me:p%3Aw@127.0.0.1:{proxy.port}"))
    assert all(f"{NAME}:6443" in asked for asked in proxy.asked)
    assert set(proxy.logins) == {"Basic bWU6cDp3" if kind is HTTPProxy else "me:p:w"}


async def test_the_environments_proxy_is_used(server, authority, monkeypatch):
    async with HTTPProxy(server.url).serve() as proxy:
        for scheme in ("HTTP", "HTTPS"):
            monkeypatch.setenv(f"{scheme}_PROXY", f"127.0.0.1:{proxy.port}")
        monkeypatch.setenv("NO_PROXY", "elsewhere")
        await use(client_of(server, authority))
    assert proxy.asked


async def test_a_proxy_over_tls(server, authority, context):
    async with HTTPProxy(server.url).serve(context) as proxy:
        await use(client_of(server, authority, proxy_url=f"https://127.0.0.1:{proxy.port}"))
    assert proxy.asked


@pytest.mark.parametrize(
    ("scheme", "refusal", "message"),
    [
        ("http", 407, "https://kubernetes:6443 through the proxy 127.0.0.1:[0-9]+: 407"),
        ("socks5", 5, "through the proxy 127.0.0.1:[0-9]+: connection refused"),
        ("socks5", 2, "Connection not allowed by ruleset"),
    ],
)
async def test_the_refusal_of_a_proxy_is_in_the_error(context, authority, scheme, refusal, message):
    kind = HTTPProxy if scheme == "http" else SOCKS5Proxy
    async with HTTPServer(MemoryApi()).serve(context) as server, kind(server.url).serve() as proxy:
        proxy.refusal = refusal
        async with client_of(
            server, authority, proxy_url=f"{scheme}://me:secret@127.0.0.1:{proxy.port}"
        ) as client:
            with pytest.raises(ConnectionFailedError, match=message) as refused:
                await client.list(Pod)
    assert refused.value.refused == (refusal == 5)
    assert "secret" not in str(refused.value)


@pytest.mark.parametrize(
    ("login", "message"),
    [
        ("", "No acceptable authentication methods were offered"),
        ("me:wrong@", "Username and password authentication failure"),
    ],
)
async def test_a_socks_login_that_is_refused(context, authority, login, message):
    async with HTTPServer(MemoryApi()).serve(context) as server, SOCKS5Proxy(server.url).serve() as proxy:
        proxy.password = "right"
        async with client_of(
            server, authority, proxy_url=f"socks5://{login}127.0.0.1:{proxy.port}"
        ) as client:
            with pytest.raises(ConnectionFailedError, match=message):
                await client.list(Pod)


async def test_a_server_that_is_not_a_socks_proxy_is_an_error(authority):
    async with HTTPServer(MemoryApi()).serve() as server:
        client = client_of(server, authority, proxy_url=server.url.replace("http", "socks5"))
        async with client:
            with pytest.raises(ConnectionFailedError, match="Unexpected SOCKS version number"):
                await client.list(Pod)
