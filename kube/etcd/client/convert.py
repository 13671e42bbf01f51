"""Converts between the request and result types of ``kv.py`` and etcd's protobuf messages.

A key prefix is added to requests and stripped from results, so the store sees only keys under the prefix.
This works like the ``namespace`` package of etcd's clientv3.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final, TypeAlias

from kube.etcd.protobuf import messages
from kube.etcd.protobuf.optimistic_put import build_optimistic_put_request
from kube.store.errors import EmptyKeyError
from kube.store.kv import (
    ALL_KEYS_END,
    Compare,
    CompareTarget,
    DeleteRange,
    DeleteRangeResult,
    Event,
    EventType,
    KeyValue,
    Op,
    OpResult,
    Put,
    PutResult,
    Range,
    RangeResult,
    Txn,
    TxnResult,
    prefix_end,
)
from kube.store.requests import OptimisticPut

_OPERANDS: Final[Mapping[CompareTarget, str]] = frozendict(
    {
        CompareTarget.VERSION: "version",
        CompareTarget.CREATE: "create_revision",
        CompareTarget.MOD: "mod_revision",
        CompareTarget.VALUE: "value",
        CompareTarget.LEASE: "lease",
    }
)

Message: TypeAlias = Any
"""A message of ``kube.etcd.protobuf.messages``."""


class EtcdMessageConverter:
    """Converts requests and results to and from etcd's protobuf messages."""

    def __init__(self, prefix: bytes) -> None:
        self.prefix = prefix
        """Added to outgoing keys, and stripped from incoming keys."""
        self._cut = len(prefix)
        self._all_end = prefix_end(prefix)

    # ---- keys

    def add_prefix_to_key(self, key: bytes) -> bytes:
        """Adds the prefix to a key. Raises EmptyKeyError."""
        if not self._cut:
            return key
        # etcd rejects an empty key, but could not recognize one behind the prefix.
        if not key:
            raise EmptyKeyError
        return self.prefix + key

    def add_prefix_to_range_end(self, range_end: bytes) -> bytes:
        if not range_end or not self._cut:
            return range_end
        return self._all_end if range_end == ALL_KEYS_END else self.prefix + range_end

    def strip_prefix(self, keys: Any) -> tuple[bytes, ...]:
        return tuple(key[self._cut :] for key in keys if key.startswith(self.prefix))

    # ---- requests

    def to_range_request(self, request: Range, *, serializable: bool = False) -> Message:
        if not serializable and request == Range(
            request.key
        ):  # most reads are this simple, and each field takes time
            return messages.RangeRequest(key=self.add_prefix_to_key(request.key))
        return messages.RangeRequest(
            key=self.add_prefix_to_key(request.key),
            range_end=self.add_prefix_to_range_end(request.range_end),
            revision=request.revision,
            limit=request.limit,
            sort_order=int(request.sort_order),
            sort_target=int(request.sort_target),
            serializable=serializable,
            keys_only=request.keys_only,
            count_only=request.count_only,
            min_mod_revision=request.min_mod_revision,
            max_mod_revision=request.max_mod_revision,
            min_create_revision=request.min_create_revision,
            max_create_revision=request.max_create_revision,
        )

    def to_put_request(self, request: Put) -> Message:
        return messages.PutRequest(
            key=self.add_prefix_to_key(request.key),
            value=request.value,
            lease=request.lease,
            prev_kv=request.prev_kv,
            ignore_value=request.ignore_value,
            ignore_lease=request.ignore_lease,
        )

    def to_delete_range_request(self, request: DeleteRange) -> Message:
        return messages.DeleteRangeRequest(
            key=self.add_prefix_to_key(request.key),
            range_end=self.add_prefix_to_range_end(request.range_end),
            prev_kv=request.prev_kv,
        )

    def to_txn_request(self, txn: Txn) -> Message:
        return messages.TxnRequest(
            compare=[self._to_compare_message(each) for each in txn.compares],
            success=[self._to_request_op(each) for each in txn.success],
            failure=[self._to_request_op(each) for each in txn.failure],
        )

    def to_optimistic_put_request(self, key: bytes, value: bytes, mod_revision: int, lease: int) -> Message:
        """A faster way to convert ``build_optimistic_put_txn``, which most writes of a cluster use."""
        return build_optimistic_put_request(
            OptimisticPut(self.add_prefix_to_key(key), value, mod_revision, lease)
        )

    def _to_compare_message(self, compare: Compare) -> Message:
        operand: dict[str, Any] = {_OPERANDS[compare.target]: compare.operand}
        return messages.Compare(
            key=self.add_prefix_to_key(compare.key),
            range_end=self.add_prefix_to_range_end(compare.range_end),
            target=int(compare.target),
            result=int(compare.result),
            **operand,
        )

    def _to_request_op(self, op: Op) -> Message:
        if isinstance(op, Put):
            return messages.RequestOp(request_put=self.to_put_request(op))
        if isinstance(op, Range):
            return messages.RequestOp(request_range=self.to_range_request(op))
        if isinstance(op, DeleteRange):
            return messages.RequestOp(request_delete_range=self.to_delete_range_request(op))
        return messages.RequestOp(request_txn=self.to_txn_request(op))

    # ---- results

    def to_key_value(self, kv: Message) -> KeyValue:
        return KeyValue(
            kv.key[self._cut :] if self._cut else kv.key,
            kv.value,
            kv.create_revision,
            kv.mod_revision,
            kv.version,
            kv.lease,
        )

    def to_range_result(self, response: Message, revision: int = 0) -> RangeResult:
        """Converts a range response. ``revision`` is the enclosing txn's revision, used if the response has
        no header.
        """
        kvs = tuple(self.to_key_value(kv) for kv in response.kvs)
        return RangeResult(kvs, response.count, response.more, response.header.revision or revision)

    def to_put_result(self, response: Message, revision: int = 0) -> PutResult:
        prev = self.to_key_value(response.prev_kv) if response.HasField("prev_kv") else None
        return PutResult(response.header.revision or revision, prev)

    def to_delete_range_result(self, response: Message, revision: int = 0) -> DeleteRangeResult:
        prevs = tuple(self.to_key_value(kv) for kv in response.prev_kvs)
        return DeleteRangeResult(response.deleted, response.header.revision or revision, prevs)

    def to_txn_result(self, response: Message, revision: int = 0) -> TxnResult:
        revision = response.header.revision or revision
        return TxnResult(
            response.succeeded,
            revision,
            tuple(self._to_op_result(each, revision) for each in response.responses),
        )

    def _to_op_result(self, response: Message, revision: int) -> OpResult:
        kind = response.WhichOneof("response")
        results: Mapping[str, Callable[[Message, int], OpResult]] = {
            "response_range": self.to_range_result,
            "response_put": self.to_put_result,
            "response_delete_range": self.to_delete_range_result,
            "response_txn": self.to_txn_result,
        }
        return results[kind](getattr(response, kind), revision)

    def to_event(self, event: Message) -> Event:
        prev = self.to_key_value(event.prev_kv) if event.HasField("prev_kv") else None
        return Event(EventType(event.type), self.to_key_value(event.kv), prev)
