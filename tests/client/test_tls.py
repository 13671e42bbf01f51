"""Certificates that kubectl accepts are accepted."""

import ssl

import pytest
from http_server import HTTPServer
from memory_api import MemoryApi

from kube.api.types.core_v1 import Pod
from kube.client.errors import ConnectionFailedError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.connection import Connection
from kube.sdk.client import Client
from tests.client.issuer import Issuer


@pytest.fixture(autouse=True)
def strict(monkeypatch):
    """Python checks certificates strictly since 3.13."""
    create = ssl.create_default_context

    def stricter(*arguments, **options):
        context = create(*arguments, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", stricter)


async def pods(server: HTTPServer, authority: bytes) -> int:
    transport = HTTPTransport(Connection(server.url, ca=authority))
    async with Client(transport, resources=server.api.resources) as client:
        return len((await client.list(Pod)).items)


async def test_a_ca_without_key_usage_is_accepted(tmp_path):
    root = Issuer("root")
    async with HTTPServer(MemoryApi()).serve(root.server(tmp_path)) as server:
        assert await pods(server, root.pem) == 0


async def test_an_intermediate_certificate_may_be_the_only_anchor(tmp_path):
    root = Issuer("root")
    intermediate = Issuer("intermediate", root)
    async with HTTPServer(MemoryApi()).serve(intermediate.server(tmp_path)) as server:
        assert await pods(server, intermediate.pem) == 0
        with pytest.raises(ConnectionFailedError, match="certificate verify failed"):
            await pods(server, Issuer("root").pem)
