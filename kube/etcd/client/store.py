"""Implements the store interface of ``kv.py`` on a real etcd."""

import os
import sys
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import aclosing, suppress

from msgspec.structs import replace

from kube.base.clock import Clock, get_underlying_clock
from kube.base.durations import Span
from kube.etcd.client import versions
from kube.etcd.client.client import CLUSTER, KV, LEASE, MAINTENANCE, NO_OP, EtcdClient
from kube.etcd.client.config import Etcd3Config
from kube.etcd.client.convert import EtcdMessageConverter
from kube.etcd.client.errors import (
    AccessDeniedError,
    CompactionDeniedError,
    PermissionDeniedError,
    RequestErrorContext,
)
from kube.etcd.client.scopes import Scope, iter_shared_scopes
from kube.etcd.client.watches import WatchManager
from kube.etcd.protobuf import messages
from kube.store.arguments import coerce_range, coerce_txn, to_bytes, to_int64, to_ttl
from kube.store.client import StoreClient
from kube.store.errors import EmptyKeyError, FutureRevisionError, LeaseNotFoundError, StoreError
from kube.store.kv import (
    DeleteRange,
    DeleteRangeResult,
    LeaseGrant,
    LeaseStatus,
    Op,
    OptimisticResult,
    Put,
    PutResult,
    Range,
    RangeResult,
    StoreStatus,
    Txn,
    TxnResult,
    WatchFilter,
    WatchSink,
    WatchStream,
    optimistic_delete_txn,
)
from kube.store.requests import check_txn, has_writes, request_size

_LAST_REVISION = (1 << 63) - 1


