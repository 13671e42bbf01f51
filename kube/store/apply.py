"""The state machine of one replica. It applies committed requests deterministically, so every replica gets
the same results.

Errors caused by the request (an unknown lease, a compacted revision) are returned as results. Any other
exception leaves the replica in an unreliable state.
"""

import operator
from collections.abc import Callable, Generator
from itertools import repeat
from operator import attrgetter
from typing import Any, ClassVar, TypeAlias

import msgspec

from kube.store.administration import Alarm, AlarmType, HashKV, MemberInfo
from kube.store.errors import CorruptError, KeyNotFoundError, LeaseNotFoundError, NoSpaceError, StoreError
from kube.store.key_ranges import KeyRanges
from kube.store.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    DeleteRangeResult,
    KeyValue,
    LeaseGrant,
    OpResult,
    OptimisticResult,
    Put,
    PutResult,
    Range,
    RangeResult,
    Txn,
    TxnResult,
)
from kube.store.lease import LeaseSnapshot, Lessor
from kube.store.membership import MemberTable
from kube.store.mvcc.hashing import hash_kv
from kube.store.mvcc.kvstore import KVSnapshot, KVStore, iter_batches, run_to_completion
from kube.store.mvcc.query import execute_range
from kube.store.mvcc.watchable import WatchableStore
from kube.store.raft.messages import ConfChange
from kube.store.requests import (
    AlarmAction,
    AlarmRequest,
    Compact,
    LeaseGrantRequest,
    LeaseRevokeRequest,
    MemberAttributes,
    OptimisticDelete,
    OptimisticPut,
    Request,
    estimate_added_bytes,
)

Result: TypeAlias = OpResult | OptimisticResult | LeaseGrant | tuple[Alarm, ...] | None


class StateSnapshot(msgspec.Struct, frozen=True):
    """The complete state of a replica, stored as the payload of a Raft snapshot. Alarms and members are sorted."""

    kv: KVSnapshot
    leases: tuple[LeaseSnapshot, ...]
    alarms: tuple[Alarm, ...] = ()
    members: tuple[MemberInfo, ...] = ()
    removed_members: tuple[int, ...] = ()


_OPERATOR_BY_COMPARE_RESULT: dict[CompareResult, Callable[[Any, Any], bool]] = {
    CompareResult.EQUAL: operator.eq,
    CompareResult.GREATER: operator.gt,
    CompareResult.LESS: operator.lt,
    CompareResult.NOT_EQUAL: operator.ne,
}

_GETTER_BY_COMPARE_TARGET: dict[CompareTarget, Callable[[KeyValue], int | bytes]] = {
    CompareTarget.VERSION: attrgetter("version"),
    CompareTarget.CREATE: attrgetter("create_revision"),
    CompareTarget.MOD: attrgetter("mod_revision"),
    CompareTarget.VALUE: attrgetter("value"),
    CompareTarget.LEASE: attrgetter("lease"),
}

_ABSENT = KeyValue(b"", b"", 0, 0, 0, 0)


class _TxnPlan(msgspec.Struct, frozen=True):
    """The operations that a transaction will execute, once its comparisons have selected the success or
    failure branch. Nested transactions appear in ``ops`` as plans too.
    """

    succeeded: bool
    ops: list[Put | DeleteRange | Range | _TxnPlan]


