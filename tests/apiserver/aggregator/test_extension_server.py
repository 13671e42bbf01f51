"""Extension servers learn who the user is from the API server alone."""

import time
from collections.abc import AsyncIterator

import pytest
from multidict import CIMultiDict

from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec, ServiceReference
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Service, ServiceSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.aggregator.extension_server import ExtensionServer
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.apiserver.pki import FRONT_PROXY, CertificateAuthority
from kube.apiserver.registry.api_services import with_available_condition
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.services import ServiceResolver
from kube.base.chance import SeededRandom
from tests.apiserver.aggregator.test_availability import Objects
from tests.apiserver.webhook.servers import HTTPSServer, answer, serve

AUTHORITY = CertificateAuthority.create(SeededRandom(2), FRONT_PROXY)


@pytest.fixture
async def server() -> AsyncIterator[HTTPSServer]:
    async def reply(_):
        return answer(b"{}", "200 OK", "Content-Type: application/json")

    async with serve(reply, ("metrics.ns.svc",), AUTHORITY.certificate) as found:
        yield found


@pytest.mark.parametrize("sends_uid", [False, True])
async def test_the_client_cannot_name_its_user(server, sends_uid):
    service = Service(
        metadata=ObjectMeta(name="metrics"), spec=ServiceSpec(type="ExternalName", external_name="localhost")
    )
    client = WebhookClient(ServiceResolver(Objects(service), Objects(), SeededRandom(1)))
    reference = ServiceReference(namespace="ns", name="metrics", port=server.port)
    spec = APIServiceSpec(group="m", version="v1", service=reference, ca_bundle=server.ca)
    api_service = APIService(metadata=ObjectMeta(name="v1.m"), spec=spec)
    forged = CIMultiDict(
        {
            "X-Remote-Group": "system:masters",
            "X-Remote-Extra-a": "b",
            "Impersonate-User": "x",
            "Authorization": "Bearer t",
        }
    )
    request = HttpRequest("GET", "/apis/m/v1/nodes?limit=1", forged)
    request.complete = True
    extension = ExtensionServer(
        api_service,
        client,
        AUTHORITY.issue_client_cert("front-proxy-client", (), time.time()),
        sends_uid=sends_uid,
    )
    refused = await extension.forward(request, UserInfo(username="jane"))
    assert refused.status == 503, "it has not been found available"
    extension.service = with_available_condition(api_service, ("True", "Passed", ""), 0.0)
    user = UserInfo(username="jane", uid="7", extra={"example.com/a b": ("1",)})
    reply = await extension.forward(request, user)
    await client.aclose()
    assert isinstance(reply, HttpResponse)
    assert (reply.status, reply.body) == (200, b"{}")
    [received] = server.received
    assert received.target == "/apis/m/v1/nodes?limit=1"
    named = {
        name: value
        for name, value in received.headers.items()
        if name.startswith(("x-remote", "imp", "auth"))
    }
    assert named.pop("x-remote-uid", None) == ("7" if sends_uid else None)
    assert named == {"x-remote-user": "jane", "x-remote-extra-example.com%2fa%20b": "1"}
