"""Checks that the store serves reads and finishes writes, and the state of each of its members."""

from typing import TYPE_CHECKING, Final, cast

from kube.actors.runtime.system import ActorSystem
from kube.base.concurrency.tasks import loop_lag_tolerant_timeout
from kube.base.unpatched import asyncio
from kube.cluster.component_checks import check_endpoint, check_member
from kube.health.ledger import BACKLOG_SECONDS, GRACE_SECONDS, HealthEntry, Ledger, WaitTracker
from kube.store.errors import StoreError
from kube.store.kv import Store
from kube.store.local import LocalStore

if TYPE_CHECKING:
    from kube.etcd.client.store import Etcd3Store

_READ_SECONDS: Final = 2.0


async def check_store(system: ActorSystem, store: Store, waits: WaitTracker, ledger: Ledger) -> None:
    entry = ledger.open_entry("store", "store")
    writes = system.backpressure.writes
    waited = waits.measure("writes", done=writes.finished, waiting=writes.started - writes.finished)
    if waited >= GRACE_SECONDS:
        entry.record_trouble(f"a write has been waiting for {waited:.0f} s", waited, BACKLOG_SECONDS)
    if isinstance(store, LocalStore):
        await _check_local_store(store, entry, ledger)
    elif hasattr(store, "check_endpoint"):
        await _check_etcd(cast("Etcd3Store", store), entry, ledger)
    else:
        await _check_read(store, entry)
        ledger.open_entry("store", "store members").record("not checked", "this store does not describe them")
    ledger.can_serve &= entry.status != "unhealthy"


async def _check_read(store: Store, entry: HealthEntry) -> int:
    """Returns the number of members, or 0 after a failure. A linearizable read succeeds only with a quorum."""
    try:
        async with loop_lag_tolerant_timeout(_READ_SECONDS):
            await store.current_revision()
            status = await store.status()
    except StoreError as error:
        entry.record("unhealthy", f"a read failed: {error}")
    except TimeoutError:
        entry.record("unhealthy", f"a read got no response from a quorum within {_READ_SECONDS:g} s")
    else:
        entry.record_outcome(", ".join(status.errors).strip(), "a quorum has confirmed a read")
        return len(status.members)
    return 0


async def _check_local_store(store: LocalStore, entry: HealthEntry, ledger: Ledger) -> None:
    replicas = list(store.front.all_replicas())
    running = len(store.front.running_members)
    if running <= len(replicas) // 2:
        entry.record("unhealthy", "no quorum")
    else:
        await _check_read(store, entry)
    failed_disks = 0
    for replica in replicas:
        member = ledger.open_entry("store", f"store member {replica.id}")
        role = "it is the leader" if replica.id == store.front.leader else "it runs, and has a leader"
        if problem := check_member(store.front, replica):
            # A member that runs lacks a leader or has an alarm only because the whole store does.
            member.record_failure(problem, is_current=True, is_symptom=replica.member is not None)
        else:
            member.record("healthy", role)
        # A storage in memory has neither attribute.
        if getattr(replica.storage, "is_disk_full", False):
            member.record("unhealthy", "its disk is full, so only reads and deletions are served")
        if error := getattr(replica.storage, "failed", None):
            member.record("unhealthy", f"its disk has failed: {error}")
        failed_disks += replica.member is not None and member.status == "unhealthy"
    ledger.can_serve &= running - failed_disks > len(replicas) // 2


async def _check_etcd(etcd: Etcd3Store, entry: HealthEntry, ledger: Ledger) -> None:
    addresses = etcd.config.endpoints
    members, errors = await asyncio.gather(
        _check_read(etcd, entry),
        asyncio.gather(*(check_endpoint(etcd, each) for each in range(len(addresses)))),
    )
    for address, error in zip(addresses, errors, strict=True):
        ledger.open_entry("store", f"store member {address}").record_outcome(
            error, "it responds, without an alarm"
        )
    if members > len(addresses):
        detail = f"the store has {members} members, but its URL names only {len(addresses)}"
        ledger.open_entry("store", "other store members").record("not checked", detail)
