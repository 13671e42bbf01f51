"""Defines the Raft log's request types, except for the key-value operations in ``kv.py``. Also validates
requests before they are proposed.

The ``note`` field of a ``Put`` is never written to the log, because it is meaningful only in this process. It
is kept in the pending proposal instead.
"""

from enum import IntEnum
from typing import TypeAlias

import msgspec

from kube.store.administration import Alarm
from kube.store.errors import (
    DuplicateKeyError,
    EmptyKeyError,
    LeaseProvidedError,
    TooManyOpsError,
    ValueProvidedError,
)
from kube.store.key_ranges import KeyRanges
from kube.store.kv import ALL_KEYS_END, CompareTarget, DeleteRange, Op, Put, Range, Txn

_OVERHEAD = 64
"""The approximate size of a request, excluding its keys and values."""


PUT_GROWTH = 256
"""The overhead in bytes that a put counts toward the quota, in addition to its key and value (etcd's kvOverhead)."""
_LEASE_GROWTH = 64
"""The bytes that a lease grant counts toward the quota (etcd's leaseOverhead)."""


class OptimisticPut(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    key: bytes
    value: bytes
    mod_revision: int
    lease: int = 0


class OptimisticDelete(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    key: bytes
    mod_revision: int


class Compact(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    revision: int


class LeaseGrantRequest(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """A request to create a lease that expires after ``ttl`` seconds."""

    id: int
    ttl: int


class LeaseRevokeRequest(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    id: int


class AlarmAction(IntEnum):
    """The values match etcd's AlarmRequest.AlarmAction."""

    ACTIVATE = 1
    DEACTIVATE = 2


class AlarmRequest(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """A request to activate or deactivate an alarm. When deactivating, member ID 0 means all members, and
    alarm type NONE means all types.
    """

    action: AlarmAction
    alarm: Alarm


class MemberAttributes(msgspec.Struct, frozen=True, gc=False, tag=True, array_like=True):
    """The data that a member publishes when it has started (etcd's ClusterMemberAttrSetRequest)."""

    id: int
    name: str
    client_urls: tuple[str, ...]


Request: TypeAlias = (
    Put
    | DeleteRange
    | Txn
    | OptimisticPut
    | OptimisticDelete
    | Compact
    | LeaseGrantRequest
    | LeaseRevokeRequest
    | AlarmRequest
    | MemberAttributes
)


def request_size(request: Request | Range) -> int:
    """Returns the approximate size of a request in bytes, for limits and flow control."""
    if isinstance(request, (Put, OptimisticPut)):
        return len(request.key) + len(request.value) + _OVERHEAD
    if isinstance(request, Txn):
        size = _OVERHEAD
        for compare in request.compares:
            size += len(compare.key) + len(compare.range_end)
            size += len(compare.operand) if isinstance(compare.operand, bytes) else 8
        for op in request.success + request.failure:
            size += request_size(op)
        return size
    if isinstance(request, (DeleteRange, Range)):
        return len(request.key) + len(request.range_end) + _OVERHEAD
    if isinstance(request, OptimisticDelete):
        return len(request.key) + _OVERHEAD
    return _OVERHEAD


def size_as_txn(put: OptimisticPut, *, get_on_failure: bool) -> int:
    """Returns the ``request_size`` of the equivalent transaction."""
    compare_size = len(put.key) + 8
    get_size = len(put.key) + _OVERHEAD if get_on_failure else 0
    return _OVERHEAD + compare_size + request_size(put) + get_size


def estimate_added_bytes(request: Request) -> int:
    """Estimates how many bytes a request may add to the keyspace, for the quota check.

    As in etcd, the estimate for a txn is that of its larger branch, regardless of which branch runs.
    """
    if isinstance(request, (Put, OptimisticPut)):
        return len(request.key) + len(request.value) + PUT_GROWTH
    if isinstance(request, Txn):
        return max(
            sum(map(_estimate_op_added_bytes, request.success)),
            sum(map(_estimate_op_added_bytes, request.failure)),
        )
    return _LEASE_GROWTH if isinstance(request, LeaseGrantRequest) else 0


def only_removes_data(request: object) -> bool:
    """Returns whether the request only removes data, in which case it is accepted even if the disk is full."""
    if isinstance(request, Txn):
        return not estimate_added_bytes(request)
    return isinstance(request, (DeleteRange, OptimisticDelete, Compact, LeaseRevokeRequest))


def _estimate_op_added_bytes(op: Op) -> int:
    return estimate_added_bytes(op) if isinstance(op, (Put, Txn)) else 0


def check_put(put: Put) -> None:
    """Validates a put. Raises EmptyKeyError, ValueProvidedError or LeaseProvidedError."""
    if not put.key:
        raise EmptyKeyError
    if put.ignore_value and put.value:
        raise ValueProvidedError
    if put.ignore_lease and put.lease:
        raise LeaseProvidedError


def check_txn(txn: Txn, max_ops: int) -> None:
    """Validates a txn before it is proposed, like etcd's checkTxnRequest and checkIntervals.

    Raises TooManyOpsError, DuplicateKeyError or any error of ``check_put``. Raises TypeError if a compare's
    operand has the wrong type for its target.
    """
    _validate_txn_ops(txn, max_ops)
    for branch in (txn.success, txn.failure):
        if len(branch) > 1 or (branch and isinstance(branch[0], Txn)):  # a conflict takes two writes
            _collect_non_conflicting_writes(branch)


def has_writes(txn: Txn) -> bool:
    """Returns whether any branch of the txn contains a write."""
    for op in (*txn.success, *txn.failure):
        if has_writes(op) if isinstance(op, Txn) else not isinstance(op, Range):
            return True
    return False


def without_put_notes(txn: Txn, notes: dict[bytes, object]) -> Txn:
    """Returns the txn with the ``note`` field (a payload for in-process watches) removed from each put. The
    removed values are added to ``notes``, by key.
    """
    if not _has_put_with_note(txn):
        return txn
    return Txn(txn.compares, _strip_put_notes(txn.success, notes), _strip_put_notes(txn.failure, notes))


def _has_put_with_note(txn: Txn) -> bool:
    for op in (*txn.success, *txn.failure):
        if _has_put_with_note(op) if isinstance(op, Txn) else isinstance(op, Put) and op.note is not None:
            return True
    return False


def _strip_put_notes(ops: tuple[Op, ...], notes: dict[bytes, object]) -> tuple[Op, ...]:
    stripped: list[Op] = []
    for op in ops:
        if isinstance(op, Txn):
            stripped.append(without_put_notes(op, notes))
        elif isinstance(op, Put) and op.note is not None:
            notes[op.key] = op.note
            stripped.append(msgspec.structs.replace(op, note=None))
        else:
            stripped.append(op)
    return tuple(stripped)


def _validate_txn_ops(txn: Txn, max_ops: int) -> None:
    most = max(len(txn.compares), len(txn.success), len(txn.failure))
    if most > max_ops:
        raise TooManyOpsError(most, max_ops)
    for compare in txn.compares:
        if not compare.key:
            raise EmptyKeyError
        if isinstance(compare.operand, bytes) is not (compare.target is CompareTarget.VALUE):
            raise TypeError(f"{compare.operand!r} can't be compared with a {compare.target.name}")
    for op in (*txn.success, *txn.failure):
        if isinstance(op, Txn):
            _validate_txn_ops(op, max_ops - most)
        elif isinstance(op, Put):
            check_put(op)
        elif not op.key:
            raise EmptyKeyError


def _collect_non_conflicting_writes(ops: tuple[Op, ...]) -> tuple[dict[bytes, None], KeyRanges]:
    """Returns the keys that a txn branch puts and the ranges that it deletes, including those of nested txns.

    Like etcd, raises DuplicateKeyError if a key is put twice, or is both put and deleted. A put and a delete
    may overlap in two cases, in which the last write wins:
    - They are in sibling nested txns, and the put comes first.
    - The deleted range is open-ended (``ALL_KEYS_END``).
    """
    deleted = KeyRanges()
    own: dict[bytes, None] = {}
    for op in ops:
        if isinstance(op, Put):
            if op.key in own:
                raise DuplicateKeyError(op.key)
            own[op.key] = None
        elif isinstance(op, DeleteRange) and op.range_end != ALL_KEYS_END:
            deleted.add(op.key, op.range_end)
    puts: dict[bytes, None] = {}
    for op in ops:
        if isinstance(op, Txn):
            (puts_then, deleted_then), (puts_else, deleted_else) = (
                _collect_non_conflicting_writes(op.success),
                _collect_non_conflicting_writes(op.failure),
            )
            # Only one of the two branches is executed, so both may write the same keys.
            _reject_duplicate_writes(puts_then, deleted, puts)
            _reject_duplicate_writes(puts_else, deleted, puts)
            puts = _merge_smaller_dict_into_larger(
                puts, _merge_smaller_dict_into_larger(puts_then, puts_else)
            )
            deleted = deleted.union(deleted_then).union(deleted_else)
    _reject_duplicate_writes(own, deleted, puts)
    return _merge_smaller_dict_into_larger(puts, own), deleted


def _merge_smaller_dict_into_larger(one: dict[bytes, None], other: dict[bytes, None]) -> dict[bytes, None]:
    """Merges the smaller dict into the larger one, and returns the larger one. Merging in this direction
    keeps copying low for deeply nested transactions.
    """
    larger, smaller = (other, one) if len(one) < len(other) else (one, other)
    larger |= smaller
    return larger


def _reject_duplicate_writes(keys: dict[bytes, None], deleted: KeyRanges, puts: dict[bytes, None]) -> None:
    for key in keys:
        if key in puts or key in deleted:
            raise DuplicateKeyError(key)
