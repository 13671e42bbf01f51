"""etcd's Auth service for a store without users: authentication is off, and can't be turned on.

Access is controlled by TLS client certificates. Each method responds like an etcd that has no users or roles.
Methods that would create a user or role are not implemented.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final, NoReturn

from kube.etcd.protobuf import messages
from kube.etcd.server.service import GrpcService
from kube.etcd.server.status import RpcError
from kube.store.errors import StoreErrorCode

_NO_USERS: Final = (
    StoreErrorCode.UNIMPLEMENTED,
    "etcdserver: users and roles are not supported: restrict clients by certificate",
)
_NO_USER: Final = (StoreErrorCode.FAILED_PRECONDITION, "etcdserver: user name not found")
_NO_ROLE: Final = (StoreErrorCode.FAILED_PRECONDITION, "etcdserver: role name not found")
_ERROR_STATUS_BY_METHOD: Final = frozendict(
    {
        "AuthEnable": (StoreErrorCode.FAILED_PRECONDITION, "etcdserver: root user does not exist"),
        "Authenticate": (StoreErrorCode.FAILED_PRECONDITION, "etcdserver: authentication is not enabled"),
        "UserAdd": _NO_USERS,
        "UserGet": _NO_USER,
        "UserDelete": _NO_USER,
        "UserChangePassword": _NO_USER,
        "UserGrantRole": _NO_USER,
        "UserRevokeRole": _NO_USER,
        "RoleAdd": _NO_USERS,
        "RoleGet": _NO_ROLE,
        "RoleDelete": _NO_ROLE,
        "RoleGrantPermission": _NO_ROLE,
        "RoleRevokePermission": _NO_ROLE,
    }
)


class AuthService(GrpcService):
    name = "etcdserverpb.Auth"

    def get_rpc_handler(self, method: str) -> Callable[[Any], Awaitable[Any]]:
        response = _ERROR_STATUS_BY_METHOD.get(method)
        return (
            super().get_rpc_handler(method)
            if response is None
            else partial(self.raise_canned_rpc_error, response)
        )

    async def raise_canned_rpc_error(self, response: tuple[StoreErrorCode, str], request: Any) -> NoReturn:  # noqa: ARG002  # handler signature
        raise RpcError(*response)

    async def auth_status(self, request: messages.AuthStatusRequest) -> messages.AuthStatusResponse:  # noqa: ARG002  # handler signature
        return messages.AuthStatusResponse(
            header=await self.build_current_response_header(), enabled=False, authRevision=1
        )

    async def auth_disable(self, request: messages.AuthDisableRequest) -> messages.AuthDisableResponse:  # noqa: ARG002  # handler signature
        return messages.AuthDisableResponse(header=await self.build_current_response_header())

    async def user_list(self, request: messages.AuthUserListRequest) -> messages.AuthUserListResponse:  # noqa: ARG002  # handler signature
        return messages.AuthUserListResponse(header=await self.build_current_response_header())

    async def role_list(self, request: messages.AuthRoleListRequest) -> messages.AuthRoleListResponse:  # noqa: ARG002  # handler signature
        return messages.AuthRoleListResponse(header=await self.build_current_response_header())
