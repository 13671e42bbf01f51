"""The client for servers outside, against HTTPS servers of these tests."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from msgspec.structs import replace
from multidict import CIMultiDict

from kube.apimachinery.errors import service_unavailable
from kube.apiserver.http.forward import proxy_request_to_backend
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.services import WebhookServiceAddress
from kube.apiserver.webhook.target import ServiceReference, Target
from kube.apiserver.webhook.tls import TlsConfig
from kube.base.metrics import Metrics
from tests.apiserver.webhook.servers import Received, answer, serve


class Services:
    """Stands in for the cluster's Services."""

    def __init__(self) -> None:
        self.address: WebhookServiceAddress | None = None

    async def resolve(self, namespace: str, name: str, port: int) -> WebhookServiceAddress:
        if self.address is None:
            raise service_unavailable(f'no endpoints available for service "{name}"')
        return self.address


@pytest.fixture
def services() -> Services:
    return Services()


@pytest.fixture
async def client(services: Any) -> AsyncIterator[WebhookClient]:
    client = WebhookClient(services)
    yield client
    await client.aclose()


async def echo(request: Received) -> bytes:
    return answer(request.body)


async def test_a_loopback_address_in_the_url_is_the_target(client: WebhookClient) -> None:
    async with serve(echo) as server:
        target = Target(url=f"{server.url}/validate", trust=TlsConfig(ca=server.ca))
        for _ in range(2):
            reply = await client.request(target, "POST", path="?timeout=5s", body=b"hello", seconds=5)
            assert (reply.status, reply.body) == (200, b"hello")
        assert server.received[0].target == "/validate?timeout=5s"
        assert server.connections == 1


async def test_credentials_of_the_caller_are_dropped_and_the_targets_own_are_sent(
    client: WebhookClient,
) -> None:
    async with serve(echo) as server:
        own = (("Authorization", "Bearer of-the-server"),)
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca), headers=own)
        asked = [
            ("Authorization", "Bearer of-the-caller"),
            ("Cookie", "a=b"),
            ("Proxy-Authorization", "Basic x"),
            ("Accept", "text/plain"),
        ]
        await client.request(target, "GET", headers=asked, seconds=5)
        got = server.received[0].headers
        assert (got["authorization"], got["accept"]) == ("Bearer of-the-server", "text/plain")
        assert not {"cookie", "proxy-authorization"} & got.keys()


async def test_a_proxy_of_the_environment_is_not_used(client: WebhookClient, monkeypatch: Any) -> None:
    async with serve(echo) as proxy, serve(echo) as server:
        monkeypatch.setenv("HTTPS_PROXY", proxy.url)
        await client.request(Target(url=server.url, trust=TlsConfig(ca=server.ca)), "GET", seconds=5)
        assert (proxy.connections, server.connections) == (0, 1)


async def test_requests_are_counted_by_response_and_host(services: Any) -> None:
    metrics = Metrics()
    client = WebhookClient(services, metrics)
    async with serve(echo) as server:
        url = server.url.replace("//", "//jane:secret@")
        await client.request(Target(url=url, trust=TlsConfig(ca=server.ca)), "POST", seconds=5)
        assert server.received[0].headers["host"] == server.url[8:]
    await client.aclose()
    text = metrics.render().decode()
    assert f'rest_client_requests_total{{code="200",host="{server.url[8:]}",method="POST"}} 1.0' in text
    assert "rest_client_request_duration_seconds_count" in text


async def test_a_redirect_is_returned_and_not_followed(client: WebhookClient) -> None:
    async def redirect(_: Received) -> bytes:
        return answer(b"", "307 Temporary Redirect", f"Location: {other.url}/")

    async with serve(echo) as other, serve(redirect) as server:
        reply = await client.request(
            Target(url=server.url, trust=TlsConfig(ca=server.ca)), "POST", body=b"x", seconds=5
        )
        assert (reply.status, other.connections) == (307, 0)


async def test_a_service_is_reached_at_its_endpoint_under_its_own_name(
    client: WebhookClient, services: Services
) -> None:
    async with serve(echo, names=["hook.operators.svc"]) as server:
        services.address = WebhookServiceAddress("127.0.0.1", server.port)
        service = ServiceReference("operators", "hook", 8443)
        target = Target(service=service, path="/mutate", trust=TlsConfig(ca=server.ca))
        await client.request(target, "POST", body=b"{}", seconds=5)
        got = server.received[0]
        assert (got.target, got.headers["host"]) == ("/mutate", "hook.operators.svc:8443")


