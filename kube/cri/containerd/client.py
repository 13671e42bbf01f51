"""A gRPC client for a CRI socket.

gRPC reconnects automatically after the runtime restarts. Until then, calls fail immediately and the kubelet
retries them. The deadlines and connection parameters come from k8s.io/cri-client.
"""

from collections.abc import AsyncIterator
from typing import Any, Final

from kube.base.extras import build_pip_install_command
from kube.cri.containerd.messages import encode_positional_protobuf_message
from kube.cri.interface import RuntimeNotFoundError, RuntimeServiceError

try:
    import grpc
    import grpc.aio
except ImportError:
    raise ImportError(
        f"CRI's gRPC API needs grpcio: {build_pip_install_command('grpcio')}", name="grpc"
    ) from None

REQUEST_SECONDS: Final = 120.0
"""The default timeout of a CRI call, like the kubelet's runtimeRequestTimeout."""
_MAX_MESSAGE: Final = 16 * 1024 * 1024
_OPTIONS: Final = (
    ("grpc.default_authority", "localhost"),  # Go servers reject a socket path as authority
    ("grpc.max_receive_message_length", _MAX_MESSAGE),
    ("grpc.initial_reconnect_backoff_ms", 100),
    # Despite its name, this option is the timeout of one connection attempt.
    ("grpc.min_reconnect_backoff_ms", 5_000),
    ("grpc.max_reconnect_backoff_ms", 3_000),
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),  # each node has its own connection
)


class CRICallError(RuntimeServiceError):
    """A failed CRI call. ``code`` is the gRPC status as Go spells it, and ``detail`` is the runtime's message."""

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(f"rpc error: code = {code} desc = {detail}")
        self.code = code
        self.detail = detail


class CRIObjectNotFoundError(CRICallError, RuntimeNotFoundError):
    """The runtime has no such sandbox, container or image."""


class ContainerdClient:
    def __init__(self) -> None:
        self._channel: grpc.aio.Channel | None = None

    def open(self, endpoint: str) -> None:
        """Sets the endpoint, such as ``unix:///run/containerd/containerd.sock``. The connection is made on
        the first RPC.
        """
        self._channel = grpc.aio.insecure_channel(endpoint, _OPTIONS)

    def _get_channel(self) -> grpc.aio.Channel:
        """Returns the gRPC channel. Raises CRICallError if `open` has not been called."""
        if self._channel is None:
            raise CRICallError("Unavailable", "the runtime has not been started")
        return self._channel

    async def call(self, method: str, *arguments: object, seconds: float | None = REQUEST_SECONDS) -> bytes:
        """Calls ``Service/Method`` and returns the encoded response. The arguments are the request's fields
        in field number order.

        Raises CRICallError.
        """
        send: Any = self._get_channel().unary_unary(f"/runtime.v1.{method}")
        try:
            response: bytes = await send(encode_positional_protobuf_message(*arguments), timeout=seconds)
        except grpc.aio.AioRpcError as error:
            raise _to_call_error(error) from None
        return response

    async def stream(self, method: str) -> AsyncIterator[bytes]:
        """Yields the messages of a parameterless streaming method until the connection closes. Raises CRICallError."""
        listen: Any = self._get_channel().unary_stream(f"/runtime.v1.{method}")
        call = listen(b"")
        try:
            async for message in call:
                yield message
        except grpc.aio.AioRpcError as error:
            raise _to_call_error(error) from None
        finally:
            call.cancel()

    async def aclose(self) -> None:
        if self._channel is not None:
            await self._channel.close()


def _to_call_error(error: grpc.aio.AioRpcError) -> CRICallError:
    code = error.code()
    name = "Canceled" if code is grpc.StatusCode.CANCELLED else code.name.title().replace("_", "")
    detail = error.details() or ""
    if code is grpc.StatusCode.DEADLINE_EXCEEDED and detail == "Deadline Exceeded":
        detail = "context deadline exceeded"
    return (CRIObjectNotFoundError if code is grpc.StatusCode.NOT_FOUND else CRICallError)(name, detail)