class StateMachine:
    """The state that Raft replicates. Other code may read the attributes, but only the ``apply`` method
    modifies them.

    The ``members`` table is empty if all members of the store run in one process.
    """

    def __init__(self, now: Callable[[], float], min_lease_ttl: int = 1) -> None:
        """``now`` is the clock that the leader uses to expire leases; see ``Lessor``."""
        self.kv = KVStore()
        self.lessor = Lessor(now, min_lease_ttl)
        self.watches = WatchableStore(self.kv)
        self.alarms: tuple[Alarm, ...] = ()
        """The active alarms, sorted."""
        self.members = MemberTable()
        self._appliers = dict(self._APPLIERS)

    def apply(self, request: object) -> Result | StoreError:
        try:
            return self._appliers[type(request)](self, request)
        except StoreError as error:
            return error

    # ---- single ops

    def _apply_put(self, op: Put) -> PutResult:
        kv = self.kv
        if op.lease or op.ignore_value or op.ignore_lease:
            self._validate_put_op(op)
            kv.revision += 1
            return self._put(op)
        revision = kv.revision = kv.revision + 1
        prev = kv.put(op.key, op.value, 0)
        if prev is not None and prev.lease:
            self.lessor.detach(prev.lease, op.key)
        return PutResult(revision, prev if op.prev_kv else None)

    def _apply_delete_range(self, op: DeleteRange) -> DeleteRangeResult:
        keys = self.kv.keys(op.key, op.range_end)
        if keys:
            self.kv.revision += 1
        return self._delete(keys, prev_kv=op.prev_kv)

    def _apply_optimistic_put(self, op: OptimisticPut) -> OptimisticResult:
        kv = self.kv
        current = kv.live.get(op.key)
        if (0 if current is None else current.mod_revision) != op.mod_revision:
            return OptimisticResult(False, kv.revision, current)
        lease = op.lease
        if lease and lease not in self.lessor:
            raise LeaseNotFoundError(lease)
        revision = kv.revision = kv.revision + 1
        prev = kv.put(op.key, op.value, lease)
        if lease or (prev is not None and prev.lease):
            self._update_key_lease(op.key, prev, lease)
        return OptimisticResult(True, revision)

    def _apply_optimistic_delete(self, op: OptimisticDelete) -> OptimisticResult:
        kv = self.kv
        current = kv.live.get(op.key)
        if current is None or current.mod_revision != op.mod_revision:
            return OptimisticResult(False, kv.revision, current)
        kv.revision += 1
        self._delete([op.key], prev_kv=False)
        return OptimisticResult(True, kv.revision)

    # ---- writes that don't increment the revision themselves

    def _put(self, op: Put) -> PutResult:
        kv = self.kv
        value, lease = op.value, op.lease
        if op.ignore_value:
            value = kv.live[op.key].value
        if op.ignore_lease:
            lease = kv.live[op.key].lease
        prev = kv.put(op.key, value, lease)
        if lease or (prev is not None and prev.lease):
            self._update_key_lease(op.key, prev, lease)
        return PutResult(kv.revision, prev if op.prev_kv else None)

    def _update_key_lease(self, key: bytes, prev: KeyValue | None, lease: int) -> None:
        if prev is not None and prev.lease and prev.lease != lease:
            self.lessor.detach(prev.lease, key)
        if lease:
            self.lessor.attach(lease, key)

    def _delete(self, keys: list[bytes], *, prev_kv: bool) -> DeleteRangeResult:
        kv = self.kv
        prevs: list[KeyValue] = []
        for key in keys:
            prev = kv.delete(key)
            if prev is not None:
                if prev.lease:
                    self.lessor.detach(prev.lease, key)
                prevs.append(prev)
        return DeleteRangeResult(len(prevs), kv.revision, tuple(prevs) if prev_kv else ())

    def _validate_put_op(self, op: Put) -> None:
        """Raises LeaseNotFoundError if the lease is unknown, or KeyNotFoundError if the put reuses the value
        or lease of a missing key.
        """
        self._require_lease_exists(op.lease)
        self._require_key_for_ignore_flags(op)

    def _require_lease_exists(self, lease: int) -> None:
        if lease and lease not in self.lessor:
            raise LeaseNotFoundError(lease)

    def _require_key_for_ignore_flags(self, op: Put) -> None:
        if (op.ignore_value or op.ignore_lease) and op.key not in self.kv.live:
            raise KeyNotFoundError(op.key)

    # ---- transactions: each is validated before its first write, so that a failure changes nothing

    def _apply_txn(self, txn: Txn) -> TxnResult:
        selected: list[Put | DeleteRange | Range] = []
        plan = self._plan_txn(txn, selected)
        self._validate_txn_ops(selected)
        return self._execute_txn_plan(plan, self.kv.revision)

    def read_txn(self, txn: Txn) -> TxnResult:
        """Executes a read-only txn, which needs no log entry. Errors from its range operations propagate."""
        return self._apply_txn(txn)

    def _plan_txn(self, txn: Txn, selected: list[Put | DeleteRange | Range]) -> _TxnPlan:
        """Also appends the plan's operations to ``selected``, in order and without their nesting."""
        plan = _TxnPlan(self._evaluate_compares(txn.compares), [])
        branch = txn.success if plan.succeeded else txn.failure
        for op in branch:
            if isinstance(op, Txn):
                plan.ops.append(self._plan_txn(op, selected))
            else:
                plan.ops.append(op)
                selected.append(op)
        return plan

    def _evaluate_compares(self, compares: tuple[Compare, ...]) -> bool:
        for compare in compares:
            kvs = self.kv.range(compare.key, compare.range_end)
            if not kvs and compare.target is CompareTarget.VALUE:
                return False
            target = _GETTER_BY_COMPARE_TARGET[compare.target]
            holds = _OPERATOR_BY_COMPARE_RESULT[compare.result]
            if not all(map(holds, map(target, kvs or [_ABSENT]), repeat(compare.operand))):
                return False
        return True

    def _validate_txn_ops(self, ops: list[Put | DeleteRange | Range]) -> None:
        """Validates all puts and then all ranges, so that the first error is the one that etcd would report.

        A put with ``ignore_value`` or ``ignore_lease`` on a key that an earlier operation deletes raises
        KeyNotFoundError. Real etcd crashes in this case.
        """
        deleted = KeyRanges()
        for op in ops:
            if isinstance(op, Put):
                if op.lease or op.ignore_value or op.ignore_lease:
                    self._require_key_for_ignore_flags(op)
                    self._require_lease_exists(op.lease)
                    if (op.ignore_value or op.ignore_lease) and op.key in deleted:
                        raise KeyNotFoundError(op.key)
            elif isinstance(op, DeleteRange):
                deleted.add(op.key, op.range_end)
        for op in ops:
            if isinstance(op, Range):
                self.kv.check_revision(op.revision)

    def _execute_txn_plan(self, plan: _TxnPlan, before: int) -> TxnResult:
        """Executes a transaction's operations. All of its writes get the revision ``before + 1``."""
        kv = self.kv
        responses: list[OpResult] = []
        for op in plan.ops:
            if isinstance(op, Put):
                kv.revision = before + 1
                responses.append(self._put(op))
            elif isinstance(op, DeleteRange):
                keys = kv.keys(op.key, op.range_end)
                if keys:
                    kv.revision = before + 1
                responses.append(self._delete(keys, prev_kv=op.prev_kv))
            elif isinstance(op, Range):
                responses.append(execute_range(kv, op))
            else:
                responses.append(self._execute_txn_plan(op, before))
        return TxnResult(plan.succeeded, kv.revision, tuple(responses))

    # ---- other requests

    def _apply_compaction(self, request: Compact) -> None:
        self.kv.compact(request.revision)

    def _apply_lease_grant(self, request: LeaseGrantRequest) -> LeaseGrant:
        lease = self.lessor.grant(request.id, request.ttl)
        return LeaseGrant(lease.id, lease.ttl)

    def _apply_lease_revoke(self, request: LeaseRevokeRequest) -> None:
        keys = self.lessor.revoke(request.id)
        if keys:
            self.kv.revision += 1
            self._delete(keys, prev_kv=False)

    # ---- members

    def apply_membership_change(self, change: ConfChange) -> tuple[MemberInfo, ...] | StoreError:
        """Applies a membership change and returns the new members, or the error if it is rejected. The Raft
        layer must also skip a rejected change (see ``membership.to_noop_change``).
        """
        try:
            self.members = self.members.with_change(change)
        except StoreError as error:
            return error
        return self.members.members

    def _apply_member_attributes(self, request: MemberAttributes) -> None:
        self.members = self.members.with_published_attributes(request.id, request.name, request.client_urls)

    # ---- alarms

    def _apply_alarm(self, request: AlarmRequest) -> tuple[Alarm, ...]:
        """Returns the alarms that were raised or disarmed."""
        wanted = request.alarm
        if request.action is AlarmAction.ACTIVATE:
            if wanted not in self.alarms:
                self._set_alarms((*self.alarms, wanted))
            return (wanted,)
        disarmed = tuple(
            alarm
            for alarm in self.alarms
            if wanted.member in {0, alarm.member} and wanted.type in {AlarmType.NONE, alarm.type}
        )
        self._set_alarms(tuple(alarm for alarm in self.alarms if alarm not in disarmed))
        return disarmed

    def _set_alarms(self, alarms: tuple[Alarm, ...]) -> None:
        """Sets the active alarms and selects the request handlers that enforce them (like etcd's applierV3Capped)."""
        self.alarms = tuple(sorted(alarms))
        raised = {alarm.type for alarm in alarms}
        self._appliers = dict(self._APPLIERS)
        if AlarmType.CORRUPT in raised:
            self._appliers = dict.fromkeys(self._APPLIERS, StateMachine._raise_corrupt_error)
            self._appliers |= {
                AlarmRequest: StateMachine._apply_alarm,
                MemberAttributes: StateMachine._apply_member_attributes,
            }
        elif AlarmType.NOSPACE in raised:
            for growing in (Put, OptimisticPut, Txn, LeaseGrantRequest):
                self._appliers[growing] = StateMachine._apply_under_nospace_alarm

    def _raise_corrupt_error(self, _: object) -> Result:
        raise CorruptError(self.corruption_message)

    def _apply_under_nospace_alarm(self, request: Put | OptimisticPut | Txn | LeaseGrantRequest) -> Result:
        if estimate_added_bytes(request):
            raise NoSpaceError
        return self._APPLIERS[type(request)](self, request)

    @property
    def corruption_message(self) -> str:
        """A message that names the members with an active CORRUPT alarm."""
        return ", ".join(
            f"member {alarm.member:x} differs from the others" if alarm.member else "members differ"
            for alarm in self.alarms
            if alarm.type is AlarmType.CORRUPT
        )

    def would_exceed_quota(self, request: Request, quota_bytes: float) -> bool:
        """Returns whether the request could grow the keyspace to ``quota_bytes`` or more."""
        added = estimate_added_bytes(request)
        return bool(added) and self.kv.size + added >= quota_bytes

    # ---- reads

    def hash_kv(self, revision: int = 0) -> HashKV:
        """Hashes the whole keyspace in one step. ``IncrementalKeySpaceHasher`` computes the same hash
        incrementally.

        Raises CompactedError or FutureRevisionError if the revision is not available.
        """
        return hash_kv(self.kv, revision)

    def range(self, request: Range) -> RangeResult:
        """Raises CompactedError or FutureRevisionError if the requested revision is not available."""
        return execute_range(self.kv, request)

    # ---- snapshots

    def snapshot(self) -> StateSnapshot:
        return StateSnapshot(
            self.kv.snapshot(),
            self.lessor.snapshot(),
            self.alarms,
            self.members.members,
            self.members.removed,
        )

    @classmethod
    def restore(
        cls, snapshot: StateSnapshot, now: Callable[[], float], min_lease_ttl: int = 1
    ) -> StateMachine:
        whole = len(snapshot.kv.bases) + len(snapshot.kv.changes) + 1
        return run_to_completion(cls.restore_incrementally(snapshot, now, min_lease_ttl, portion=whole))

    @classmethod
    def restore_incrementally(
        cls, snapshot: StateSnapshot, now: Callable[[], float], min_lease_ttl: int, *, portion: int
    ) -> Generator[None, None, StateMachine]:
        """An incremental version of ``restore`` that yields after every ``portion`` key-value pairs."""
        machine = cls(now, min_lease_ttl)
        machine.kv = yield from KVStore.restore_incrementally(snapshot.kv, portion)
        machine.watches = WatchableStore(machine.kv)
        machine.lessor.restore(snapshot.leases)
        machine.members = MemberTable(snapshot.members, snapshot.removed_members)
        machine._set_alarms(snapshot.alarms)
        for kvs in iter_batches(machine.kv.live.values(), portion):
            for kv in kvs:
                if kv.lease:
                    machine.lessor.attach(kv.lease, kv.key)
            yield
        return machine

    _APPLIERS: ClassVar[dict[type, Callable[[Any, Any], Result]]] = {
        Put: _apply_put,
        OptimisticPut: _apply_optimistic_put,
        OptimisticDelete: _apply_optimistic_delete,
        DeleteRange: _apply_delete_range,
        Txn: _apply_txn,
        Compact: _apply_compaction,
        LeaseGrantRequest: _apply_lease_grant,
        LeaseRevokeRequest: _apply_lease_revoke,
        AlarmRequest: _apply_alarm,
        MemberAttributes: _apply_member_attributes,
    }
    """The handler of each request. Bound methods would form a cycle, which keeps a replaced machine in memory."""
