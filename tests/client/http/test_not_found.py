"""Only the API server's own 404 means that something is gone."""

import asyncio
from contextlib import asynccontextmanager
from types import SimpleNamespace

import aiohttp
import pytest
from aiohttp import web

from kube import ApiError, Client, Cluster, Informer, Kubeconfig, NotFoundError
from kube.api.resources.extension import POD_METRICS
from kube.base.wire import pem
from kube.client.http.codec import decode_response
from kube.client.interface import ApiRequest

CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: PLURAL.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {kind: KIND, plural: PLURAL}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
OBJECTS = {
    "configmaps": "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
    "roles": "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}}",
    "cakes": "{apiVersion: shop.example/v1, kind: Cake, metadata: {name: a}}",
}


def build_crd(kind):
    return CRD.replace("KIND", kind).replace("PLURAL", f"{kind.lower()}s")


@asynccontextmanager
async def behind_gateway():
    """The gateway answers the next ``outage`` requests itself. Its watches end at once, so that informers list."""
    manifests = [build_crd("Cake"), *OBJECTS.values()]
    async with Cluster(nodes=0, listen=("127.0.0.1", 0), manifests=manifests) as cluster:
        connection = cluster.kubeconfig().connection()
        tls = pem.create_client_tls_context(connection.ca)
        pem.load_cert_chain_from_pem(tls, connection.client_certificate, connection.client_key)
        gateway = SimpleNamespace(cluster=cluster, outage=0, refused_lists=asyncio.Queue())

        async def forward(request):
            if "watch" in request.query:
                return web.Response(status=500)
            if gateway.outage:
                gateway.outage -= 1
                if request.path.endswith("/cakes"):
                    gateway.refused_lists.put_nowait(request.path)
                return web.Response(status=404, text="404 page not found\n")
            async with session.request(request.method, cluster.url + request.path_qs, ssl=tls) as answer:
                return web.Response(
                    status=answer.status, body=await answer.read(), content_type=answer.content_type
                )

        runner = web.ServerRunner(web.Server(forward))
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0).start()
        server = {"server": f"http://127.0.0.1:{runner.addresses[0][1]}"}
        config = Kubeconfig({"c": server}, {}, {"c": {"cluster": "c"}}, "c")
        try:
            async with aiohttp.ClientSession() as session, Client.from_kubeconfig(config) as gateway.client:
                await gateway.client.get("cakes", "a")
                yield gateway
        finally:
            await runner.cleanup()


@pytest.mark.parametrize("outage", [1, 2, 100], ids=["one request", "two requests", "it lasts"])
async def test_a_gateways_404_is_an_outage_and_not_a_missing_object(outage):
    async with behind_gateway() as gateway:
        for resource in OBJECTS:
            for call in (gateway.client.get, gateway.client.delete):
                gateway.outage = outage
                with pytest.raises(ApiError, match="not as an API server does") as raised:
                    await call(resource, "a", missing_ok=True)
                assert raised.value.code == 503


@pytest.mark.parametrize("others", [[], ["Pie"]], ids=["its group is gone", "its group remains"])
async def test_a_missing_object_and_a_deleted_crd_are_not_found(others):
    async with behind_gateway() as gateway:
        for resource in OBJECTS:
            assert await gateway.client.get(resource, "b", missing_ok=True) is None
        for kind in others:
            await gateway.cluster.client.apply(build_crd(kind))
        await gateway.cluster.client.delete("crd/cakes.shop.example")
        await gateway.cluster.client.wait_for_deletion("crd/cakes.shop.example")
        with pytest.raises(NotFoundError):
            await gateway.client.get("cakes", "a")


@pytest.mark.long
async def test_an_informer_keeps_its_objects_while_a_gateway_answers_404():
    deleted = []
    async with behind_gateway() as gateway, Informer(gateway.client, "cakes") as informer:
        informer.add_handler(delete=deleted.append)
        await informer.wait_synced(30)
        gateway.outage = 1000
        for _ in range(2):  # the second list shows that the informer has handled the first one's failure
            await asyncio.wait_for(gateway.refused_lists.get(), 60)
        assert (deleted, len(informer.lister.list())) == ([], 1)


@pytest.mark.parametrize("verb", ["list", "get", "delete"])
def test_a_gateways_empty_success_is_no_answer(verb):
    with pytest.raises(ApiError, match="is not a Kubernetes object"):
        decode_response(ApiRequest(verb=verb, resource=POD_METRICS), b'{"status": "ok"}')
