"""Converts the KV service's requests and responses between etcd's messages and the types of ``kv.py``."""

from collections.abc import Callable, Iterable
from enum import IntEnum
from typing import Final, TypeVar

from kube.etcd.protobuf import messages
from kube.etcd.server.status import RpcError
from kube.store.errors import Code, KeyNotFoundError, TooManyOpsError
from kube.store.kv import (
    MAX_TXN_OPS,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    DeleteRangeResult,
    KeyValue,
    Op,
    OpResult,
    Put,
    PutResult,
    Range,
    RangeResult,
    SortOrder,
    SortTarget,
    Txn,
    TxnResult,
)

_OPERAND: Final[dict[CompareTarget, Callable[[messages.Compare], int | bytes]]] = {
    CompareTarget.VERSION: lambda compare: compare.version,
    CompareTarget.CREATE: lambda compare: compare.create_revision,
    CompareTarget.MOD: lambda compare: compare.mod_revision,
    CompareTarget.VALUE: lambda compare: compare.value,
    CompareTarget.LEASE: lambda compare: compare.lease,
}


def to_key_value_message(kv: KeyValue) -> messages.KeyValue:
    return messages.KeyValue(
        key=kv.key,
        value=kv.value,
        create_revision=kv.create_revision,
        mod_revision=kv.mod_revision,
        version=kv.version,
        lease=kv.lease,
    )


def to_key_value_messages(kvs: Iterable[KeyValue]) -> list[messages.KeyValue]:
    return [to_key_value_message(kv) for kv in kvs]


# ---- requests


_E = TypeVar("_E", bound=IntEnum)


def _parse_enum(kind: type[_E], number: int, option: str) -> _E:
    """Converts a number to an enum member. Raises RpcError if it is not a valid value."""
    try:
        return kind(number)
    except ValueError:
        raise RpcError(Code.INVALID_ARGUMENT, f"etcdserver: invalid {option} option") from None


def parse_range_request(request: messages.RangeRequest) -> Range:
    """Converts a range request, treating a negative limit or revision as 0. Raises RpcError."""
    return Range(
        request.key,
        request.range_end,
        max(request.revision, 0),
        max(request.limit, 0),
        request.keys_only,
        request.count_only,
        _parse_enum(SortOrder, request.sort_order, "sort"),
        _parse_enum(SortTarget, request.sort_target, "sort"),
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    )


def parse_put_request(request: messages.PutRequest) -> Put:
    return Put(
        request.key, request.value, request.lease, request.prev_kv, request.ignore_value, request.ignore_lease
    )


def parse_compare(request: messages.Compare) -> Compare:
    """Raises RpcError for an unknown target or result."""
    target = _parse_enum(CompareTarget, request.target, "comparison")
    result = _parse_enum(CompareResult, request.result, "comparison")
    return Compare(request.key, target, result, _OPERAND[target](request), request.range_end)


def parse_txn_request(request: messages.TxnRequest, max_ops: int = MAX_TXN_OPS) -> Txn:
    """Converts a txn request. ``max_ops`` is etcd's --max-txn-ops. Raises TooManyOpsError, KeyNotFoundError
    or RpcError.
    """
    most = max(len(request.compare), len(request.success), len(request.failure))
    if most > max_ops:
        raise TooManyOpsError(most, max_ops)
    success = tuple(_parse_request_op(each, max_ops) for each in request.success)
    failure = tuple(_parse_request_op(each, max_ops) for each in request.failure)
    return Txn(tuple(map(parse_compare, request.compare)), success, failure)


def _parse_request_op(request: messages.RequestOp, max_ops: int) -> Op:
    match request.WhichOneof("request"):
        case "request_range":
            return parse_range_request(request.request_range)
        case "request_put":
            return parse_put_request(request.request_put)
        case "request_delete_range":
            delete = request.request_delete_range
            return DeleteRange(delete.key, delete.range_end, delete.prev_kv)
        case "request_txn":
            return parse_txn_request(request.request_txn, max_ops)
    raise KeyNotFoundError(b"")  # etcd returns this error if no request field is set


# ---- results

Header = messages.ResponseHeader | None


def build_range_response(result: RangeResult, header: Header) -> messages.RangeResponse:
    return messages.RangeResponse(
        header=header, kvs=to_key_value_messages(result.kvs), more=result.more, count=result.count
    )


def build_put_response(result: PutResult, header: Header) -> messages.PutResponse:
    prev = result.prev_kv
    return messages.PutResponse(header=header, prev_kv=None if prev is None else to_key_value_message(prev))


def build_delete_range_response(result: DeleteRangeResult, header: Header) -> messages.DeleteRangeResponse:
    return messages.DeleteRangeResponse(
        header=header, deleted=result.deleted, prev_kvs=to_key_value_messages(result.prev_kvs)
    )


def build_txn_response(result: TxnResult, header: Header) -> messages.TxnResponse:
    responses = [_build_response_op(each) for each in result.responses]
    return messages.TxnResponse(header=header, succeeded=result.succeeded, responses=responses)


def _build_response_op(result: OpResult) -> messages.ResponseOp:
    """Converts one result of a txn. As in etcd, its header has only the revision, and a nested txn's header
    is empty.
    """
    header = messages.ResponseHeader(revision=result.revision)
    match result:
        case RangeResult():
            return messages.ResponseOp(response_range=build_range_response(result, header))
        case PutResult():
            return messages.ResponseOp(response_put=build_put_response(result, header))
        case DeleteRangeResult():
            return messages.ResponseOp(response_delete_range=build_delete_range_response(result, header))
        case TxnResult():
            return messages.ResponseOp(response_txn=build_txn_response(result, messages.ResponseHeader()))
