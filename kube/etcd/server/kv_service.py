"""etcd's KV service: Range, Put, DeleteRange, Txn, Compact."""

from typing import Final

from kube.base.concurrency.checkpoints import iter_batches_with_checkpoints
from kube.etcd.protobuf import messages
from kube.etcd.protobuf.optimistic_put import parse_optimistic_put_request
from kube.etcd.server.convert import (
    fill_delete_range_response,
    fill_key_value,
    fill_put_response,
    fill_range_response,
    fill_txn_response,
    parse_range_request,
    parse_txn_request,
    to_txn_result,
)
from kube.etcd.server.service import GrpcService
from kube.store.kv import MAX_TXN_OPS, RangeResult
from kube.store.local import LocalStore
from kube.store.requests import size_as_txn

LARGE_RANGE_KEY_COUNT: Final = 1_000
"""A range with more keys than this is encoded in batches."""


class KVService(GrpcService):
    name = "etcdserverpb.KV"

    def __init__(self, store: LocalStore, max_txn_ops: int = MAX_TXN_OPS) -> None:
        """``max_txn_ops`` must match the store's limit."""
        super().__init__(store)
        self._max_txn_ops = max_txn_ops

    async def range(self, request: messages.RangeRequest) -> messages.RangeResponse | bytes:
        result = await self.store.read(parse_range_request(request), serializable=request.serializable)
        if len(result.kvs) > LARGE_RANGE_KEY_COUNT:
            return await encode_range_response(result, self.header(result.revision))
        response = messages.RangeResponse()
        self.fill_header(response.header, result.revision)
        fill_range_response(response, result)
        return response

    async def put(self, request: messages.PutRequest) -> messages.PutResponse:
        result = await self.store.put(
            request.key,
            request.value,
            request.lease,
            prev_kv=request.prev_kv,
            ignore_value=request.ignore_value,
            ignore_lease=request.ignore_lease,
        )
        response = messages.PutResponse()
        self.fill_header(response.header, result.revision)
        fill_put_response(response, result)
        return response

    async def delete_range(self, request: messages.DeleteRangeRequest) -> messages.DeleteRangeResponse:
        result = await self.store.delete_range(request.key, request.range_end, prev_kv=request.prev_kv)
        response = messages.DeleteRangeResponse()
        self.fill_header(response.header, result.revision)
        fill_delete_range_response(response, result)
        return response

    async def txn(self, request: messages.TxnRequest) -> messages.TxnResponse:
        put = parse_optimistic_put_request(request)
        if put is None or not put.key:
            result = await self.store.front.execute_txn(parse_txn_request(request, self._max_txn_ops))
        else:
            size = size_as_txn(put, get_on_failure=bool(request.failure))
            result = to_txn_result(await self.store.front.propose(put, size), request)
        response = messages.TxnResponse()
        self.fill_header(response.header, result.revision)
        fill_txn_response(response, result)
        return response

    async def compact(self, request: messages.CompactionRequest) -> messages.CompactionResponse:
        await self.store.compact(request.revision)
        if request.physical:
            await self.store.defragment()
        return messages.CompactionResponse(header=await self.build_current_response_header())


async def encode_range_response(result: RangeResult, header: messages.ResponseHeader) -> bytes:
    """Encodes a large range response in batches, so that other tasks can run in between.

    The batches can simply be concatenated, because protobuf merges the repeated fields of concatenated
    messages.
    """
    pieces = [messages.RangeResponse(header=header, more=result.more, count=result.count).SerializeToString()]
    async for batch in iter_batches_with_checkpoints(result.kvs, cost=2):
        piece = messages.RangeResponse()
        for kv in batch:
            fill_key_value(piece.kvs.add(), kv)
        pieces.append(piece.SerializeToString())
    return b"".join(pieces)
