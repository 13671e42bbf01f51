"""Makes gRPC calls to etcd: picks an endpoint, retries, and converts failures to store errors.

A read is retried on other members until the request timeout. A write is retried only if it is known not to
have been applied.

The client records the IDs, term and newest revision from response headers. If they show that etcd was
replaced, the client stops sending requests, because its watches and caches hold the old cluster's data.
"""

from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, NoReturn

from msgspec.structs import replace

from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import Checked, get_logger
from kube.base.unpatched import asyncio
from kube.etcd.client.config import Etcd3Config
from kube.etcd.client.endpoints import EndpointPool, MemberEndpoint
from kube.etcd.client.errors import (
    EMPTY_REQUEST_CONTEXT,
    AccessDeniedError,
    ConnectionLostError,
    GrpcError,
    PermissionDeniedError,
    RequestErrorContext,
    StaleTokenError,
    StoreReplacedError,
    UnexpectedError,
    UnreachableError,
    error_from_rpc,
)
from kube.etcd.client.login import AuthTokenCache
from kube.etcd.protobuf import messages
from kube.etcd.protobuf.descriptors import methods_by_path
from kube.store.errors import (
    LearnerError,
    NoLeaderError,
    NoSpaceError,
    StoppedError,
    StoreError,
    TooManyRequestsError,
)

KV: Final = "/etcdserverpb.KV/"
WATCH: Final = "/etcdserverpb.Watch/Watch"
LEASE: Final = "/etcdserverpb.Lease/Lease"
CLUSTER: Final = "/etcdserverpb.Cluster/Member"
MAINTENANCE: Final = "/etcdserverpb.Maintenance/"
_AUTHENTICATE: Final = "/etcdserverpb.Auth/Authenticate"

log = get_logger(__name__)

MAX_READS: Final = 8
"""The maximum number of concurrent requests that ask etcd for its current revision."""
_RETRY: Final = Backoff(initial=0.05, cap=0.5)
RETRYABLE_ENDPOINT_ERRORS: Final = (UnreachableError, ConnectionLostError, NoLeaderError, LearnerError)
"""Errors after which a retry may succeed, on another member or later on the same one."""
_NOT_APPLIED_ERRORS: Final = (UnreachableError, NoLeaderError, LearnerError)
_LINEARIZABLE: Final = frozenset(KV + method for method in ("Range", "Put", "DeleteRange", "Txn"))
"""The gRPC methods that are linearizable."""
NO_OP: Final = messages.RequestOp(request_txn=messages.TxnRequest())
"""An operation that changes nothing and needs no permission, but makes etcd send its transaction through Raft."""
_BARRIER: Final = messages.TxnRequest(success=[NO_OP])