async def test_a_certificate_for_another_name_is_refused(client: WebhookClient, services: Services) -> None:
    async with serve(echo, names=["hook.operators.svc"]) as server:
        services.address = WebhookServiceAddress("127.0.0.1", server.port)
        target = Target(service=ServiceReference("operators", "other"), trust=TlsConfig(ca=server.ca))
        with pytest.raises(
            OutgoingRequestError, match=r"failed to verify certificate: x509: .*other\.operators\.svc"
        ):
            await client.request(target, "POST", seconds=5)
        assert server.received == []


async def test_an_unknown_ca_is_rejected_unless_verification_is_off(
    client: WebhookClient,
) -> None:
    async with serve(echo) as server:
        why = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
        with pytest.raises(OutgoingRequestError, match=f'^Get "{server.url}": {why}$'):
            await client.request(Target(url=server.url), "GET", seconds=5)
        target = Target(url=server.url, trust=TlsConfig(insecure=True))
        assert (await client.request(target, "GET", seconds=5)).status == 200


async def test_a_name_that_resolves_to_this_host_is_refused(client: WebhookClient, monkeypatch: Any) -> None:
    """Only the addresses of the name count, not the name: a server of this test listens there."""

    async def getaddrinfo(_host: str, port: int, **_: Any) -> Any:
        return [(2, 1, 6, "", ("127.0.0.1", port))]

    async with serve(echo) as server:
        monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", getaddrinfo, raising=False)
        target = Target(url=f"https://hook.example:{server.port}", trust=TlsConfig(insecure=True))
        with pytest.raises(OutgoingRequestError, match=r"hook\.example resolves to 127\.0\.0\.1"):
            await client.request(target, "GET", seconds=5)
        assert server.connections == 0
        local = Target(url=f"https://localhost:{server.port}", trust=TlsConfig(insecure=True))
        assert (await client.request(local, "GET", seconds=5)).status == 200


async def _hang(_: Received) -> bytes:
    await asyncio.sleep(60)
    return b""


async def _close(_: Received) -> bytes:
    return b""


async def _babble(_: Received) -> bytes:
    return b"\x15\x03\x01 garbage\r\n\r\n"


async def _flood(_: Received) -> bytes:
    return answer(b"x" * 2000)


@pytest.mark.parametrize(
    ("handler", "text"),
    [
        (_hang, "context deadline exceeded"),
        (_close, "EOF"),
        (_babble, "malformed HTTP response"),
        (_flood, "the response is too large"),
    ],
    ids=["hangs", "closes", "babbles", "floods"],
)
async def test_a_faulty_server_raises_a_request_error(handler: Any, text: str, client: WebhookClient) -> None:
    async with serve(handler) as server:
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca))
        with pytest.raises(OutgoingRequestError, match=text):
            await client.request(target, "POST", seconds=0.3 if handler is _hang else 5, limit=1000)


async def test_a_request_in_flight_is_unanswered_only_once_it_is_overdue(
    client: WebhookClient, monkeypatch: Any
) -> None:
    seen = []

    async def look(_: Received) -> bytes:
        for seconds in (1000, 0):
            monkeypatch.setattr("kube.apiserver.webhook.client.OVERDUE_SECONDS", seconds)
            seen.append(client.overdue_requests)
        return answer(b"")

    async with serve(look) as server:
        await client.request(Target(url=server.url, trust=TlsConfig(ca=server.ca)), "POST", seconds=60)
    assert seen == [[], [f'Post "{server.url}"']]
    assert client.overdue_requests == []


async def test_a_refused_connection_names_its_address(client: WebhookClient) -> None:
    async with serve(echo) as server:
        pass
    with pytest.raises(OutgoingRequestError) as caught:
        await client.request(Target(url=server.url, trust=TlsConfig(ca=server.ca)), "GET", seconds=5)
    assert str(caught.value) == (
        f'Get "{server.url}": dial tcp 127.0.0.1:{server.port}: connect: connection refused'
    )


@pytest.mark.parametrize(
    ("url", "why"),
    [("https://127.0.0.1:99999", "dial tcp: address 99999: invalid port"), ("https://a..b/", "")],
)
async def test_an_invalid_host_is_reported(client: WebhookClient, url: str, why: str) -> None:
    with pytest.raises(OutgoingRequestError) as caught:
        await client.request(Target(url=url), "GET", seconds=5)
    assert str(caught.value).startswith(f'Get "{url}": {why}')


async def test_a_service_without_endpoints_says_so(client: WebhookClient) -> None:
    target = Target(service=ServiceReference("operators", "hook"), path="/mutate")
    with pytest.raises(OutgoingRequestError) as caught:
        await client.request(target, "POST", seconds=5)
    assert str(caught.value) == (
        'Post "https://hook.operators.svc:443/mutate": no endpoints available for service "hook"'
    )


