"""The TLS settings of extenders."""

import time

import pytest
from aiohttp import web

from kube.actors.scheduler.extender_client import ExtenderClient
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.scheduler.extenders import Extender, ExtenderError, TLSConfig


async def test_two_extenders_at_one_address_have_their_own_authorities():
    ours, other = (CertificateAuthority.create(time.time(), SeededRandom(seed)) for seed in (1, 2))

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
