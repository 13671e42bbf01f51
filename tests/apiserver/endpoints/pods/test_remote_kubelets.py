"""The API server's own requests to a kubelet are valid HTTP/1.1."""

from multidict import CIMultiDict

from kube.api.types.core_v1 import Node, PodLogOptions
from kube.apimachinery.serializer import decode
from kube.apiserver.endpoints.pods.remote_kubelets import RemoteKubelets
from kube.apiserver.http.messages import HttpRequest
from kube.apiserver.registry.pods.streams import PodStream
from kube.apiserver.webhook.tls import TlsConfig
from tests.apiserver.webhook.servers import answer, serve


async def test_requests_name_the_kubelets_host():
    async def reply(_):
        return answer(b"a line")

    class Nodes:
        async def get(self, *_):
            status = b'"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}]'
            endpoints = b'"daemonEndpoints": {"kubeletEndpoint": {"Port": %d}}' % server.port
            return decode(Node, b'{"status": {%s, %s}}' % (status, endpoints))

    async with serve(reply) as server:
        kubelets = RemoteKubelets(Nodes(), lambda: TlsConfig(ca=server.ca))
        request = HttpRequest("GET", "/", CIMultiDict())
        request.mark_body_complete()
        pod = PodStream(
            node="far", namespace="default", name="web", container="main", options=PodLogOptions()
        )
        assert [piece async for piece in await kubelets.container_logs(request, pod)] == [b"a line"]
        assert (await kubelets.proxy_request(request, "far", "/stats/summary")).status == 200
    assert [each.headers["host"] for each in server.received] == [f"127.0.0.1:{server.port}"] * 2
