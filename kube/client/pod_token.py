"""Requests the ServiceAccount token for a pod's projected volume. The token is bound to the pod's lifetime."""

from kube.api.types.authentication_v1 import (
    BoundObjectReference,
    TokenRequest,
    TokenRequestSpec,
    TokenRequestStatus,
)
from kube.api.types.core_v1 import Pod, ServiceAccount, ServiceAccountTokenProjection
from kube.client.typed import TypedClient


async def request_pod_token(
    client: TypedClient, pod: Pod, projection: ServiceAccountTokenProjection
) -> TokenRequestStatus:
    """Returns the token and its expiry time. A kubelet refreshes it after 80% of its lifetime. Raises ApiError."""
    meta = pod.metadata
    spec = TokenRequestSpec(
        audiences=(projection.audience,) if projection.audience else (),
        expiration_seconds=projection.expiration_seconds,
        bound_object_ref=BoundObjectReference(kind="Pod", api_version="v1", name=meta.name, uid=meta.uid),
    )
    response: TokenRequest = await client.create_subresource(
        ServiceAccount,
        pod.spec.service_account_name,
        "token",
        TokenRequest(spec=spec),
        namespace=meta.namespace,
    )
    return response.status