class Etcd3Store(StoreClient):
    """Implements ``kv.Store`` on a real etcd. Besides the errors that ``kv.Store`` documents, every method
    may raise those in ``kube.etcd.client.errors``.

    Some error fields are not filled in, because etcd does not return them. For example, a CompactedError from
    a range request has the compacted revision only if this client already knows it.
    """

    is_remote = True
    """Tells the API server that reads are expensive, and that events carry no notes."""

    def __init__(self, config: Etcd3Config, clock: Clock) -> None:
        """Must be called on a running event loop. Connects on the first request. Raises EtcdURLError if a
        certificate can't be read.
        """
        self._client = EtcdClient(config, clock, self._fail)
        self.failure_callbacks: list[Callable[[StoreError], None]] = []
        """These are called if the client stops working for good, because etcd was replaced."""
        self.config = config
        self._lease_clock = get_underlying_clock(clock)  # etcd's time goes on while this process stalls
        self._convert = EtcdMessageConverter(config.prefix)
        self._watches: WatchManager = WatchManager(self._client, self._convert, clock)

    def _fail(self, error: StoreError) -> None:
        self._watches.on_store_replaced(error)
        for callback in self.failure_callbacks:
            callback(error)

    async def ready(self) -> None:
        """Raises StoreError if no endpoint responds within the request timeout."""
        await self._client.current_revision()

    async def require_safe_version(self) -> None:
        """Raises StoreError if the member that responds is known to lose data."""
        if os.environ.get(versions.ALLOWING_VARIABLE) == "1":
            return
        with suppress(AccessDeniedError):  # only versions without those defects show this to root alone
            status = await self._client.call(MAINTENANCE + "Status", messages.StatusRequest())
            listed = await self._client.call(CLUSTER + "List", messages.MemberListRequest())
            versions.require_safe_version(status.version, sum(not each.isLearner for each in listed.members))

    async def aclose(self) -> None:
        """Ends all watches and fails all requests."""
        await self._watches.aclose()
        await self._client.aclose()

    # ---- writes

    async def put(
        self,
        key: bytes,
        value: bytes,
        lease: int = 0,
        *,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
        note: object | None = None,  # noqa: ARG002  # events come from etcd, which stores only bytes
    ) -> PutResult:
        lease = to_int64("lease", lease or 0)
        put = Put(to_bytes("key", key), to_bytes("value", value), lease, prev_kv, ignore_value, ignore_lease)
        request = self._convert.to_put_request(put)
        asked = RequestErrorContext(key=key, lease=lease, size=request_size(put))
        return self._convert.to_put_result(await self._client.call(KV + "Put", request, asked, is_write=True))

    async def delete_range(
        self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False
    ) -> DeleteRangeResult:
        deletion = DeleteRange(to_bytes("key", key), to_bytes("range_end", range_end or b""), prev_kv)
        request = self._convert.to_delete_range_request(deletion)
        response = await self._client.call(
            KV + "DeleteRange", request, RequestErrorContext(key=key), is_write=True
        )
        return self._convert.to_delete_range_result(response)

    async def txn(self, txn: Txn) -> TxnResult:
        txn = coerce_txn(txn, {})
        if self.config.prefix:
            check_txn(txn, sys.maxsize)  # check the keys before the prefix is added
        ops = list(_flatten_ops(txn))
        puts = [op for op in ops if isinstance(op, Put)]
        revisions = [op.revision for op in ops if isinstance(op, Range) and op.revision]
        is_write = bool(puts) or has_writes(txn)
        must_nest = is_write and bool(revisions)
        request = self._convert.to_txn_request(_nest_historical_reads(txn) if must_nest else txn)
        asked = RequestErrorContext(
            key=_first_duplicate_key(puts),
            lease=next((put.lease for put in puts if put.lease), 0),
            revision=max(revisions, default=0),
            size=request_size(txn),
        )
        only_compares = not (txn.success or txn.failure)
        if only_compares:  # a member would answer it from its own state, which may lag
            request.success.append(NO_OP)
        response = await self._client.call(KV + "Txn", request, asked, is_write=is_write)
        if only_compares:
            response.ClearField("responses")
        result = self._convert.to_txn_result(response)
        return _unnest_reads(txn, result) if must_nest else result

    async def optimistic_put(
        self,
        key: bytes,
        value: bytes,
        mod_revision: int,
        lease: int = 0,
        *,
        note: object | None = None,  # noqa: ARG002  # etcd stores only bytes
    ) -> OptimisticResult:
        key, value, lease = to_bytes("key", key), to_bytes("value", value), to_int64("lease", lease or 0)
        request = self._convert.to_optimistic_put_request(
            key, value, to_int64("mod_revision", mod_revision), lease
        )
        asked = RequestErrorContext(key=key, lease=lease, size=len(key) + len(value))
        response = await self._client.call(KV + "Txn", request, asked, is_write=True)
        if response.succeeded:
            return OptimisticResult(True, response.header.revision)
        return _to_optimistic_result(self._convert.to_txn_result(response))

    async def optimistic_delete(self, key: bytes, mod_revision: int) -> OptimisticResult:
        return _to_optimistic_result(await self.txn(optimistic_delete_txn(key, mod_revision)))

    async def compact(self, revision: int) -> None:
        request = messages.CompactionRequest(revision=revision)
        asked = RequestErrorContext(revision=revision)
        try:
            await self._client.call(KV + "Compact", request, asked, is_write=True)
        except PermissionDeniedError as error:
            raise CompactionDeniedError(error.detail) from None
        self._client.record_compaction(revision)

    # ---- reads

    async def read(self, request: Range, *, serializable: bool = False) -> RangeResult:
        if request.revision > _LAST_REVISION:  # the revision is too large for etcd's int64 field
            raise FutureRevisionError(request.revision, self._client.revision)
        message = self._convert.to_range_request(coerce_range(request), serializable=serializable)
        asked = RequestErrorContext(key=request.key, revision=request.revision)
        return self._convert.to_range_result(await self._client.call(KV + "Range", message, asked))

    async def current_revision(self) -> int:
        return await self._client.current_revision()

    # ---- watches

    async def _start_watch(
        self,
        key: bytes,
        range_end: bytes,
        start_revision: int,
        *,
        prev_kv: bool,
        progress_notify: bool,
        filters: tuple[WatchFilter, ...],
        sink: WatchSink | None,
        patient: bool,  # noqa: ARG002  # writers never wait for watches here
    ) -> WatchStream:
        """Starts a watch. All watches share one etcd stream that carries every change under the key prefix,
        including changes to keys that no watch asked for.

        A watch may start at a compacted revision if this client still has all later events in its buffer.
        """
        if not key:
            raise EmptyKeyError
        return await self._watches.watch(
            key,
            range_end,
            start_revision,
            prev_kv=prev_kv,
            progress_notify=progress_notify,
            filters=filters,
            sink=sink,
        )

    async def _watch_lock_key(self, key: bytes, start: int) -> WatchStream:
        return await self._watches.watch(key, b"", start, filters=(WatchFilter.NOPUT,), is_narrow=True)

    # ---- leases

    async def grant(self, ttl: Span, lease: int = 0) -> LeaseGrant:
        request = messages.LeaseGrantRequest(TTL=to_ttl(ttl), ID=lease)
        asked = RequestErrorContext(lease=lease, ttl=request.TTL)
        response = await self._client.call(LEASE + "Grant", request, asked, is_write=True)
        return LeaseGrant(response.ID, response.TTL)

    async def revoke(self, lease: int) -> None:
        request = messages.LeaseRevokeRequest(ID=lease)
        await self._client.call(LEASE + "Revoke", request, RequestErrorContext(lease=lease), is_write=True)

    async def keep_alive(self, lease: int) -> LeaseGrant:
        request = messages.LeaseKeepAliveRequest(ID=lease)
        asked = RequestErrorContext(lease=lease)
        # An older etcd's leader may not have applied a grant that a follower has acknowledged (etcd issue 13675).
        for catch_up in (False, True):
            response = await self._client.call(LEASE + "KeepAlive", request, asked, catch_up=catch_up)
            if response.TTL > 0:
                return LeaseGrant(lease, response.TTL)
        raise LeaseNotFoundError(lease)

    async def time_to_live(self, lease: int, *, keys: bool = False) -> LeaseStatus:
        request = messages.LeaseTimeToLiveRequest(ID=lease, keys=keys)
        asked = RequestErrorContext(lease=lease)
        response = await self._client.call(LEASE + "TimeToLive", request, asked, catch_up=True)
        if response.TTL < 0:
            raise LeaseNotFoundError(lease)
        held = tuple(sorted(self._convert.strip_prefix(response.keys)))
        return LeaseStatus(lease, response.TTL, response.grantedTTL, held)

    async def leases(self) -> tuple[int, ...]:
        response = await self._client.call(LEASE + "Leases", messages.LeaseLeasesRequest(), catch_up=True)
        return tuple(sorted(each.ID for each in response.leases))

    # ---- maintenance

    async def snapshot(self) -> AsyncIterator[bytes]:
        """Streams a backup of the whole etcd, ignoring the prefix (Maintenance.Snapshot). May raise
        StoreError partway through.
        """
        client = self._client
        endpoint = await client.endpoints.next_endpoint(self.config.request_timeout)
        await client.call_endpoint(endpoint, MAINTENANCE + "Status", messages.StatusRequest())
        async with aclosing(
            client.stream(endpoint, MAINTENANCE + "Snapshot", messages.SnapshotRequest())
        ) as stream:
            async for responses in stream:
                for response in responses:
                    yield response.blob

    async def status(self) -> StoreStatus:
        """Returns the status of whichever etcd member responds. ``compact_revision`` is the latest one known
        to this client, and ``keys`` is 0 if the user may not count them.
        """
        client = self._client
        keys = await self._count_keys()
        known = StoreStatus(
            member=client.member_id,
            members=(client.member_id,),
            leader=client.member_id,
            raft_term=client.raft_term,
            raft_index=0,
            raft_applied_index=0,
            revision=client.revision,
            compact_revision=client.compact_revision,
            keys=keys,
            db_size=0,
            db_size_in_use=0,
        )
        try:
            status = await client.call(MAINTENANCE + "Status", messages.StatusRequest())
            listed = await client.call(CLUSTER + "List", messages.MemberListRequest())
        except AccessDeniedError:
            # Some etcd versions show the member list and sizes only to root. Report the responding member as
            # the leader and only member.
            return known
        return replace(
            known,
            member=status.header.member_id,
            members=tuple(sorted(member.ID for member in listed.members)),
            leader=status.leader,
            raft_term=status.raftTerm,
            raft_index=status.raftIndex,
            raft_applied_index=status.raftAppliedIndex,
            revision=status.header.revision,
            # Report etcd's in-use size as the total size too.
            db_size=status.dbSizeInUse,
            db_size_in_use=status.dbSizeInUse,
            is_learner=status.isLearner,
            errors=tuple(status.errors),
        )

    async def check_endpoint(self, index: int) -> str:
        """Returns the problems that one of the configured endpoints reports, or "". Raises StoreError."""
        endpoint = await self._client.endpoints.connect_endpoint(index)
        try:
            status = await self._client.call_endpoint(
                endpoint, MAINTENANCE + "Status", messages.StatusRequest()
            )
        except PermissionDeniedError:  # a member without a leader would have failed the call before that
            return ""
        return ", ".join(status.errors)

    async def _count_keys(self) -> int:
        prefix = self.config.prefix
        for scope in iter_shared_scopes(prefix, Scope(prefix + b"/", b"")):
            with suppress(PermissionDeniedError):
                return int(
                    (await self._client.count_keys(scope.key, scope.range_end, serializable=True)).count
                )
        await self.ready()  # the caller needs the header of a response
        return 0


