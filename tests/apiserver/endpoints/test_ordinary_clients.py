"""Compressed watches, other origins, and clients that speak another version of HTTP."""

import asyncio
import gzip
import json
import ssl
import zlib
from contextlib import asynccontextmanager
from urllib.parse import urlsplit

import aiohttp
import pytest

from kube import Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.http.messages import HttpRequest
from kube.apiserver.tuning import Tuning

MAPS = "/api/v1/namespaces/default/configmaps"
STREAMING_LIST = "watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
NAMES = [f"map{number}" for number in range(6)]
ADMIN = {"Authorization": "Bearer root"}


@asynccontextmanager
async def serving(**settings):
    tokens = {"root": UserInfo(username="root", groups=("system:masters",))}
    async with (
        Cluster(
            nodes=0, controllers=(), scheduler=False, listen=("127.0.0.1", 0), tokens=tokens, **settings
        ) as cluster,
        aiohttp.ClientSession(
            cluster.url, connector=aiohttp.TCPConnector(ssl=False), auto_decompress=False
        ) as http,
    ):
        yield cluster, http


async def create(cluster, name, size=0):
    body = {"metadata": {"name": name}, "data": {"a": "x" * size}}
    await cluster.client.apply({"apiVersion": "v1", "kind": "ConfigMap", **body})


def names(text):
    return [json.loads(line)["object"]["metadata"].get("name") for line in text.splitlines()]


async def read_streaming_list(cluster, http):
    """Returns the raw body of a streaming list with one late event, which the server ends properly."""
    for name in NAMES:
        await create(cluster, name, 100_000)
    async with http.get(f"{MAPS}?{STREAMING_LIST}&timeoutSeconds=600", headers=ADMIN) as response:
        assert response.headers["Content-Encoding"] == "gzip"
        await create(cluster, "late")
        cluster.faults.expire_watches(times=1)
        return await response.read()


async def test_a_streaming_list_for_another_machine_is_one_gzip_stream(monkeypatch):
    monkeypatch.setattr(HttpRequest, "is_from_loopback", False)
    async with serving() as (cluster, http):
        body = await read_streaming_list(cluster, http)
    member = zlib.decompressobj(31)
    text = member.decompress(body)
    assert (member.eof, member.unused_data) == (True, b"")
    assert names(text) == [*NAMES, None, "late", None]
    assert len(body) < len(text) / 10


async def test_naming_the_gate_gives_a_gzip_member_for_each_write_even_on_loopback():
    async with serving(feature_gates={"WatchListCompression": True}) as (cluster, http):
        body = await read_streaming_list(cluster, http)
    assert names(zlib.decompressobj(31).decompress(body)) == NAMES[:1]
    assert names(gzip.decompress(body)) == [*NAMES, None, "late", None]
    assert len(body) < 60_000


@pytest.mark.parametrize(
    ("query", "is_local", "encoding", "gates"),
    [
        pytest.param(STREAMING_LIST, True, "gzip", {}, id="loopback"),
        pytest.param(STREAMING_LIST, False, "identity", {}, id="not-accepted"),
        pytest.param(STREAMING_LIST, False, "gzip", {"WatchListCompression": False}, id="gate-off"),
        pytest.param("watch=1", False, "gzip", {}, id="plain-watch"),
    ],
)
async def test_other_watches_are_not_compressed(query, is_local, encoding, gates, monkeypatch):
    if not is_local:
        monkeypatch.setattr(HttpRequest, "is_from_loopback", False)
    async with (
        serving(feature_gates=gates) as (_, http),
        http.get(f"{MAPS}?{query}", headers=ADMIN | {"Accept-Encoding": encoding}) as response,
    ):
        assert response.status == 200
        assert "Content-Encoding" not in response.headers


async def exchange(cluster, request, tls):
    reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(cluster.url).port, ssl=tls)
    try:
        writer.write(request)
        return await reader.read()
    finally:
        writer.close()
        await writer.wait_closed()


async def test_a_watch_over_http_1_0_is_plain_lines_until_the_connection_closes():
    request = f"GET {MAPS}?watch=1&timeoutSeconds=1 HTTP/1.0\r\nAuthorization: Bearer root\r\n\r\n"
    async with serving() as (cluster, _):
        await create(cluster, "a", 100_000)
        head, _, body = (
            await exchange(cluster, request.encode(), ssl._create_unverified_context())
        ).partition(b"\r\n\r\n")
    assert b"chunked" not in head
    assert names(body) == ["a"]


@pytest.mark.parametrize(
    "start", [b"GET / HTTP/1.1\r\n\r\n", b"POST / HTTP/1.1\r\n\r\n" + b"x" * 300_000], ids=["GET", "POST"]
)
async def test_plain_http_to_the_https_port_gets_400(start):
    async with serving() as (cluster, _):
        response = await exchange(cluster, start, None)
    assert response == b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"


@pytest.mark.parametrize(
    ("origins", "origin", "is_allowed"),
    [
        pytest.param((), "http://localhost:3000", False, id="off-by-default"),
        pytest.param(("//localhost(:|$)",), "http://localhost:3000", True, id="allowed"),
        pytest.param(("//localhost(:|$)",), "http://localhost.example", False, id="other-origin"),
    ],
)
async def test_only_an_allowed_origin_gets_cors_headers_and_a_preflight_without_credentials(
    origins, origin, is_allowed
):
    async with serving(tuning=Tuning(cors_allowed_origins=origins)) as (_, http):
        for method, path, headers, status in (
            ("OPTIONS", MAPS, {}, 204 if is_allowed else 403),
            ("GET", MAPS, {"Authorization": "Bearer wrong"}, 401),
            ("GET", f"{MAPS}?watch=1", ADMIN, 200),
        ):
            async with http.request(method, path, headers=headers | {"Origin": origin}) as response:
                assert response.status == status
                assert response.headers.get("Access-Control-Allow-Origin") == (origin if is_allowed else None)


async def test_successes_and_errors_have_the_hsts_header_if_it_is_configured():
    async with serving(tuning=Tuning(strict_transport_security_directives=("max-age=9", "preload"))) as (
        _,
        http,
    ):
        for headers in (ADMIN, {"Authorization": "Bearer wrong"}):
            async with http.get(MAPS, headers=headers) as response:
                assert response.headers["Strict-Transport-Security"] == "max-age=9; preload"


async def test_the_openid_document_names_the_configured_url_of_the_keys():
    async with (
        serving(authentication=AuthenticationOptions(jwks_uri="https://keys.example/jwks")) as (_, http),
        http.get("/.well-known/openid-configuration", headers=ADMIN) as response,
    ):
        assert (await response.json())["jwks_uri"] == "https://keys.example/jwks"


@pytest.mark.parametrize("pattern", ["localhost", "*", "", "^(a$"])
def test_an_origin_pattern_that_is_invalid_or_not_anchored_is_refused(pattern):
    with pytest.raises(ValueError, match="--cors-allowed-origins has an invalid regular expression"):
        Tuning(cors_allowed_origins=(pattern,))
