"""The settings of a store."""

from msgspec import Struct
from msgspec.structs import force_setattr

from kube.store.kv import MAX_REQUEST_BYTES, MAX_TXN_OPS

QUOTA_BYTES = 2 << 30
"""etcd's default storage quota. This store keeps all data in memory, so the quota is meant to stop writes
before memory runs out.
"""


class StoreConfig(Struct, frozen=True, kw_only=True):
    """All times are in seconds.

    - ``tick``: the Raft tick interval; 0 picks one based on the number of replicas. With an election timeout
      of ten ticks, a stopped leader is replaced within 0.2 to 0.4 s. A single replica holds no elections, so
      it uses longer ticks.
    - ``max_in_flight``: the maximum number of uncommitted requests. Further requests wait for a free slot.
    - ``quota_bytes``: the size limit for keys and values, including history. 0 means no limit.
    - ``corrupt_check``: the interval between comparisons of the replicas' hashes. 0 disables them.
    """

    replicas: int = 1
    tick: float = 0.0
    election_ticks: int = 10
    heartbeat_ticks: int = 2
    request_timeout: float = 5.0
    max_request_bytes: int = MAX_REQUEST_BYTES
    max_txn_ops: int = MAX_TXN_OPS
    max_in_flight: int = 5_000
    quota_bytes: int = QUOTA_BYTES
    corrupt_check: float = 3600.0
    snapshot_entries: int = 10_000
    catch_up_entries: int = 5_000

    def __post_init__(self) -> None:
        if self.replicas not in {1, 3, 5}:
            raise ValueError(f"a store has 1, 3 or 5 replicas, not {self.replicas}")
        if self.tick <= 0:
            force_setattr(self, "tick", 0.1 if self.replicas == 1 else 0.02)