async def test_a_stream_is_read_by_its_caller(client: WebhookClient) -> None:
    async with serve(echo) as server:
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca))
        async with await client.open(target, "POST", body=b"a\nb") as response:
            assert [line async for line in response.content] == [b"a\n", b"b"]


async def test_a_request_can_be_forwarded(client: WebhookClient) -> None:
    """As to extension servers: the client's request arrives with other headers and without its credentials."""
    async with serve(echo) as server:
        target = Target(url=server.url, trust=TlsConfig(ca=server.ca))
        headers = CIMultiDict({"Authorization": "Bearer x", "Accept": "text/plain", "X-Remote-User": "liar"})
        request = HttpRequest("POST", "/apis/x/v1?a=b", headers)
        request.append_body(b"hello")
        request.mark_body_complete()
        reply = await proxy_request_to_backend(
            request, lambda: client.connect(target), request.target, [("X-Remote-User", "jane")]
        )
        assert isinstance(reply, HttpResponse)
        assert (reply.status, reply.body) == (200, b"hello")
        seen = server.received[0]
        assert seen.target == "/apis/x/v1?a=b"
        assert (seen.headers["x-remote-user"], "authorization" in seen.headers) == ("jane", False)
        with pytest.raises(OutgoingRequestError, match="certificate signed by unknown authority"):
            await client.connect(Target(url=server.url))


# -- addresses that the administrator has chosen


def resolve_all_names_to_loopback(monkeypatch: Any) -> None:
    async def getaddrinfo(_host: str, port: int, **_: Any) -> Any:
        return [(2, 1, 6, "", ("127.0.0.1", port))]

    monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", getaddrinfo, raising=False)


async def test_the_administrators_name_may_stand_for_this_host_and_a_users_still_may_not(
    client: WebhookClient, monkeypatch: Any
) -> None:
    resolve_all_names_to_loopback(monkeypatch)
    monkeypatch.setenv("NO_PROXY", "*")
    async with serve(echo, ("dex.test",)) as server:
        guarded = Target(url=f"https://dex.test:{server.port}", trust=TlsConfig(ca=server.ca))
        assert (await client.request(replace(guarded, is_guarded=False), "GET", seconds=5)).status == 200
        with pytest.raises(OutgoingRequestError, match=r"resolves to 127\.0\.0\.1"):
            await client.request(guarded, "GET", seconds=5)


async def test_redirects_are_followed_and_credentials_stay_with_their_server(client: WebhookClient) -> None:
    async def moved(request: Received) -> bytes:
        status, to = {"/a": (307, "b"), "/b": (302, f"{other.url}/c")}.get(request.target, (301, "/loop"))
        return answer(b"", f"{status} Moved", f"Location: {to}")

    async with serve(moved) as server, serve(echo) as other:
        own = (("Authorization", "Bearer x"),)
        target = Target(url=server.url, trust=TlsConfig(insecure=True), headers=own, is_guarded=False)
        assert (await client.request(target, "POST", path="/a", body=b"hi", seconds=5)).status == 200
        assert [
            (each.method, each.target, each.body, "authorization" in each.headers)
            for each in (*server.received, *other.received)
        ] == [("POST", "/a", b"hi", True), ("POST", "/b", b"hi", True), ("GET", "/c", b"", False)]
        with pytest.raises(OutgoingRequestError, match="stopped after 10 redirects"):
            await client.request(target, "GET", path="/loop", seconds=5)


@pytest.mark.parametrize(
    ("proxy", "scheme", "first"),
    [
        ("http", "https", b"CONNECT dex.test:443 "),
        ("http", "http", b"GET http://dex.test/ "),
        ("socks5", "https", b"\x05"),
    ],
)
async def test_the_environments_proxy_is_used_for_the_administrators_server(
    client: WebhookClient, monkeypatch: Any, proxy: str, scheme: str, first: bytes
) -> None:
    received = []

    async def meet(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        received.append(await reader.read(4096))
        writer.write(answer(status="403 Forbidden") if scheme == "https" else b"no HTTP\r\n\r\n")
        writer.close()

    resolve_all_names_to_loopback(monkeypatch)
    async with await asyncio.start_server(meet, "127.0.0.1", 0) as server:
        monkeypatch.setenv(
            f"{scheme.upper()}_PROXY", f"{proxy}://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        )
        monkeypatch.setenv("NO_PROXY", "other.test")
        target = Target(url=f"{scheme}://dex.test/", trust=TlsConfig(insecure=True), is_guarded=False)
        with pytest.raises(OutgoingRequestError):
            await client.request(target, "GET", seconds=5)
    assert received[0].startswith(first)
