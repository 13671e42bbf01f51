"""The devices that claims have, and the shares of those that several claims use."""

from collections.abc import Mapping

from msgspec import Struct

from kube.api.types.resource_v1 import AllocationResult, ResourceClaim
from kube.apimachinery.quantity import parse_quantity
from kube.scheduler.devices.change_log import ChangeLog
from kube.scheduler.devices.inventory import DeviceId


class _Decision(Struct, eq=False):
    allocation: AllocationResult
    group: str
    """The PodGroup whose pods can share it before it is written, as ``namespace/name``."""
    holders: int = 1


class AllocatedDevices:
    """Counts the allocations of the claims, and those that the scheduler has decided and not written yet."""

    def __init__(self) -> None:
        self._owners: dict[DeviceId, int] = {}
        """How many claims have each device for themselves, which is more than one only by mistake."""
        self._shares: dict[DeviceId, list[Mapping[str, int]]] = {}
        self._written: dict[str, AllocationResult] = {}
        """By the uid of the claim."""
        self._decided: dict[str, _Decision] = {}
        self.changes: ChangeLog[DeviceId] = ChangeLog()
        """The devices that were allocated or given back."""

    def note(self, old: ResourceClaim | None, new: ResourceClaim | None) -> None:
        claim = old if new is None else new
        assert claim is not None
        uid = claim.metadata.uid
        allocation = None if new is None else new.status.allocation
        if allocation is not None:
            self._drop(uid)
        before = self._written.pop(uid, None)
        if before is not None:
            self._count(before, -1)
        if allocation is not None:
            self._written[uid] = allocation
            self._count(allocation, 1)

    def decide(self, uid: str, allocation: AllocationResult, group: str = "") -> None:
        self._decided[uid] = _Decision(allocation, group)
        self._count(allocation, 1)

    def decision(self, uid: str) -> AllocationResult | None:
        """What was decided for a claim, as long as its cache doesn't show it."""
        found = self._decided.get(uid)
        return None if found is None else found.allocation

    def may_share(self, uid: str, group: str | None) -> bool:
        """Whether what was decided is for a pod of the same group."""
        return bool(group) and self._decided[uid].group == group

    def share(self, uid: str) -> None:
        """One more pod relies on the decision, and forgets it later."""
        if uid in self._decided:
            self._decided[uid].holders += 1

    def forget(self, uid: str) -> None:
        """The decision is written, or given up."""
        found = self._decided.get(uid)
        if found is not None:
            found.holders -= 1
            if not found.holders:
                self._drop(uid)

    def _drop(self, uid: str) -> None:
        before = self._decided.pop(uid, None)
        if before is not None:
            self._count(before.allocation, -1)

    def _count(self, allocation: AllocationResult, sign: int) -> None:
        for result in allocation.devices.results:
            key = result.driver, result.pool, result.device
            if result.admin_access:
                continue
            self.changes.note(key)
            if result.share_id is None:
                self._owners[key] = self._owners.get(key, 0) + sign
                if not self._owners[key]:
                    del self._owners[key]
                continue
            share = {name: parse_quantity(amount) for name, amount in result.consumed_capacity.items()}
            shares = self._shares.setdefault(key, [])
            if sign > 0:
                shares.append(share)
            else:
                shares.remove(share)
                if not shares:
                    del self._shares[key]

    def has_owner(self, key: DeviceId) -> bool:
        return key in self._owners

    def is_shared(self, key: DeviceId) -> bool:
        return key in self._shares

    def is_used(self, key: DeviceId) -> bool:
        return key in self._owners or key in self._shares

    def taken(self, key: DeviceId) -> dict[str, int]:
        found: dict[str, int] = {}
        for share in self._shares.get(key, ()):
            for name, amount in share.items():
                found[name] = found.get(name, 0) + amount
        return found
