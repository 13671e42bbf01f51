"""Picks etcd endpoints round-robin, and skips those that failed recently while others are available."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, Final

import grpc
import grpc.aio

from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.concurrency.tasks import wait_for_task
from kube.base.paths import expand_path
from kube.base.wire import pem
from kube.etcd.client.config import Etcd3Config, EtcdURLError
from kube.etcd.protobuf.descriptors import GrpcMethod, methods_by_path

_BACKOFF: Final = Backoff(initial=0.1, cap=2.0)
"""The back-off after an endpoint fails. The endpoint is avoided during that time, unless all endpoints are
backing off.
"""

_OPTIONS: Final = (
    ("grpc.enable_retries", 0),  # only this client knows which requests are safe to retry
    ("grpc.max_receive_message_length", -1),
    ("grpc.max_send_message_length", -1),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 1_000),  # gRPC also uses this as the connect timeout
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.keepalive_time_ms", 10_000),  # etcd rejects pings more frequent than every 5 s
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.enable_http_proxy", 0),  # grpc would use a proxy even for localhost
    ("grpc.use_local_subchannel_pool", 1),  # don't share connections with other gRPC channels in this process
)


_KEEP_ALIVE: Final = "/etcdserverpb.Lease/LeaseKeepAlive"
_STATUS_TASK: Final = "_AioCall._handle_status_once_received"
_SETTLE_SECONDS: Final = 0.2


class Endpoint:
    """The connection to one etcd member. After a failure, it backs off until the monotonic time ``retry_at``."""

    def __init__(self, address: str, channel: grpc.aio.Channel) -> None:
        self.address = address
        self.channel = channel
        self.failures = 0
        self.retry_at = 0.0
        self._calls: dict[str, Callable[..., Any]] = {}

    def get_stub(self, path: str) -> Callable[..., Any]:
        """Returns the gRPC stub for ``/package.Service/Method``."""
        call = self._calls.get(path)
        if call is None:
            method = methods_by_path()[path]
            call = self._calls[path] = self._get_stub_factory(method)(
                path,
                request_serializer=method.request.SerializeToString,
                response_deserializer=method.response.FromString,
            )
            if path == _KEEP_ALIVE:
                call = self._calls[path] = partial(_call_stream_once, call)
        return call

    def _get_stub_factory(self, method: GrpcMethod) -> Callable[..., Callable[..., Any]]:
        makers: Mapping[tuple[bool, bool], Callable[..., Callable[..., Any]]] = {
            (False, False): self.channel.unary_unary,
            (False, True): self.channel.unary_stream,
            (True, True): self.channel.stream_stream,
        }
        return makers[method.streams_requests, method.streams_responses]


async def _call_stream_once(stream: Callable[..., Any], request: Any, **options: Any) -> Any:
    """Sends one request on a new stream and returns the first response. This is needed for lease renewal,
    which etcd offers only as a streaming call.
    """
    async for response in stream(iter((request,)), **options):
        return response
    raise grpc.aio.AioRpcError(
        grpc.StatusCode.UNAVAILABLE,
        grpc.aio.Metadata(),
        grpc.aio.Metadata(),
        "the member closed the stream",
    )


class EndpointPool:
    def __init__(self, config: Etcd3Config, clock: Clock) -> None:
        """Must be called on a running event loop. Raises EtcdURLError if a certificate can't be read."""
        self.addresses = config.endpoints
        self._clock = clock
        credentials = _load_tls_credentials(config) if config.is_secure else None
        self._all = [Endpoint(address, _create_channel(address, credentials)) for address in config.endpoints]
        self._turn = 0

    def __len__(self) -> int:
        return len(self._all)

    def __iter__(self) -> Iterator[Endpoint]:
        return iter(tuple(self._all))

    def next_endpoint(self) -> Endpoint:
        """Returns the next endpoint that is not backing off, or else the endpoint whose back-off ends first."""
        now = self._clock.monotonic()
        count = len(self._all)
        for step in range(count):
            endpoint = self._all[(self._turn + step) % count]
            if endpoint.retry_at <= now:
                self._turn = (self._turn + step + 1) % count
                return endpoint
        return min(self._all, key=lambda each: each.retry_at)

    def record_failure(self, endpoint: Endpoint) -> None:
        endpoint.retry_at = self._clock.monotonic() + _BACKOFF.delay(endpoint.failures)
        endpoint.failures += 1

    def record_success(self, endpoint: Endpoint) -> None:
        endpoint.failures = 0
        endpoint.retry_at = 0.0

    async def aclose(self) -> None:
        """Closes all channels, which cancels their calls."""
        for endpoint in self._all:
            await endpoint.channel.close()
        await _wait_for_grpc_tasks()


async def _wait_for_grpc_tasks() -> None:
    """Waits for grpc's internal tasks that fetch the status of each call. They finish shortly after the call.

    grpc does not reveal which client a task belongs to, so this waits for the tasks of all clients, up to a
    timeout.
    """
    waiting = [
        task
        for task in sorted(asyncio.all_tasks(), key=lambda task: task.get_name())
        if getattr(task.get_coro(), "__qualname__", "") == _STATUS_TASK
    ]
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_SETTLE_SECONDS):
            for task in waiting:
                await wait_for_task(task)


def _create_channel(address: str, credentials: grpc.ChannelCredentials | None) -> grpc.aio.Channel:
    if credentials is None:
        return grpc.aio.insecure_channel(address, _OPTIONS)
    return grpc.aio.secure_channel(address, credentials, _OPTIONS)


def _load_tls_credentials(config: Etcd3Config) -> grpc.ChannelCredentials:
    return grpc.ssl_channel_credentials(
        _read_pem_file(config.ca_file, "certificate authority", pem.normalize_certificates),
        _read_pem_file(config.key_file, "client key", pem.normalize_private_key),
        _read_pem_file(config.cert_file, "client certificate", pem.normalize_certificates),
    )


def _read_pem_file(path: str, what: str, found_in: Callable[[bytes], bytes]) -> bytes | None:
    if not path:
        return None
    try:
        return found_in(expand_path(path).read_bytes())
    except OSError as error:
        raise EtcdURLError(f"cannot read the {what} {path}: {error.strerror}") from None
    except pem.PEMError as error:
        raise EtcdURLError(f"the {what} {path} cannot be used: {error}") from None
