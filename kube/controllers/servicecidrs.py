"""Marks ServiceCIDRs as ready, and blocks the deletion of a ServiceCIDR while a Service's IP depends on it.

Modelled on pkg/controller/servicecidrs and KEP-1880.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.services import SERVICE_CIDR_FINALIZER
from kube.api.types.core_v1 import Service
from kube.api.types.networking_v1 import ServiceCIDR, ServiceCIDRStatus
from kube.api.validation.checks import parse_cidr, parse_ip
from kube.apimachinery.meta.accessor import set_condition, with_metadata
from kube.apimachinery.meta.v1 import Condition
from kube.apimachinery.time import elapsed_seconds, time_from_unix_seconds, to_seconds
from kube.controllers.framework.interface import Environment, Result, Watch, own_key

GRACE_SECONDS: Final = 10.0
"""The seconds that API servers need to stop allocating IPs from a deleted ServiceCIDR."""

_READY: Final = Condition(type="Ready", status="True", message="Kubernetes Service CIDR is ready")
_STILL_IN_USE_CONDITION: Final = Condition(
    type="Ready",
    status="False",
    reason="Terminating",
    message="There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR",
)


class ServiceCIDRController:
    """Reconciles ServiceCIDRs. Work queue keys are their names."""

    name = "service-cidr"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._ranges = environment.listers.lister(ServiceCIDR)
        self._services = environment.listers.lister(Service)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(ServiceCIDR, self._queue_keys_for_service_cidr_change),
            Watch(Service, self._queue_keys_for_service_change),
        )

    def _queue_keys_for_service_cidr_change(
        self, old: ServiceCIDR | None, new: ServiceCIDR | None
    ) -> Iterable[str]:
        """Enqueues the changed ServiceCIDR and all terminating ServiceCIDRs. A terminating one can be deleted
        once another covers its addresses.
        """
        return dict.fromkeys((*own_key(old, new), *self._terminating_cidr_names()))

    def _queue_keys_for_service_change(self, old: Service | None, new: Service | None) -> Iterable[str]:
        is_free = old is not None and (new is None or new.spec.cluster_ips != old.spec.cluster_ips)
        return self._terminating_cidr_names() if is_free else ()

    def _terminating_cidr_names(self) -> list[str]:
        return [each.metadata.name for each in self._ranges if each.metadata.deletion_timestamp is not None]

    async def reconcile(self, key: str) -> Result:
        found = self._ranges.get("", key)
        if found is None:
            return Result()
        deleted, finalizers = found.metadata.deletion_timestamp, found.metadata.finalizers
        if deleted is None:
            if SERVICE_CIDR_FINALIZER not in finalizers:
                found = await self._client.update(
                    with_metadata(found, "finalizers", (*finalizers, SERVICE_CIDR_FINALIZER))
                )
            await self._update_condition(found, _READY)
        elif is_cidr_in_use(found, self._ranges, self._services):
            await self._update_condition(found, _STILL_IN_USE_CONDITION)
        elif (left := GRACE_SECONDS - elapsed_seconds(to_seconds(deleted), self._now())) > 0:
            return Result(left)
        elif SERVICE_CIDR_FINALIZER in finalizers:
            others = tuple(each for each in finalizers if each != SERVICE_CIDR_FINALIZER)
            await self._client.update(with_metadata(found, "finalizers", others))
        return Result()

    async def _update_condition(self, found: ServiceCIDR, wanted: Condition) -> None:
        held = found.status.conditions
        conditions = set_condition(held, wanted, time_from_unix_seconds(self._now()))
        if conditions is not held:
            changed = replace(found, status=ServiceCIDRStatus(conditions=conditions))
            await self._client.update_status(changed, field_manager="service-cidr-controller")


def is_cidr_in_use(own: ServiceCIDR, ranges: Iterable[ServiceCIDR], services: Iterable[Service]) -> bool:
    """Returns whether a Service has an IP that is in ``own`` and in no other ServiceCIDR."""
    networks = [network for cidr in own.spec.cidrs if (network := parse_cidr(cidr))]
    others = [
        network
        for each in ranges
        if each.metadata.name != own.metadata.name
        for cidr in each.spec.cidrs
        if (network := parse_cidr(cidr))
    ]
    addresses = filter(None, (parse_ip(ip) for service in services for ip in service.spec.cluster_ips))
    return any(
        any(address in network for network in networks) and not any(address in other for other in others)
        for address in addresses
    )
