"""Converts the KV service's requests and responses between etcd's messages and the types of ``kv.py``.

Responses are filled in place, because protobuf copies a message that is passed to the constructor of another.
"""

from typing import Final

from kube.etcd.protobuf import messages
from kube.etcd.server.status import RpcError
from kube.store.errors import KeyNotFoundError, StoreErrorCode, TooManyOpsError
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
    OptimisticResult,
    Put,
    PutResult,
    Range,
    RangeResult,
    SortOrder,
    SortTarget,
    Txn,
    TxnResult,
)

_SORT_ORDERS: Final = frozendict({each.value: each for each in SortOrder})
_SORT_TARGETS: Final = frozendict({each.value: each for each in SortTarget})
_COMPARE_RESULTS: Final = frozendict({each.value: each for each in CompareResult})
_COMPARE_TARGETS: Final = frozendict({each.value: each for each in CompareTarget})
_OPERAND_FIELDS: Final = frozendict(
    {
        CompareTarget.VERSION: "version",
        CompareTarget.CREATE: "create_revision",
        CompareTarget.MOD: "mod_revision",
        CompareTarget.VALUE: "value",
        CompareTarget.LEASE: "lease",
    }
)


# ---- requests


def parse_range_request(request: messages.RangeRequest) -> Range:
    """Converts a range request, treating a negative limit or revision as 0. Raises RpcError."""
    sort_order = _SORT_ORDERS.get(request.sort_order)
    sort_target = _SORT_TARGETS.get(request.sort_target)
    if sort_order is None or sort_target is None:
        raise RpcError(StoreErrorCode.INVALID_ARGUMENT, "etcdserver: invalid sort option")
    return Range(
        request.key,
        request.range_end,
        max(request.revision, 0),
        max(request.limit, 0),
        request.keys_only,
        request.count_only,
        sort_order,
        sort_target,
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
    target = _COMPARE_TARGETS.get(request.target)
    result = _COMPARE_RESULTS.get(request.result)
    if target is None or result is None:
        raise RpcError(StoreErrorCode.INVALID_ARGUMENT, "etcdserver: invalid comparison option")
    return Compare(request.key, target, result, getattr(request, _OPERAND_FIELDS[target]), request.range_end)


def parse_txn_request(request: messages.TxnRequest, max_ops: int = MAX_TXN_OPS) -> Txn:
    """Converts a txn request. ``max_ops`` is etcd's --max-txn-ops. Raises TooManyOpsError, KeyNotFoundError
    or RpcError.
    """
    compares, success, failure = request.compare, request.success, request.failure
    most = max(len(compares), len(success), len(failure))
    if most > max_ops:
        raise TooManyOpsError(most, max_ops)
    return Txn(
        success=tuple([_parse_request_op(each, max_ops) for each in success]),
        failure=tuple([_parse_request_op(each, max_ops) for each in failure]),
        compares=tuple([parse_compare(each) for each in compares]),
    )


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


def to_txn_result(result: OptimisticResult, request: messages.TxnRequest) -> TxnResult:
    """Returns the result of a transaction that was executed as an optimistic put."""
    if result.succeeded:
        return TxnResult(True, result.revision, (PutResult(result.revision),))
    kvs = () if result.kv is None else (result.kv,)
    current = RangeResult(kvs, len(kvs), False, result.revision)
    return TxnResult(False, result.revision, (current,) if request.failure else ())


def fill_key_value(message: messages.KeyValue, kv: KeyValue) -> None:
    message.key = kv.key
    message.value = kv.value
    message.create_revision = kv.create_revision
    message.mod_revision = kv.mod_revision
    message.version = kv.version
    message.lease = kv.lease


def to_key_value_message(kv: KeyValue) -> messages.KeyValue:
    message = messages.KeyValue()
    fill_key_value(message, kv)
    return message


def fill_range_response(response: messages.RangeResponse, result: RangeResult) -> None:
    response.more = result.more
    response.count = result.count
    kvs = response.kvs
    for kv in result.kvs:
        fill_key_value(kvs.add(), kv)


def fill_put_response(response: messages.PutResponse, result: PutResult) -> None:
    if result.prev_kv is not None:
        fill_key_value(response.prev_kv, result.prev_kv)


def fill_delete_range_response(response: messages.DeleteRangeResponse, result: DeleteRangeResult) -> None:
    response.deleted = result.deleted
    for kv in result.prev_kvs:
        fill_key_value(response.prev_kvs.add(), kv)


def fill_txn_response(response: messages.TxnResponse, result: TxnResult) -> None:
    response.succeeded = result.succeeded
    for each in result.responses:
        _fill_response_op(response.responses.add(), each)


def _fill_response_op(op: messages.ResponseOp, result: OpResult) -> None:
    """Converts one result of a txn. As in etcd, its header has only the revision, and a nested txn's header
    is empty.
    """
    if isinstance(result, PutResult):
        op.response_put.header.revision = result.revision
        fill_put_response(op.response_put, result)
    elif isinstance(result, RangeResult):
        op.response_range.header.revision = result.revision
        fill_range_response(op.response_range, result)
    elif isinstance(result, DeleteRangeResult):
        op.response_delete_range.header.revision = result.revision
        fill_delete_range_response(op.response_delete_range, result)
    else:
        op.response_txn.header.SetInParent()
        fill_txn_response(op.response_txn, result)
