"""Chooses devices on one node for all of a pod's ResourceClaims, using a backtracking search.

The search finds the same devices in the same order as upstream's allocator, because users see the result in
their claims.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from typing import Final

from msgspec import Struct

from kube.api.helpers.device_claims import rule_selects_device, tolerates
from kube.api.types.core_v1 import Node
from kube.api.types.resource_v1 import DeviceTaintRule, ResourceClaim
from kube.scheduler.devices.allocated import AllocatedDevices
from kube.scheduler.devices.choice import ChosenDevice, PartialAllocation, has_enough_capacity
from kube.scheduler.devices.constraints import DeviceClaimConstraint
from kube.scheduler.devices.inventory import CandidateDevices, DeviceId, PooledDevice
from kube.scheduler.devices.pools import DevicePools
from kube.scheduler.devices.requests import (
    MAX_DEVICES_PER_CLAIM,
    DeviceAllocationError,
    ResolvedRequest,
    describe_request,
    namespaced_name,
)
from kube.scheduler.devices.selectors import SelectorEvaluator

MAX_SEARCH_STEPS: Final = 20_000
"""The maximum number of devices tried for a pod on one node. Upstream instead times out after 10 s."""


class _TooManyDevicesError(Exception):
    """Raised when a claim would get more than MAX_DEVICES_PER_CLAIM devices."""


class DeviceAllocator(Struct, frozen=True, eq=False):
    """Allocates devices, given all device pools and the existing allocations."""

    pools: DevicePools
    allocated: AllocatedDevices
    selectors: SelectorEvaluator
    taint_rules: Iterable[DeviceTaintRule] = ()

    def allocate(
        self,
        node: Node,
        claims: Sequence[ResourceClaim],
        requests: Sequence[Sequence[Sequence[ResolvedRequest]]],
        candidates: dict[int, CandidateDevices] | None = None,
    ) -> list[list[ChosenDevice]] | None:
        """Returns the devices for each claim, or None if the node can't satisfy the claims. Raises
        AllocationError or SelectorError.

        ``candidates`` is a cache, keyed by ``id(request)``, that the search reads and updates.
        """
        search = _AllocationSearch(self, node, claims, requests, {} if candidates is None else candidates)
        try:
            return search.run()
        except _TooManyDevicesError:
            raise DeviceAllocationError("allocation max size exceeded") from None


class _AllocationSearch:
    def __init__(
        self,
        allocator: DeviceAllocator,
        node: Node,
        claims: Sequence[ResourceClaim],
        requests: Sequence[Sequence[Sequence[ResolvedRequest]]],
        candidates: dict[int, CandidateDevices],
    ) -> None:
        self._node = node
        self._claims = claims
        self._requests = requests
        self._allocated = allocator.allocated
        self._selectors = allocator.selectors
        self._taint_rules = tuple(allocator.taint_rules)
        self._inventory = allocator.pools.get_inventory(node)
        self._candidates = candidates
        self._choice = PartialAllocation(claims, allocator.allocated)
        self._steps = 0

    def run(self) -> list[list[ChosenDevice]] | None:
        """Runs the search. Raises AllocationError, SelectorError or _TooManyDevicesError."""
        for claim in range(len(self._claims)):
            self._check_device_limit(claim)
        return self._choice.chosen if self._allocate_claim(0) else None

    def _check_device_limit(self, claim: int) -> None:
        """Raises AllocationError if the claim would exceed MAX_DEVICES_PER_CLAIM even with the smallest
        alternative of each request.
        """
        total = 0
        for alternatives in self._requests[claim]:
            least = min(each.count or len(self._all_matching_devices(claim, each)) for each in alternatives)
            if total + least > MAX_DEVICES_PER_CLAIM:
                request = describe_request(
                    self._claims[claim], alternatives[0].parent or alternatives[0].name
                )
                raise DeviceAllocationError(
                    f"{request}: adding {least} devices exceeds the claim limit of {MAX_DEVICES_PER_CLAIM},"
                    f" with {total} already accounted for"
                )
            total += least

    # Recursive search over claims, requests and devices

    def _allocate_claim(self, claim: int) -> bool:
        return claim == len(self._claims) or self._allocate_device_request(claim, 0)

    def _allocate_device_request(self, claim: int, number: int) -> bool:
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

    def _allocate_devices(self, claim: int, number: int, request: ResolvedRequest) -> bool:
        if request.count:
            return self._allocate_exact_count(claim, number, request, request.count, 0)
        found = self._all_matching_devices(claim, request)
        if len(self._choice.chosen[claim]) + len(found) > MAX_DEVICES_PER_CLAIM:
            raise _TooManyDevicesError
        return bool(found) and self._allocate_all_matching(claim, number, request, found)

    def _allocate_exact_count(
        self, claim: int, number: int, request: ResolvedRequest, missing: int, start: int
    ) -> bool:
        """Chooses ``missing`` more devices for the request, one per recursive call. Devices before the
        inventory index ``start`` are skipped.
        """
        if not missing:
            return self._allocate_device_request(claim, number + 1)
        if len(self._choice.chosen[claim]) + missing > MAX_DEVICES_PER_CLAIM:
            raise _TooManyDevicesError
        known = self._candidates.get(id(request))
        if known is None:
            known = self._candidates[id(request)] = CandidateDevices(len(self._inventory.devices))
            if not request.has_admin_access:
                known.open = self._allocated.flag_unallocated_devices(self._inventory)
        constraints = self._choice.constraints_for_request(claim, request)
        for position in self._iter_candidate_device_indexes(known, constraints, start):
            device = self._inventory.devices[position]
            if constraints and not all(each.allows(device) for each in constraints):
                continue
            if not known.certain[position]:
                known.certain[position] = known.open[position] = self._can_device_satisfy_request(
                    claim, request, device
                )
                if not known.open[position]:
                    continue
            self._enforce_search_step_limit()
            rest = partial(self._allocate_exact_count, claim, number, request, missing - 1, position + 1)
            if not self._choice.is_already_chosen(
                claim, request, device.id
            ) and self._reserve_device_and_continue_search(claim, request, device, rest):
                return True
            # Without this, a node that is one device short would be tried with every subset of its devices.
            later = self._iter_candidate_device_indexes(known, constraints, position + 1)
            if missing > 1 and len(tuple(islice(later, missing))) < missing:
                break
        return False

    def _iter_candidate_device_indexes(
        self, known: CandidateDevices, constraints: Sequence[DeviceClaimConstraint], start: int
    ) -> Iterator[int]:
        """Yields the indexes of the devices that may still satisfy the request, beginning at index ``start``."""
        for constraint in constraints:
            same = constraint.find_matching_device_indexes(self._inventory)
            if same is not None:
                later = range(bisect_left(same, start), len(same))
                yield from (same[i] for i in later if known.open[same[i]])
                return
        position = known.open.find(1, start)
        while position >= 0:
            yield position
            position = known.open.find(1, position + 1)

    def _allocate_all_matching(
        self, claim: int, number: int, request: ResolvedRequest, devices: Sequence[PooledDevice]
    ) -> bool:
        if not devices:
            return self._allocate_device_request(claim, number + 1)
        rest = partial(self._allocate_all_matching, claim, number, request, devices[1:])
        first = devices[0]
        is_in_use = self._is_owned_by_other_claim(request, first.id) or self._choice.is_already_chosen(
            claim, request, first.id
        )
        return not (
            is_in_use or self._is_tainted(first, request)
        ) and self._reserve_device_and_continue_search(claim, request, first, rest)

    def _all_matching_devices(self, claim: int, request: ResolvedRequest) -> list[PooledDevice]:
        for pool in self._inventory.pools:
            if pool.fault:
                which = describe_request(self._claims[claim], request.name)
                raise DeviceAllocationError(
                    f"{which}: asks for all devices, but resource pool {'/'.join(pool.id)} {pool.fault}"
                )
        return [
            device
            for device in self._inventory.devices
            if self._matches_selectors(claim, request, device) and has_enough_capacity(request, device)
        ]

    # Checks on a single device

    def _enforce_search_step_limit(self) -> None:
        self._steps += 1
        if self._steps > MAX_SEARCH_STEPS:
            raise DeviceAllocationError(
                f"node {self._node.metadata.name}: timed out trying to allocate devices"
            )

    def _can_device_satisfy_request(self, claim: int, request: ResolvedRequest, pooled: PooledDevice) -> bool:
        """Returns whether the device can satisfy the request, ignoring the devices that this search has
        already chosen.
        """
        return (
            not self._is_owned_by_other_claim(request, pooled.id)
            and self._matches_selectors(claim, request, pooled)
            and not self._is_tainted(pooled, request)
            and self._choice.compute_device_capacity_to_consume(request, pooled, alone=True) is not None
            and self._choice.has_free_counters(pooled)
        )

    def _is_owned_by_other_claim(self, request: ResolvedRequest, key: DeviceId) -> bool:
        """Returns whether another claim owns the device exclusively. Requests with admin access ignore ownership."""
        return not request.has_admin_access and self._allocated.is_device_allocated(key)

    def _matches_selectors(self, claim: int, request: ResolvedRequest, device: PooledDevice) -> bool:
        """Returns whether the device matches the selectors of the class and the request, even if it is in use."""
        found = request.device_class
        match = self._selectors.matches_all_selectors
        return match(found.spec.selectors, device, f"class {found.metadata.name}") and match(
            request.wanted.selectors, device, f"claim {namespaced_name(self._claims[claim])}"
        )

    def _is_tainted(self, pooled: PooledDevice, request: ResolvedRequest) -> bool:
        of_rules = (rule.spec.taint for rule in self._taint_rules if rule_selects_device(rule, *pooled.id))
        return any(
            taint.effect in ("NoSchedule", "NoExecute")
            and not any(tolerates(toleration, taint) for toleration in request.wanted.tolerations)
            for taint in (*pooled.device.taints, *of_rules)
        )

    # Backtracking

    def _reserve_device_and_continue_search(
        self, claim: int, request: ResolvedRequest, device: PooledDevice, go_on: Callable[[], bool]
    ) -> bool:
        """Reserves the device and continues the search with ``go_on``. Releases the device if the rest of the
        search fails.
        """
        if not self._choice.reserve_device(claim, request, device):
            return False
        is_done = False
        try:
            is_done = go_on()
        finally:
            if not is_done:
                self._choice.unreserve_last_device(claim)
        return is_done
