"""The server of a component that runs alone shows its metrics to users who may read them."""

import json
import ssl
from contextlib import asynccontextmanager

import aiohttp
import pytest

from kube import Cluster
from kube.actors.component_api import ComponentHttpsServer
from kube.api.types.authentication_v1 import UserInfo
from kube.base.clock import LoopClock
from kube.base.metrics import Metrics
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient
from tests.store.servers import free_port

USERS = {"root": UserInfo(username="root", groups=("system:masters",)), "jane": UserInfo(username="jane")}
pytestmark = pytest.mark.kube_cluster(nodes=0, controllers=(), listen=("127.0.0.1", 0), tokens=USERS)


@asynccontextmanager
async def served(cluster: Cluster, tmp_path, clock=None):
    """Gives a function that requests a page with a token, or with the administrator's certificate."""
    port = free_port()
    connection, metrics = cluster.kubeconfig().connection(), Metrics()
    metrics.counter("things_total", "Things.").get_or_create_series().inc()
    transport = HTTPTransport(connection, metrics=metrics)
    clock = clock or cluster.system.clock
    api = ComponentHttpsServer(TypedClient(transport), metrics, clock, connection.ca, None)
    await api.listen("127.0.0.1", port)
    files = [tmp_path / name for name in ("crt", "key")]
    for file, data in zip(files, (connection.client_certificate, connection.client_key), strict=True):
        file.write_bytes(data)

    async def get(page: str, token: str = "", *, certified: bool = False) -> tuple[int, str]:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        if certified:
            tls.load_cert_chain(*files)
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        url = f"https://127.0.0.1:{port}/{page}"
        async with aiohttp.ClientSession(headers=headers) as session, session.get(url, ssl=tls) as answer:
            return answer.status, await answer.text()

    try:
        yield get
    finally:
        await api.aclose()
        await transport.aclose()


async def test_reading_metrics_requires_authorization(kube_cluster: Cluster, tmp_path) -> None:
    async with served(kube_cluster, tmp_path) as get:
        assert await get("healthz") == (200, "ok")
        for token, user in {"": "system:anonymous", "jane": "jane"}.items():
            status, answer = await get("metrics", token)
            refusal = f'forbidden: User "{user}" cannot get path "/metrics"'
            assert (status, json.loads(answer)["message"]) == (403, refusal)
        assert (await get("metrics", "wrong"))[0] == 401
        status, answer = await get("metrics", "root")
        assert status == 200
        assert "things_total 1.0" in answer.splitlines()
        assert 'git_version="v1.' in answer
        assert 'rest_client_requests_total{code="201"' in answer  # it has asked who the users are
        assert (await get("other", "root"))[0] == 404
        assert (await get("metrics", certified=True))[0] == 200


async def test_an_expired_certificate_does_not_make_a_request_anonymous(
    kube_cluster: Cluster, tmp_path
) -> None:
    async with served(kube_cluster, tmp_path, LoopClock(4e9)) as get:
        assert (await get("metrics", certified=True))[0] == 401
        assert (await get("metrics", "root", certified=True))[0] == 200
