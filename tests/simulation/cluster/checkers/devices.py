"""Checks every write to a ResourceClaim: no device belongs to two claims."""

from typing import Any

from kube.api.types.resource_v1 import ResourceClaim
from kube.client.keys import meta_namespace_key
from tests.simulation.store.checkers.violation import ViolationError


class DeviceChecker:
    def __init__(self) -> None:
        self._users: dict[tuple[str, str, str], ResourceClaim] = {}
        """The claim of each device that is taken, by driver, pool and name."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        if not isinstance(old or new, ResourceClaim):
            return
        for device in _devices(old):
            self._users.pop(device, None)
        for device in _devices(new):
            self.checked += 1
            user = self._users.setdefault(device, new)
            if user is not new:
                raise ViolationError(
                    "a device belongs to one claim",
                    f"{'/'.join(device)} belongs to {meta_namespace_key(user)}, and at revision {revision} to "
                    f"{meta_namespace_key(new)}",
                )


def _devices(claim: ResourceClaim | None) -> list[tuple[str, str, str]]:
    if claim is None or claim.status.allocation is None:
        return []
    return [(each.driver, each.pool, each.device) for each in claim.status.allocation.devices.results]
