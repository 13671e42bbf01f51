"""The commands' direct requests are a shortcut. For every input, the server must get what the full transport sends."""

import asyncio
from urllib.parse import parse_qsl, urlsplit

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
