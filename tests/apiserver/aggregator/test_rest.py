"""Components of the process read what extension servers have."""

import time
from collections.abc import AsyncIterator

import pytest
from msgspec.structs import replace

from kube.api.resources import build_builtin_resource_table
from kube.api.resources.extension import POD_METRICS, RESOURCE_LIST
from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec, ServiceReference
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Service, ServiceSpec
from kube.apimachinery.errors import ApiError, is_not_found
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.aggregator.extension_server import ExtensionServer
from kube.apiserver.aggregator.rest import DiscoveryRestHandler, ExtensionServerRestHandler
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.local import LocalTransport
from kube.apiserver.pki import FRONT_PROXY, CertificateAuthority
from kube.apiserver.registry.api_services import with_available_condition
from kube.apiserver.registry.rest import Registry, ResourceHandlers
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.services import ServiceResolver
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.client.interface import ApiRequest, RequestOptions
from kube.client.typed import TypedClient
from tests.apiserver.aggregator.test_availability import Objects
from tests.apiserver.webhook.servers import answer, serve

AUTHORITY = CertificateAuthority.create(SeededRandom(2), FRONT_PROXY)
METRICS = b"""{"kind": "PodMetricsList", "apiVersion": "metrics.k8s.io/v1beta1", "metadata": {}, "items": [
    {"metadata": {"name": "web"}, "containers": [{"name": "main", "usage": {"cpu": "250m"}}]}]}"""
LIST = ApiRequest(
    verb="list", resource=POD_METRICS, namespace="default", options=RequestOptions(label_selector="app=web")
)


class Extension:
    """An extension server, and the transport of a component. ``reply`` is what it answers."""

    def __init__(self) -> None:
        self.reply = answer(METRICS, "200 OK", "Content-Type: application/json")
        self.server: ExtensionServer | None = None
        registry = Registry(build_builtin_resource_table())
        rest = ExtensionServerRestHandler(lambda _group, _version: self.server)
        registry.install(ResourceHandlers(resource=POD_METRICS, rest=rest))
        registry.install(ResourceHandlers(resource=RESOURCE_LIST, rest=DiscoveryRestHandler(registry.table)))
        verbs = VerbDispatcher(
            registry, ALLOW_ALL, AdmissionChain(), clock=SystemClock(), chance=SeededRandom(1)
        )
        self.transport = LocalTransport(verbs, UserInfo(username="scaler"))


@pytest.fixture
async def extension() -> AsyncIterator[Extension]:
    found = Extension()

    async def reply(_):
        return found.reply

    async with serve(reply, ("metrics.ns.svc",), AUTHORITY.certificate) as server:
        service = Service(
            metadata=ObjectMeta(name="metrics"),
            spec=ServiceSpec(type="ExternalName", external_name="localhost"),
        )
        client = WebhookClient(ServiceResolver(Objects(service), Objects(), SeededRandom(1)))
        reference = ServiceReference(namespace="ns", name="metrics", port=server.port)
        spec = APIServiceSpec(
            group="metrics.k8s.io", version="v1beta1", service=reference, ca_bundle=server.ca
        )
        api_service = APIService(metadata=ObjectMeta(name="v1beta1.metrics.k8s.io"), spec=spec)
        identity = AUTHORITY.issue_client_cert("front-proxy-client", (), time.time())
        found.server = ExtensionServer(
            with_available_condition(api_service, ("True", "Passed", ""), 0.0), client, identity
        )
        yield found
        await client.aclose()
        for request in server.received:
            assert request.headers["x-remote-user"] == "scaler"
            assert request.target.startswith("/apis/metrics.k8s.io/v1beta1/namespaces/default/pods")
            assert (request.method, request.target.partition("?")[2]) in (
                ("GET", "labelSelector=app%3Dweb"),
                ("DELETE", ""),
            )


async def test_lists_are_read(extension):
    (found,) = (await extension.transport.call(LIST)).items
    assert (found.metadata.name, found.containers[0].usage) == ("web", {"cpu": "250m"})


async def test_the_objects_of_a_namespace_are_deleted(extension):
    row = replace(POD_METRICS, verbs=("deletecollection",))
    deletion = DeleteOptions(propagation_policy="Background")
    request = ApiRequest(
        verb="deletecollection", resource=row, namespace="default", options=RequestOptions(delete=deletion)
    )
    assert [each.metadata.name for each in (await extension.transport.call(request)).items] == ["web"]


async def test_discovery_documents_are_read_like_objects(extension):
    client = TypedClient(extension.transport)
    found = await client.get(RESOURCE_LIST, "v1", namespace="batch")
    assert {each.name for each in found.resources} >= {"jobs", "cronjobs"}
    assert RESOURCE_LIST.path("batch", "v1") == "/apis/batch/v1"


async def test_errors_of_the_server_are_passed_on(extension):
    extension.reply = answer(b"not today", "403 Forbidden", "Content-Type: text/plain")
    with pytest.raises(ApiError, match="not today"):
        await extension.transport.call(LIST)


@pytest.mark.parametrize(
    ("body", "content_type", "code"),
    [
        (b"404 page not found", "text/plain", 503),
        (
            b'{"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 404}',
            "application/json",
            404,
        ),
    ],
)
async def test_only_a_status_means_that_something_is_gone(extension, body, content_type, code):
    extension.reply = answer(body, "404 Not Found", f"Content-Type: {content_type}")
    with pytest.raises(ApiError) as raised:
        await extension.transport.call(LIST)
    assert raised.value.code == code


async def test_an_unhealthy_or_missing_server_gives_an_error(extension):
    extension.server.service = with_available_condition(
        extension.server.service, ("False", "FailedDiscovery", ""), 0.0
    )
    with pytest.raises(ApiError, match="unable to handle the request"):
        await extension.transport.call(LIST)
    extension.server = None
    with pytest.raises(ApiError) as caught:
        await extension.transport.call(LIST)
    assert is_not_found(caught.value)
