"""Writes the scheduler's allocation decisions to ResourceClaims."""

from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from kube.api.helpers.device_claims import FINALIZER
from kube.api.types.core_v1 import ContainerExtendedResourceRequest, Pod, PodExtendedResourceClaimStatus
from kube.api.types.resource_v1 import (
    AllocationResult,
    ResourceClaim,
    ResourceClaimConsumerReference,
    ResourceClaimStatus,
)
from kube.apimachinery.errors import ApiError, is_conflict
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.typed import TypedClient
from kube.scheduler.devices.requests import DeviceAllocationError
from kube.scheduler.framework.handle import FrameworkHandle

MAX_WRITE_ATTEMPTS: Final = 5
"""The maximum number of attempts to write a ResourceClaim when there are conflicts."""


class ResourceClaimBinder:
    def __init__(self, handle: FrameworkHandle) -> None:
        self._handle = handle
        self._creates_counter = handle.metrics.counter(
            "scheduler_resourceclaim_creates_total",
            "Requests of the scheduler to create ResourceClaims.",
            ("status",),
        )

    @property
    def _client(self) -> TypedClient:
        assert self._handle.client is not None, "a scheduler without a client cannot write claims"
        return self._handle.client

    async def bind(
        self,
        claim: ResourceClaim,
        decided: AllocationResult | None,
        consumer: ResourceClaimConsumerReference,
    ) -> ResourceClaim:
        """Writes the allocation to the claim, unless it is already allocated, and reserves the claim for a
        pod or its PodGroup.

        Raises ApiError, AllocationError.
        """
        client, metadata = self._client, claim.metadata
        name = f"{metadata.namespace}/{metadata.name}"
        for left in reversed(range(MAX_WRITE_ATTEMPTS)):
            try:
                if decided is not None and FINALIZER not in claim.metadata.finalizers:
                    finalizers = (*claim.metadata.finalizers, FINALIZER)
                    claim = await client.update(
                        replace(claim, metadata=replace(claim.metadata, finalizers=finalizers))
                    )
                return await client.update_status(
                    _reserve_claim_for_consumer(claim, decided, consumer, self._handle.now())
                )
            except ApiError as error:
                if not left or not is_conflict(error):
                    raise
            claim = await client.get(ResourceClaim, metadata.name, namespace=metadata.namespace)
            if claim.metadata.uid != metadata.uid or claim.metadata.deletion_timestamp is not None:
                raise DeviceAllocationError(f"claim {name} got deleted in the meantime")
            held = claim.status.allocation
            if decided is not None and held is not None and held.devices == decided.devices:
                decided = None  # another pod of the group already wrote the allocation
            elif (decided is None) == (held is None):
                how = "deallocated" if decided is None else "allocated"
                raise DeviceAllocationError(f"claim {name} got {how} elsewhere in the meantime")
        raise AssertionError("the last try returns or raises")

    async def create_extended_resource_claim(
        self, claim: ResourceClaim, pod: Pod, mappings: Sequence[ContainerExtendedResourceRequest]
    ) -> ResourceClaim:
        """Creates the ResourceClaim for a pod's extended resources, and records it in the pod's status for
        the kubelet. Raises ApiError.
        """
        client, metadata = self._client, replace(claim.metadata, name="", uid="")
        try:
            made = await client.create(replace(claim, metadata=metadata))
        except ApiError:
            self._creates_counter.get_or_create_series("failure").inc()
            raise
        self._creates_counter.get_or_create_series("success").inc()
        status = PodExtendedResourceClaimStatus(
            request_mappings=tuple(mappings), resource_claim_name=made.metadata.name
        )
        await client.patch(
            Pod,
            pod.metadata.name,
            {
                "metadata": {"uid": pod.metadata.uid},
                "status": {"extendedResourceClaimStatus": msgspec.to_builtins(status)},
            },
            type="strategic",
            namespace=pod.metadata.namespace,
            subresource="status",
        )
        return made

    async def unreserve(self, pod: Pod, claim: ResourceClaim) -> None:
        """Removes the pod's reservation from the claim, because the pod was not bound. Raises ApiError."""
        client, metadata = self._client, claim.metadata
        patch = {
            "metadata": {"uid": metadata.uid},
            "status": {"reservedFor": [{"$patch": "delete", "uid": pod.metadata.uid}]},
        }
        await client.patch(
            ResourceClaim,
            metadata.name,
            patch,
            type="strategic",
            namespace=metadata.namespace,
            subresource="status",
        )

    async def deallocate(self, claim: ResourceClaim) -> None:
        """Free the devices of a claim that no pod uses. Raises ApiError."""
        await self._client.update_status(replace(claim, status=ResourceClaimStatus()))

    async def deallocate_and_delete(self, claim: ResourceClaim) -> None:
        """Deallocates and deletes the claim. The controller then removes its finalizer. Raises ApiError."""
        client, metadata = self._client, claim.metadata
        await self.deallocate(await client.get(ResourceClaim, metadata.name, namespace=metadata.namespace))
        await client.delete(ResourceClaim, metadata.name, namespace=metadata.namespace)


def _reserve_claim_for_consumer(
    claim: ResourceClaim,
    decided: AllocationResult | None,
    consumer: ResourceClaimConsumerReference,
    now: float,
) -> ResourceClaim:
    status = claim.status
    if all(user.uid != consumer.uid for user in status.reserved_for):
        status = replace(status, reserved_for=(*status.reserved_for, consumer))
    if decided is not None:
        status = replace(
            status, allocation=replace(decided, allocation_timestamp=time_from_unix_seconds(now))
        )
    return replace(claim, status=status)
