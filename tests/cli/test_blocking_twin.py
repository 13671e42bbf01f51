"""The commands' direct requests are a shortcut. For every input, the server must get what the full transport sends."""

import asyncio
import time
from urllib.parse import parse_qsl, urlsplit

import pytest

from kube.apiserver.endpoints.warnings import warning_headers
from kube.apiserver.http.messages import HttpResponse
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.cli.blocking_client import ShortCommandClient
from kube.client.kubeconfig.connection import Connection
from tests.apiserver.webhook.servers import answer, serve
from tests.option_pairs import cases

URL_PATHS = ["/k8s/clusters/a", "/a%20b"]
CONNECTION = {
    "token": ["secret"],
    "username": ["me"],
    "impersonate_user": ["you"],
    "impersonate_groups": [("team",)],
    "insecure": [True],
    "tls_server_name": ["localhost"],
}
REQUEST = {
    "method": ["POST"],
    "path": ["/apis/a/v1/things/a b:c%d"],
    "query": [(("a", "b c&d"), ("a", "é/=,"))],
    "body": [b"{}"],
}
OWN_HEADERS = {"accept-encoding", "user-agent", "content-length", "content-type"}


def send(connection, request, *, is_direct):
    with ShortCommandClient(connection) as client:
        client._is_direct &= is_direct
        return client.send(**{"method": "GET", "path": "/api", **request})


def summarize(received):
    url = urlsplit(received.target)
    headers = {name: value for name, value in received.headers.items() if name not in OWN_HEADERS}
    return received.method, url.path, parse_qsl(url.query), headers, received.body


async def test_a_direct_request_equals_that_of_the_transport(monkeypatch):
    async def handle(_):
        return answer(b"{}")

    monkeypatch.setenv("no_proxy", "*")
    async with serve(handle, ("127.0.0.1", "localhost")) as server:
        for case in cases({"url_path": URL_PATHS, **CONNECTION, **REQUEST}).values():
            settings = {name: case[name] for name in case.keys() & CONNECTION}
            request = {name: case[name] for name in case.keys() & REQUEST}
            connection = Connection(server=server.url + case.get("url_path", ""), ca=server.ca, **settings)
            for is_direct in (True, False):
                assert await asyncio.to_thread(send, connection, request, is_direct=is_direct) == (200, b"{}")
            direct, full = map(summarize, server.received[-2:])
            assert direct == full, case


@pytest.mark.parametrize("is_direct", [True, False])
@pytest.mark.parametrize(
    "texts", [[chr(0x4E00 + number) for number in range(5000)], ["\U0001f600" * 4096]], ids=["many", "long"]
)
async def test_a_response_may_have_as_many_warnings_as_a_server_sends(texts, is_direct, monkeypatch):
    async def handle(_):
        return HttpResponse(200, b"{}", headers=warning_headers(texts))

    monkeypatch.setenv("no_proxy", "*")
    authority = CertificateAuthority.create(SeededRandom(1))
    server = Server(handle, tls=create_server_context(authority.issue_server_cert(time.time()), b""))
    await server.start()
    try:
        connection = Connection(server=server.url, ca=authority.certificate)
        assert await asyncio.to_thread(send, connection, {}, is_direct=is_direct) == (200, b"{}")
    finally:
        await server.stop()
