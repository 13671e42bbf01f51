"""Calls to extenders over HTTP."""

import time

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from kube import Cluster
from kube.actors.scheduler.extender_client import ExtenderClient
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.scheduler.extenders import Extender, ExtenderError, TLSConfig
from tests.cri.programs.workloads import build_pod


async def test_two_extenders_at_one_address_have_their_own_cas():
    ours, other = (CertificateAuthority.create(SeededRandom(seed)) for seed in (1, 2))

    async def answer(_request):
        return web.json_response({})

    app = web.Application()
    app.router.add_post("/filter", answer)
    runner = web.AppRunner(app)
    await runner.setup()
    context = create_server_context(ours.issue_server_cert(time.time(), ["127.0.0.1"]), ours.certificate)
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context)
    await site.start()
    url = f"https://127.0.0.1:{site._server.sockets[0].getsockname()[1]}"
    trusting, wary = (
        Extender(url, tls_config=TLSConfig(ca_data=authority.certificate)) for authority in (ours, other)
    )
    client = ExtenderClient([trusting, wary])
    try:
        assert await client.send(trusting, "filter", b"{}") == b"{}"
        with pytest.raises(ExtenderError, match="certificate verify failed"):
            await client.send(wary, "filter", b"{}")
    finally:
        await client.aclose()
        await runner.cleanup()


async def test_a_pod_that_is_deleted_during_a_call_leaves_its_room_to_the_next():
    async def approve(request):
        asked = await request.json()
        if asked["Pod"]["metadata"]["name"] == "first":
            await cluster.client.delete("pod/first")
            await cluster.client.create(build_pod("second", ports=ports))
            await cluster.client.wait_for("pod/second", "create")
        return web.json_response({"NodeNames": asked["NodeNames"]})

    ports = [{"containerPort": 80, "hostPort": 80}]
    async with RawTestServer(approve) as server:
        extender = {"urlPrefix": str(server.make_url("")), "filterVerb": "filter", "nodeCacheCapable": True}
        async with Cluster(scheduler_config={"extenders": [extender]}) as cluster:
            await cluster.client.create(build_pod("first", ports=ports))
            assert (await cluster.client.wait_for("pod/second")).spec.node_name == "node-0"
