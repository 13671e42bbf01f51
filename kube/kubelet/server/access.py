"""Authenticates and authorizes clients of the kubelet API, by delegating both decisions to the API server.

Source of the semantics: pkg/kubelet/server/auth.go.
"""

from typing import Final

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.authorization_v1 import ResourceAttributes
from kube.base.clock import Clock
from kube.client.reviews import DelegatingAuth
from kube.client.typed import TypedClient

_VERBS: Final = frozendict(
    {"POST": "create", "GET": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
)
_SUBRESOURCES: Final = frozendict(
    {
        "pods": ("pods", "proxy"),
        "runningpods": ("pods", "proxy"),
        "healthz": ("healthz", "proxy"),
        "configz": ("configz", "proxy"),
        "flagz": ("configz",),
        "statusz": ("statusz",),
        "stats": ("stats",),
        "metrics": ("metrics",),
        "logs": ("log",),
        "checkpoint": ("checkpoint",),
    }
)
"""Maps the first segment of a request path to the Node subresources that authorize the request. Permission
for one of them is enough. Paths that are not listed need ``nodes/proxy``.
"""


def subresources_for_path(path: str) -> tuple[str, ...]:
    return _SUBRESOURCES.get(path.split("/")[1] if "/" in path else "", ("proxy",))


class KubeletAuth(DelegatingAuth):
    """Checks kubelet API requests by creating TokenReviews and SubjectAccessReviews, which every node is
    allowed to do.
    """

    def __init__(self, client: TypedClient, node: str, clock: Clock) -> None:
        super().__init__(client, clock)
        self._node = node

    async def authorize_request(self, user: UserInfo, method: str, path: str) -> str:
        """Returns the Forbidden message if the user may not make the request, or an empty string. Raises ApiError."""
        verb, wanted = _VERBS.get(method, ""), subresources_for_path(path)
        for subresource in wanted:
            what = ResourceAttributes(
                verb=verb, version="v1", resource="nodes", subresource=subresource, name=self._node
            )
            if await self.is_authorized(user, what):
                return ""
        listed = " ".join(wanted)
        return f"Forbidden (user={user.username}, verb={verb}, resource=nodes, subresource(s)=[{listed}])\n"
