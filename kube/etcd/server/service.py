"""The base class of etcd's gRPC services, which provides method dispatch and response headers."""

import re
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, ClassVar, Final

from kube.etcd.protobuf import messages
from kube.etcd.protobuf.descriptors import methods_by_path
from kube.etcd.server.calls import GrpcMethod
from kube.store.local import LocalStore

_CAMEL_CASE_BOUNDARY: Final = re.compile("(?<=[a-z])(?=[A-Z])")
"""Matches word boundaries in a CamelCase name such as HashKV."""


class GrpcService:
    """A gRPC service. ``name`` is its fully qualified protobuf name."""

    name: ClassVar[str]

    def __init__(self, store: LocalStore) -> None:
        self.store = store

    def get_rpc_handler(self, method: str) -> Callable[[Any], Awaitable[Any]]:
        """Returns the handler for an RPC, which is the method with the RPC's name in snake case."""
        handler: Callable[[Any], Awaitable[Any]] = getattr(
            self, _CAMEL_CASE_BOUNDARY.sub("_", method).lower()
        )
        return handler

    def endpoints(self) -> dict[str, GrpcMethod]:
        return {
            method.path: GrpcMethod(
                method.path,
                method.request,
                self.get_rpc_handler(method.name),
                is_streaming=method.streams_requests or method.streams_responses,
            )
            for method in methods_by_path().values()
            if method.service == self.name
        }

    def fill_header(self, header: messages.ResponseHeader, revision: int) -> None:
        store = self.store
        header.cluster_id = store.cluster_id
        header.member_id = store.member_id
        header.revision = revision
        header.raft_term = store.raft_term

    def header(self, revision: int) -> messages.ResponseHeader:
        header = messages.ResponseHeader()
        self.fill_header(header, revision)
        return header

    async def build_current_response_header(self) -> messages.ResponseHeader:
        """Returns a response header with this member's current revision."""
        return self.header((await self.store.status()).revision)


def collect_grpc_methods_by_path(services: Iterable[GrpcService]) -> dict[str, GrpcMethod]:
    return {path: each for service in services for path, each in service.endpoints().items()}
