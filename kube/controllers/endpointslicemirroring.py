"""Mirrors the user-managed Endpoints of Services without a selector into EndpointSlices. Modelled on
pkg/controller/endpointslicemirroring and KEP-1713.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from kube.api.types.core_v1 import EndpointAddress, Endpoints, EndpointSubset, Service
from kube.api.types.discovery_v1 import Endpoint, EndpointConditions, EndpointPort, EndpointSlice
from kube.api.validation.checks import parse_ip
from kube.apimachinery.errors import ignoring_errors
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.events import WARNING
from kube.controllers.endpoints import repack_subsets
from kube.controllers.endpointslice.reconciler import (
    MANAGED_BY,
    SERVICE_NAME,
    TRIGGER_TIME,
    service_keys_of_managed_slices,
)
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.framework.pod_control import is_namespace_terminating, pod_name_prefix

CONTROLLER: Final = "endpointslicemirroring-controller.k8s.io"
SKIP_MIRROR: Final = "endpointslice.kubernetes.io/skip-mirror"
LEADER_ELECTION_ANNOTATION: Final = "control-plane.alpha.kubernetes.io/leader"
"""The annotation that marks an Endpoints object as a leader election lock."""
LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
MAX_ADDRESSES: Final = 1000
"""The maximum number of addresses that are mirrored per subset, and per slice."""
BY_MIRRORED_ENDPOINTS: Final = "mirrored"
"""An index of EndpointSlices by the key of the Endpoints that they mirror."""
_endpoints_keys: Final = partial(service_keys_of_managed_slices, CONTROLLER)

Key = tuple[str, tuple[EndpointPort, ...]]
"""The address type and ports, which all endpoints in a slice share."""


class MirroredEndpoints(Struct):
    """The endpoints that the slices should contain, and counts of the addresses that were left out."""

    endpoints: dict[Key, dict[Any, Endpoint]] = field(default_factory=dict)
    invalid: int = 0
    skipped: int = 0


def mirror_subsets(subsets: Iterable[EndpointSubset]) -> MirroredEndpoints:
    found = MirroredEndpoints()
    for subset in repack_subsets(subsets):
        ports = tuple(
            EndpointPort(
                name=each.name, port=each.port, protocol=each.protocol, app_protocol=each.app_protocol
            )
            for each in subset.ports
        )
        ready = [(address, True) for address in subset.addresses]
        addresses = [*ready, *((address, False) for address in subset.not_ready_addresses)]
        found.skipped += max(0, len(addresses) - MAX_ADDRESSES)
        for address, is_ready in addresses[:MAX_ADDRESSES]:
            ip = parse_ip(address.ip)
            if ip is None:
                found.invalid += 1
                continue
            group = found.endpoints.setdefault((f"IPv{ip.version}", ports), {})
            group.setdefault(
                (str(ip), address.hostname, address.target_ref),
                _address_to_endpoint(address, str(ip), is_ready),
            )
    return found


def _address_to_endpoint(address: EndpointAddress, ip: str, ready: bool) -> Endpoint:
    return Endpoint(
        addresses=(ip,),
        conditions=EndpointConditions(ready=ready),
        target_ref=address.target_ref,
        node_name=address.node_name,
        hostname=address.hostname or None,
    )


def build_mirrored_slice(
    endpoints: Endpoints, key: Key, members: Iterable[Endpoint], name: str = ""
) -> EndpointSlice:
    """Builds an EndpointSlice that mirrors part of an Endpoints object. ``name`` is the existing slice to
    replace, or empty for a new slice with a generated name.
    """
    metadata = endpoints.metadata
    annotations = {
        name: text for name, text in metadata.annotations.items() if name not in (TRIGGER_TIME, LAST_APPLIED)
    }
    return EndpointSlice(
        metadata=ObjectMeta(
            name=name,
            generate_name="" if name else pod_name_prefix(metadata.name),
            namespace=metadata.namespace,
            labels={**metadata.labels, SERVICE_NAME: metadata.name, MANAGED_BY: CONTROLLER},
            annotations=annotations,
            owner_references=(owner_reference(endpoints),),
        ),
        address_type=key[0],
        ports=key[1],
        endpoints=tuple(members)[:MAX_ADDRESSES],
    )


def _has_same_content(held: EndpointSlice, wanted: EndpointSlice) -> bool:
    def comparable_fields(
        each: EndpointSlice,
    ) -> tuple[Mapping[str, str], Mapping[str, str], Sequence[Endpoint]]:
        return each.metadata.labels, each.metadata.annotations, each.endpoints

    return comparable_fields(held) == comparable_fields(wanted)


class EndpointSliceMirroringController:
    """Mirrors Endpoints. Work queue keys are the ``namespace/name`` shared by a Service and its Endpoints."""

    name = "endpointslicemirroring"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._endpoints = environment.listers.lister(Endpoints)
        self._services = environment.listers.lister(Service)
        self._slices = environment.listers.lister(EndpointSlice)
        self._monotonic = environment.monotonic
        self._meter = ControllerMetrics(environment.metrics, "endpoint_slice_mirroring_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Endpoints, self._queue_keys_for_endpoints_change),
            Watch(Service, self._queue_keys_for_service_change),
            Watch(EndpointSlice, _endpoints_keys, {BY_MIRRORED_ENDPOINTS: _endpoints_keys}),
        )

    def _queue_keys_for_endpoints_change(self, old: Endpoints | None, new: Endpoints | None) -> Iterable[str]:
        """Enqueues changed Endpoints, unless their Service has a selector. The EndpointSlice controller
        handles such Services.
        """
        (key,) = own_key(old, new)
        service = self._services.get_by_key(key)
        return () if service is not None and service.spec.selector else (key,)

    def _queue_keys_for_service_change(self, old: Service | None, new: Service | None) -> Iterable[str]:
        return own_key(old, new) if any(each and not each.spec.selector for each in (old, new)) else ()

    async def reconcile(self, key: str) -> Result:
        since = self._monotonic()
        try:
            await self._sync(key)
        finally:
            self._meter.observe("endpoints_sync_duration", self._monotonic() - since)
        return Result()

    async def _sync(self, key: str) -> None:
        endpoints, service = self._endpoints.get_by_key(key), self._services.get_by_key(key)
        held = self._slices.by_index(BY_MIRRORED_ENDPOINTS, key)
        if endpoints is None or service is None or service.spec.selector or not _should_mirror(endpoints):
            for each in held:
                await self._delete_slice(each)
            return
        wanted = mirror_subsets(endpoints.subsets)
        if wanted.invalid:
            text = f"Skipped {wanted.invalid} invalid IP addresses when mirroring to EndpointSlices"
            self._recorder.event(endpoints, WARNING, "InvalidIPAddress", text)
        if wanted.skipped:
            text = (
                f"A max of {MAX_ADDRESSES} addresses can be mirrored to EndpointSlices per Endpoints subset. "
                f"{wanted.skipped} addresses were skipped"
            )
            self._recorder.event(endpoints, WARNING, "TooManyAddressesToMirror", text)
        self._meter.observe("addresses_skipped_per_sync", wanted.invalid + wanted.skipped)
        for name, count in _count_endpoint_changes(wanted, held).items():
            self._meter.observe(f"endpoints_{name}_per_sync", count)
        await self._write_slices(endpoints, wanted, held)

    async def _update_slice(self, slice_: EndpointSlice) -> None:
        await self._client.update(slice_)
        self._meter.inc("changes", "update")

    async def _delete_slice(self, slice_: EndpointSlice) -> None:
        await delete(self._client, slice_)
        self._meter.inc("changes", "delete")

    async def _write_slices(
        self, endpoints: Endpoints, wanted: MirroredEndpoints, held: Sequence[EndpointSlice]
    ) -> None:
        """Writes the wanted EndpointSlices. Reuses existing slices of the same address type (an immutable
        field), preferring slices with the same ports.
        """
        surplus = list(held)
        missing: list[tuple[Key, EndpointSlice]] = []
        for key, members in wanted.endpoints.items():
            found = next((each for each in surplus if (each.address_type, each.ports) == key), None)
            if found is None:
                missing.append((key, build_mirrored_slice(endpoints, key, members.values())))
                continue
            surplus.remove(found)
            new = build_mirrored_slice(endpoints, key, members.values(), found.metadata.name)
            if not _has_same_content(found, new):
                await self._update_slice(new)
        for key, new in missing:
            old = next((each for each in surplus if each.address_type == key[0]), None)
            if old is not None:
                surplus.remove(old)
                metadata = replace(new.metadata, name=old.metadata.name, generate_name="")
                await self._update_slice(replace(new, metadata=metadata))
            elif endpoints.metadata.deletion_timestamp is None:
                with ignoring_errors(is_namespace_terminating):
                    await self._client.create(new)
                    self._meter.inc("changes", "create")
        for each in surplus:
            await self._delete_slice(each)


def _count_endpoint_changes(wanted: MirroredEndpoints, held: Iterable[EndpointSlice]) -> dict[str, int]:
    """Counts the added, updated and removed endpoints. Slices whose ports are no longer needed are
    ignored.
    """
    before = {
        (slice_.address_type, slice_.ports, each.addresses): each
        for slice_ in held
        if (slice_.address_type, slice_.ports) in wanted.endpoints
        for each in slice_.endpoints
    }
    after = {
        (*key, each.addresses): each for key, members in wanted.endpoints.items() for each in members.values()
    }
    return {
        "added": len(after.keys() - before.keys()),
        "updated": sum(name in before and before[name] != each for name, each in after.items()),
        "removed": len(before.keys() - after.keys()),
    }


def _should_mirror(endpoints: Endpoints) -> bool:
    metadata = endpoints.metadata
    return (
        metadata.labels.get(SKIP_MIRROR) != "true" and LEADER_ELECTION_ANNOTATION not in metadata.annotations
    )