def _to_optimistic_result(result: TxnResult) -> OptimisticResult:
    if result.succeeded:
        return OptimisticResult(True, result.revision)
    found = result.responses[0]
    assert isinstance(found, RangeResult)
    return OptimisticResult(False, result.revision, found.kvs[0] if found.kvs else None)


def _nest_historical_reads(txn: Txn) -> Txn:
    """Only the member that gets a transaction checks its top-level reads. If it refuses a revision, the others
    still write, and etcd's members differ from then on (etcd issue 18667). All members check nested reads.
    """
    success, failure = (
        tuple(Txn((), (op,)) if isinstance(op, Range) and op.revision else op for op in ops)
        for ops in (txn.success, txn.failure)
    )
    return Txn(txn.compares, success, failure)


def _unnest_reads(txn: Txn, result: TxnResult) -> TxnResult:
    responses = tuple(
        each.responses[0] if isinstance(op, Range) and isinstance(each, TxnResult) else each
        for op, each in zip(txn.success if result.succeeded else txn.failure, result.responses, strict=True)
    )
    return TxnResult(result.succeeded, result.revision, responses)


def _flatten_ops(txn: Txn) -> Iterator[Op]:
    for op in (*txn.success, *txn.failure):
        if isinstance(op, Txn):
            yield from _flatten_ops(op)
        else:
            yield op


def _first_duplicate_key(puts: Sequence[Put]) -> bytes:
    """Returns the first key that occurs more than once in ``puts``, or the key of the first put if there are
    no duplicates.
    """
    seen: dict[bytes, None] = {}
    for put in puts:
        if put.key in seen:
            return put.key
        seen[put.key] = None
    return puts[0].key if puts else b""
