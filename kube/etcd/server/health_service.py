"""gRPC's health service (``grpc.health.v1``). As in etcd, the whole server is healthy while there is a leader."""

from collections.abc import Callable

from kube.base.unpatched import asyncio
from kube.etcd.protobuf import messages
from kube.etcd.server.calls import StreamingCall
from kube.etcd.server.service import GrpcService
from kube.etcd.server.status import RpcError
from kube.store.errors import StoreErrorCode
from kube.store.local import LocalStore


class HealthService(GrpcService):
    """The gRPC health service. ``healthy`` returns the current state, and ``changed`` returns a future that
    resolves when the state may have changed.
    """

    name = "grpc.health.v1.Health"

    def __init__(
        self,
        store: LocalStore,
        healthy: Callable[[], bool],
        changed: Callable[[], asyncio.Future[None]],
    ) -> None:
        super().__init__(store)
        self._healthy = healthy
        self._changed = changed

    def _serving_status(self) -> int:
        status = messages.HealthCheckResponse
        return status.SERVING if self._healthy() else status.NOT_SERVING

    async def check(self, request: messages.HealthCheckRequest) -> messages.HealthCheckResponse:
        if request.service:
            raise RpcError(StoreErrorCode.NOT_FOUND, "unknown service")
        return messages.HealthCheckResponse(status=self._serving_status())

    async def watch(self, call: StreamingCall) -> None:
        """Sends the status now and whenever it changes."""
        async for request in call:
            if request.service:
                unknown = messages.HealthCheckResponse(status=messages.HealthCheckResponse.SERVICE_UNKNOWN)
                await call.send(unknown)
                return
            last = None
            while True:
                changed = self._changed()
                if (status := self._serving_status()) != last:
                    last = status
                    await call.send(messages.HealthCheckResponse(status=status))
                await asyncio.shield(changed)
