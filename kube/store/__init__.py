"""The interface of an etcd-style store: keys, revisions, transactions, leases and watches.

This package implements the interface with Raft and MVCC. The Kubernetes layer on top (resource versions,
objects, watch caches) is ``kube.apiserver.storage``.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.store.errors import Code as StoreErrorCode
    from kube.store.errors import CompactedError, StoreError
    from kube.store.kv import (
        Compare,
        CompareResult,
        CompareTarget,
        DeleteRange,
        DeleteRangeResult,
        Event,
        EventType,
        KeyValue,
        LeaseGrant,
        LeaseStatus,
        OptimisticResult,
        Put,
        PutResult,
        Range,
        RangeResult,
        SortOrder,
        SortTarget,
        Store,
        StoreStatus,
        Txn,
        TxnResult,
        WatchBatch,
        WatchFilter,
        WatchSink,
        WatchStream,
        prefix_end,
    )
else:
    _ORIGINS = {
        "CompactedError": "kube.store.errors",
        "Compare": "kube.store.kv",
        "CompareResult": "kube.store.kv",
        "CompareTarget": "kube.store.kv",
        "DeleteRange": "kube.store.kv",
        "DeleteRangeResult": "kube.store.kv",
        "Event": "kube.store.kv",
        "EventType": "kube.store.kv",
        "KeyValue": "kube.store.kv",
        "LeaseGrant": "kube.store.kv",
        "LeaseStatus": "kube.store.kv",
        "OptimisticResult": "kube.store.kv",
        "Put": "kube.store.kv",
        "PutResult": "kube.store.kv",
        "Range": "kube.store.kv",
        "RangeResult": "kube.store.kv",
        "SortOrder": "kube.store.kv",
        "SortTarget": "kube.store.kv",
        "Store": "kube.store.kv",
        "StoreError": "kube.store.errors",
        "StoreErrorCode": "kube.store.errors:Code",
        "StoreStatus": "kube.store.kv",
        "Txn": "kube.store.kv",
        "TxnResult": "kube.store.kv",
        "WatchBatch": "kube.store.kv",
        "WatchFilter": "kube.store.kv",
        "WatchSink": "kube.store.kv",
        "WatchStream": "kube.store.kv",
        "prefix_end": "kube.store.kv",
    }
    __getattr__, __dir__ = lazy_exports(__name__, _ORIGINS)

__all__ = [
    "CompactedError",
    "Compare",
    "CompareResult",
    "CompareTarget",
    "DeleteRange",
    "DeleteRangeResult",
    "Event",
    "EventType",
    "KeyValue",
    "LeaseGrant",
    "LeaseStatus",
    "OptimisticResult",
    "Put",
    "PutResult",
    "Range",
    "RangeResult",
    "SortOrder",
    "SortTarget",
    "Store",
    "StoreError",
    "StoreErrorCode",
    "StoreStatus",
    "Txn",
    "TxnResult",
    "WatchBatch",
    "WatchFilter",
    "WatchSink",
    "WatchStream",
    "prefix_end",
]
