"""Chooses devices on one node for all of a pod's ResourceClaims, using a backtracking search.

The search finds the same devices in the same order as upstream's allocator, because users see the result in
their claims.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec import Struct

from kube.api.helpers.device_claims import is_selected, tolerates
from kube.api.types.core_v1 import Node
from kube.api.types.resource_v1 import DeviceTaintRule, ResourceClaim
from kube.scheduler.devices.allocated import AllocatedDevices
from kube.scheduler.devices.choice import Choice, Chosen, is_large_enough
from kube.scheduler.devices.constraints import Constraint
from kube.scheduler.devices.inventory import Candidates, DeviceId, PooledDevice
from kube.scheduler.devices.pools import Pools
from kube.scheduler.devices.requests import MOST_DEVICES, AllocationError, Request, name_of, which_request
from kube.scheduler.devices.selectors import Selectors

MOST_STEPS: Final = 20_000
"""The maximum number of devices tried for a pod on one node. Upstream instead times out after 10 s."""


class _TooManyDevicesError(Exception):
    """Raised when a claim would get more than MOST_DEVICES devices."""


class Allocator(Struct, frozen=True, eq=False):
    """Allocates devices, given all device pools and the existing allocations."""

    pools: Pools
    allocated: AllocatedDevices
    selectors: Selectors
    taint_rules: Iterable[DeviceTaintRule] = ()

    def allocate(
        self,
        node: Node,
        claims: Sequence[ResourceClaim],
        requests: Sequence[Sequence[Sequence[Request]]],
        candidates: dict[int, Candidates] | None = None,
    ) -> list[list[Chosen]] | None:
        """Returns the devices for each claim, or None if the node can't satisfy them. Raises AllocationError
        or SelectorError.

        ``candidates`` caches results from earlier searches, keyed by the ``id()`` of each request, and is
        updated in place.
        """
        search = _Search(self, node, claims, requests, {} if candidates is None else candidates)
        try:
            return search.run()
        except _TooManyDevicesError:
            raise AllocationError("allocation max size exceeded") from None


class _Search:
    def __init__(
        self,
        allocator: Allocator,
        node: Node,
        claims: Sequence[ResourceClaim],
        requests: Sequence[Sequence[Sequence[Request]]],
        candidates: dict[int, Candidates],
    ) -> None:
        self._node = node
        self._claims = claims
        self._requests = requests
        self._allocated = allocator.allocated
        self._selectors = allocator.selectors
        self._taint_rules = tuple(allocator.taint_rules)
        self._inventory = allocator.pools.of(node)
        self._candidates = candidates
        self._choice = Choice(claims, allocator.allocated)
        self._steps = 0

    def run(self) -> list[list[Chosen]] | None:
        """Runs the search. Raises AllocationError, SelectorError or _TooManyDevicesError."""
        for claim in range(len(self._claims)):
            self._check_size(claim)
        return self._choice.chosen if self._allocate_claim(0) else None

    def _check_size(self, claim: int) -> None:
        """Raises AllocationError if even the smallest alternatives need more devices than a claim can have."""
        total = 0
        for alternatives in self._requests[claim]:
            least = min(each.count or len(self._all_devices(claim, each)) for each in alternatives)
            if total + least > MOST_DEVICES:
                request = which_request(self._claims[claim], alternatives[0].parent or alternatives[0].name)
                raise AllocationError(
                    f"{request}: adding {least} devices exceeds the claim limit of {MOST_DEVICES},"
                    f" with {total} already accounted for"
                )
            total += least

    # Recursive search over claims, requests and devices

    def _allocate_claim(self, claim: int) -> bool:
        return claim == len(self._claims) or self._allocate_request(claim, 0)

    def _allocate_request(self, claim: int, number: int) -> bool:
        if number == len(self._requests[claim]):
            try:
                return self._allocate_claim(claim + 1)
            except _TooManyDevicesError:
                return False
        alternatives = self._requests[claim][number]
        are_all_too_large = True
        for request in alternatives:
            try:
                if self._allocate_devices(claim, number, request):
                    return True
                are_all_too_large = False
            except _TooManyDevicesError:
                if not request.parent:
                    raise
        if are_all_too_large:
            raise _TooManyDevicesError
        return False

    def _allocate_devices(self, claim: int, number: int, request: Request) -> bool:
        if request.count:
            return self._allocate_some(claim, number, request, request.count, 0)
        found = self._all_devices(claim, request)
        if len(self._choice.chosen[claim]) + len(found) > MOST_DEVICES:
            raise _TooManyDevicesError
        return bool(found) and self._allocate_all(claim, number, request, found)

    def _allocate_some(self, claim: int, number: int, request: Request, missing: int, start: int) -> bool:
        """Chooses one device at or after ``start``, then recurses for the remaining devices."""
        if not missing:
            return self._allocate_request(claim, number + 1)
        if len(self._choice.chosen[claim]) + missing > MOST_DEVICES:
            raise _TooManyDevicesError
        known = self._candidates.get(id(request))
        if known is None:
            known = self._candidates[id(request)] = Candidates(len(self._inventory.devices))
        constraints = self._choice.constraints(claim, request)
        for position in self._positions(known, constraints, start):
            device = self._inventory.devices[position]
            if constraints and not all(each.allows(device) for each in constraints):
                continue
            if not known.certain[position]:
                known.certain[position] = known.open[position] = self._is_candidate(claim, request, device)
                if not known.open[position]:
                    continue
            self._count_step()
            rest = partial(self._allocate_some, claim, number, request, missing - 1, position + 1)
            if not self._choice.has(claim, request, device.id) and self._try(claim, request, device, rest):
                return True
        return False

    def _positions(self, known: Candidates, constraints: Sequence[Constraint], start: int) -> Iterator[int]:
        """Yields the positions, from ``start`` on, of devices that have not been ruled out for the request."""
        for constraint in constraints:
            same = constraint.positions(self._inventory)
            if same is not None:
                later = range(bisect_left(same, start), len(same))
                yield from (same[i] for i in later if known.open[same[i]])
                return
        position = known.open.find(1, start)
        while position >= 0:
            yield position
            position = known.open.find(1, position + 1)

    def _allocate_all(
        self, claim: int, number: int, request: Request, devices: Sequence[PooledDevice]
    ) -> bool:
        if not devices:
            return self._allocate_request(claim, number + 1)
        rest = partial(self._allocate_all, claim, number, request, devices[1:])
        first = devices[0]
        is_in_use = self._has_owner(request, first.id) or self._choice.has(claim, request, first.id)
        return not (is_in_use or self._is_tainted(first, request)) and self._try(claim, request, first, rest)

    def _all_devices(self, claim: int, request: Request) -> list[PooledDevice]:
        for pool in self._inventory.pools:
            if pool.fault:
                which = which_request(self._claims[claim], request.name)
                raise AllocationError(
                    f"{which}: asks for all devices, but resource pool {'/'.join(pool.id)} {pool.fault}"
                )
        return [
            device
            for device in self._inventory.devices
            if self._matches(claim, request, device) and is_large_enough(request, device)
        ]

    # Conditions

    def _count_step(self) -> None:
        self._steps += 1
        if self._steps > MOST_STEPS:
            raise AllocationError(f"node {self._node.metadata.name}: timed out trying to allocate devices")

    def _is_candidate(self, claim: int, request: Request, pooled: PooledDevice) -> bool:
        """Returns whether the request could have the device if no other device had been chosen."""
        return (
            not self._has_owner(request, pooled.id)
            and self._matches(claim, request, pooled)
            and not self._is_tainted(pooled, request)
            and self._choice.share(request, pooled, alone=True) is not None
            and self._choice.could_have(pooled)
        )

    def _has_owner(self, request: Request, key: DeviceId) -> bool:
        """Returns whether another claim owns the device exclusively. Requests with admin access ignore ownership."""
        return not request.has_admin_access and self._allocated.has_owner(key)

    def _matches(self, claim: int, request: Request, device: PooledDevice) -> bool:
        """Returns whether the device matches the selectors of the class and the request, even if it is in use."""
        found = request.device_class
        match = self._selectors.match
        return match(found.spec.selectors, device, f"class {found.metadata.name}") and match(
            request.wanted.selectors, device, f"claim {name_of(self._claims[claim])}"
        )

    def _is_tainted(self, pooled: PooledDevice, request: Request) -> bool:
        of_rules = (rule.spec.taint for rule in self._taint_rules if is_selected(rule, *pooled.id))
        return any(
            taint.effect in ("NoSchedule", "NoExecute")
            and not any(tolerates(toleration, taint) for toleration in request.wanted.tolerations)
            for taint in (*pooled.device.taints, *of_rules)
        )

    # Backtracking

    def _try(self, claim: int, request: Request, device: PooledDevice, go_on: Callable[[], bool]) -> bool:
        """Reserves the device and continues the search with ``go_on``. Releases the device if the rest of the
        search fails.
        """
        if not self._choice.take(claim, request, device):
            return False
        is_done = False
        try:
            is_done = go_on()
        finally:
            if not is_done:
                self._choice.give_back(claim)
        return is_done