class EtcdClient:
    """A gRPC client for etcd. ``cluster_id``, ``member_id`` and ``raft_term`` come from the latest response.
    ``revision`` is the highest revision seen.
    """

    def __init__(
        self, config: Etcd3Config, clock: Clock, on_replaced: Callable[[StoreReplacedError], None]
    ) -> None:
        """Must be called on a running event loop. Connects on the first request. Raises EtcdURLError.

        ``on_replaced`` is called once if the client detects that etcd was replaced.
        """
        self.config = config
        self.endpoints = EndpointPool(config, clock)
        self.clock = clock
        self.cluster_id = self.member_id = self.raft_term = 0
        self.revision = 0
        self.compact_revision = 0
        self._probe_key = config.prefix or b"\0"
        """The key that is read to learn the revision. It is empty if the user may not read it."""
        self._login = AuthTokenCache()
        self._reads = 0
        self._shared: asyncio.Future[int | StoreError] | None = None
        self._tasks = TaskOwner("etcd3 client")
        self.replaced: StoreReplacedError | None = None
        self._on_replaced = on_replaced
        self._connected: bool | None = None
        """Whether the last attempt reached an endpoint, or None before the first attempt."""

    async def call(
        self,
        path: str,
        request: Any,
        asked: RequestErrorContext = EMPTY_REQUEST_CONTEXT,
        *,
        is_write: bool = False,
        catch_up: bool = False,
    ) -> Any:
        """Calls a unary method with retries and returns its response. Raises StoreError.

        With ``catch_up``, the member first applies all committed writes. This is for methods that are not
        linearizable.
        """
        clock = self.clock
        deadline = clock.monotonic() + self.config.request_timeout
        attempt = 0
        while True:
            try:
                endpoint = await self.endpoints.next_endpoint(deadline - clock.monotonic())
                left = max(deadline - clock.monotonic(), 0.001)
                share = left if is_write else min(left, self.per_endpoint_timeout())
                if catch_up:
                    with suppress(NoSpaceError):  # an etcd over its quota refuses even this transaction
                        await self.call_endpoint(endpoint, KV + "Txn", _BARRIER, seconds=share)
                response = await self.call_endpoint(endpoint, path, request, asked, seconds=share)
            except StoreError as error:
                pause = _RETRY.delay(attempt // len(self.endpoints))
                if not self.is_retryable(error, is_write=is_write) or clock.monotonic() + pause >= deadline:
                    raise self.build_retries_exhausted_error(error) from None
            else:
                self._mark_reachable()
                return response
            attempt += 1
            if attempt % len(self.endpoints) == 0:
                await clock.sleep(pause)

    async def call_endpoint(
        self,
        endpoint: MemberEndpoint,
        path: str,
        request: Any,
        asked: RequestErrorContext = EMPTY_REQUEST_CONTEXT,
        *,
        seconds: float = 0.0,
    ) -> Any:
        """Makes a single attempt on one member. Raises StoreError."""
        if self.replaced is not None:
            raise self.replaced
        # A linearizable response is never older than a revision that this client has already seen.
        floor = self.revision if path in _LINEARIZABLE and not getattr(request, "serializable", False) else 0
        method = methods_by_path()[path]
        token = await self._get_token(endpoint, path)
        try:
            encoded = await endpoint.get_connection().call(
                endpoint.encode_headers(path, token),
                request.SerializeToString(),
                seconds or self.config.request_timeout,
                is_streaming=method.streams_requests,
            )
        except GrpcError as error:
            raise self._handle_rpc_error(error, asked, endpoint, token) from None
        if endpoint.failures:
            self.endpoints.record_success(endpoint)
        response: Any = method.response.FromString(encoded)
        self._validate_and_record_header(response.header, floor, endpoint)
        return response

    async def stream(self, endpoint: MemberEndpoint, path: str, request: Any) -> AsyncGenerator[list[Any]]:
        """Calls a method with many responses, and yields those that have arrived together. Raises StoreError."""
        method = methods_by_path()[path]
        token = await self._get_token(endpoint, path)
        try:
            connection = endpoint.get_connection()
            headers = endpoint.encode_headers(path, token)
            call = connection.start_call(
                headers, request.SerializeToString(), is_streaming=method.streams_requests
            )
            try:
                while encoded := await connection.read(call):
                    yield [method.response.FromString(each) for each in encoded]
            finally:
                connection.cancel(call)
        except GrpcError as error:
            raise self._handle_rpc_error(error, EMPTY_REQUEST_CONTEXT, endpoint, token) from None

    async def _get_token(self, endpoint: MemberEndpoint, path: str) -> str:
        """Logs in if necessary. Returns an empty string if the call needs no token. Raises StoreError."""
        if not self.config.user or path == _AUTHENTICATE:
            return ""
        return await self._login.get_token(partial(self._authenticate, endpoint))

    async def _authenticate(self, endpoint: MemberEndpoint) -> str:
        request = messages.AuthenticateRequest(name=self.config.user, password=self.config.password)
        token: str = (await self.call_endpoint(endpoint, _AUTHENTICATE, request)).token
        return token

    def _handle_rpc_error(
        self, error: GrpcError, asked: RequestErrorContext, endpoint: MemberEndpoint, token: str
    ) -> StoreError:
        """Converts a gRPC status to a StoreError, and updates endpoint health and login state. ``token`` is
        the auth token that the request carried.
        """
        known = replace(asked, current_revision=self.revision, compact_revision=self.compact_revision)
        failure = error_from_rpc(error.status, error.detail, known, endpoint.address)
        if isinstance(failure, RETRYABLE_ENDPOINT_ERRORS) or error.status == "DEADLINE_EXCEEDED":
            self.endpoints.record_failure(endpoint)
        if isinstance(failure, StaleTokenError):
            self._login.invalidate(token)
        return failure

    def discard_auth_token(self) -> bool:
        """Discards the auth token. Returns whether the client has credentials to log in again."""
        self._login.invalidate()
        return bool(self.config.user)

    def is_retryable(self, error: StoreError, *, is_write: bool = False) -> bool:
        if isinstance(error, AccessDeniedError):
            return isinstance(error, StaleTokenError) and bool(self.config.user)
        if isinstance(error, StoreReplacedError) or self.endpoints.is_closed:
            return False
        if is_write:
            return isinstance(error, _NOT_APPLIED_ERRORS)
        if isinstance(error, UnexpectedError):
            return False
        return error.maybe_applied or isinstance(error, (*_NOT_APPLIED_ERRORS, TooManyRequestsError))

    def build_retries_exhausted_error(self, error: StoreError) -> StoreError:
        """Returns the error to raise after the last retry. An UnreachableError is replaced by one whose
        message lists all endpoints.
        """
        if isinstance(error, UnreachableError):
            if self._connected:
                self._connected = False
                log.warning(
                    Checked("etcd cannot be reached"), endpoints=self.endpoints.addresses, error=error.detail
                )
            return UnreachableError(self.endpoints.addresses, error.detail)
        return error

    def _mark_reachable(self) -> None:
        if self._connected is False:
            log.warning(Checked("etcd can be reached again"), endpoints=self.endpoints.addresses)
        self._connected = True

    def per_endpoint_timeout(self) -> float:
        """Returns how many seconds a read waits for one endpoint before trying the next. If there is only one
        endpoint, this is the whole timeout.
        """
        return self.config.request_timeout / (1 if len(self.endpoints) == 1 else 2)

    def _validate_and_record_header(self, header: Any, floor: int, endpoint: MemberEndpoint) -> None:
        """Records a response header. Raises StoreReplacedError if the cluster ID has changed or the revision
        has gone back below ``floor``.
        """
        if not header.cluster_id:
            return  # some responses, such as MoveLeader's, have an empty header
        if self.cluster_id and header.cluster_id != self.cluster_id:
            self._raise_store_replaced_error(
                endpoint, f"its cluster id is {header.cluster_id:x}, it was {self.cluster_id:x}"
            )
        if header.revision < floor:
            self._raise_store_replaced_error(endpoint, f"its revision is {header.revision}, it was {floor}")
        self.cluster_id, self.member_id = header.cluster_id, header.member_id
        self.raft_term = header.raft_term
        self.record_revision(header.revision)

    def _raise_store_replaced_error(self, endpoint: MemberEndpoint, detail: str) -> NoReturn:
        error = StoreReplacedError(endpoint.address, detail)
        if self.replaced is None:
            self.replaced = error
            log.error("etcd was replaced or restored", endpoint=endpoint.address, detail=detail)
            self._on_replaced(error)
        raise error

    def record_revision(self, revision: int) -> None:
        self.revision = max(self.revision, revision)

    def record_compaction(self, revision: int) -> None:
        self.compact_revision = max(self.compact_revision, revision)

    async def current_revision(self) -> int:
        """Returns the current revision, using a linearizable read. Once MAX_READS reads are in flight,
        additional callers wait and then share one read.
        """
        if self._reads < MAX_READS:
            return await self._read_revision()
        if self._shared is None:
            self._shared = asyncio.get_running_loop().create_future()
        response = await asyncio.shield(self._shared)
        if isinstance(response, StoreError):
            raise response
        return response

    async def _read_revision(self) -> int:
        self._reads += 1
        try:
            response = await self._probe_revision()
        finally:
            self._reads -= 1
            if self._shared is not None and not self._tasks.closed:
                shared, self._shared = self._shared, None
                self._tasks.start(self._read_revision_for_waiters(shared), name="revision")
        revision: int = response.header.revision
        return revision

    async def _probe_revision(self) -> Any:
        if self._probe_key:
            try:
                return await self.count_keys(self._probe_key)
            except PermissionDeniedError:
                self._probe_key = b""
        return await self.call(KV + "Txn", _BARRIER)

    async def count_keys(self, key: bytes, range_end: bytes = b"", *, serializable: bool = False) -> Any:
        """Returns etcd's RangeResponse. The keys must include the prefix."""
        request = messages.RangeRequest(
            key=key, range_end=range_end, count_only=True, serializable=serializable
        )
        return await self.call(KV + "Range", request)

    async def _read_revision_for_waiters(self, shared: asyncio.Future[int | StoreError]) -> None:
        response: int | StoreError = StoppedError()
        try:
            response = await self._read_revision()
        except StoreError as error:
            response = error
        finally:
            shared.set_result(response)

    async def aclose(self) -> None:
        await self._tasks.aclose()
        if self._shared is not None:
            self._shared.set_result(StoppedError())
            self._shared = None
        await self.endpoints.aclose()
