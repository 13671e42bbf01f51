"""A kubelet asks for the tokens of its pods."""

from kube.api.types.authentication_v1 import TokenRequestStatus
from kube.api.types.core_v1 import Pod, PodSpec, ServiceAccountTokenProjection
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.pod_token import request_pod_token
from kube.client.typed import TypedClient


class Transport:
    async def call(self, request):
        self.request = request
        return type(request.body)(status=TokenRequestStatus(token="t"))


async def test_the_token_is_for_the_pods_service_account_and_bound_to_the_pod():
    transport = Transport()
    pod = Pod(
        metadata=ObjectMeta(name="web", namespace="ns", uid="u"), spec=PodSpec(service_account_name="robot")
    )
    volume = ServiceAccountTokenProjection(audience="vault", expiration_seconds=3607, path="token")
    assert (await request_pod_token(TypedClient(transport), pod, volume)).token == "t"
    request, spec = transport.request, transport.request.body.spec
    assert (request.namespace, request.name, request.subresource) == ("ns", "robot", "token")
    assert (spec.audiences, spec.expiration_seconds) == (("vault",), 3607)
    assert (spec.bound_object_ref.kind, spec.bound_object_ref.name, spec.bound_object_ref.uid) == (
        "Pod",
        "web",
        "u",
    )
