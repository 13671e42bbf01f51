"""The token that a pod finds in a projected volume: for its service account, and valid as long as the pod exists."""

from kube.api.types.authentication_v1 import (
    BoundObjectReference,
    TokenRequest,
    TokenRequestSpec,
    TokenRequestStatus,
)
from kube.api.types.core_v1 import Pod, ServiceAccount, ServiceAccountTokenProjection
from kube.client.typed import TypedClient


async def pod_token(
    client: TypedClient, pod: Pod, projection: ServiceAccountTokenProjection
) -> TokenRequestStatus:
    """The token and the time when it expires. A kubelet asks again after four fifths of this time. Raises ApiError."""
    meta = pod.metadata
    spec = TokenRequestSpec(
        audiences=(projection.audience,) if projection.audience else (),
        expiration_seconds=projection.expiration_seconds,
        bound_object_ref=BoundObjectReference(kind="Pod", api_version="v1", name=meta.name, uid=meta.uid),
    )
    answer: TokenRequest = await client.create_subresource(
        ServiceAccount,
        pod.spec.service_account_name,
        "token",
        TokenRequest(spec=spec),
        namespace=meta.namespace,
    )
    return answer.status
