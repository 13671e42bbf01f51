"""The interface of an etcd-style store: keys, revisions, transactions, leases and watches.

This package implements the interface with Raft and MVCC. The Kubernetes layer on top (resource versions,
objects, watch caches) is ``kube.apiserver.storage``.
"""

from typing import TYPE_CHECKING

from kube.base.exports import lazy_exports

if TYPE_CHECKING:
    from kube.store.errors import CompactedError, StoreError
    from kube.store.kv import (
        Compare,
        CompareResult,
        CompareTarget,
        DeleteRange,
        Event,
        EventType,
        KeyValue,
        Put,
        Range,
        Store,
        Txn,
        WatchBatch,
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
        "Event": "kube.store.kv",
        "EventType": "kube.store.kv",
        "KeyValue": "kube.store.kv",
        "Put": "kube.store.kv",
        "Range": "kube.store.kv",
        "Store": "kube.store.kv",
        "StoreError": "kube.store.errors",
        "Txn": "kube.store.kv",
        "WatchBatch": "kube.store.kv",
        "WatchStream": "kube.store.kv",
        "prefix_end": "kube.store.kv",
    }
    __getattr__ = lazy_exports(__name__, _ORIGINS)

__all__ = [
    "CompactedError",
    "Compare",
    "CompareResult",
    "CompareTarget",
    "DeleteRange",
    "Event",
    "EventType",
    "KeyValue",
    "Put",
    "Range",
    "Store",
    "StoreError",
    "Txn",
    "WatchBatch",
    "WatchStream",
    "prefix_end",
]
