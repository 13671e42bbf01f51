"""Packs a Service's endpoints into slices with as few writes as possible. Slices that must be updated anyway
are filled first. Remaining endpoints go into one existing slice with enough room, or into new slices. Slices
are never rebalanced. Modelled on staging/src/k8s.io/endpointslice/reconciler.go and KEP-752.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.helpers.services import is_headless
from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.endpointslice.endpoint import Ports, unordered_ports_key

MAX_ENDPOINTS: Final = 100
SERVICE_NAME: Final = "kubernetes.io/service-name"
MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by"
CONTROLLER: Final = "endpointslice-controller.k8s.io"
HEADLESS: Final = "service.kubernetes.io/headless"
TRIGGER_TIME: Final = "endpoints.kubernetes.io/last-change-trigger-time"
_RESERVED_LABELS: Final = (SERVICE_NAME, MANAGED_BY, HEADLESS)


def service_keys_of_managed_slices(controller: str, *slices: EndpointSlice | None) -> tuple[str, ...]:
    """Returns the Service keys of the slices that ``controller`` manages."""
    found: dict[str, None] = {}
    for each in slices:
        if each is None:
            continue
        labels = each.metadata.labels
        if labels.get(SERVICE_NAME) and labels.get(MANAGED_BY) == controller:
            found[f"{each.metadata.namespace}/{labels[SERVICE_NAME]}"] = None
    return tuple(found)


class SlicePlan(Struct, frozen=True):
    """The EndpointSlices to create, update and delete for one address type. New slices have only a
    generateName. ``added`` and ``removed`` are numbers of endpoints.
    """

    create: tuple[EndpointSlice, ...] = ()
    update: tuple[EndpointSlice, ...] = ()
    delete: tuple[EndpointSlice, ...] = ()
    added: int = 0
    removed: int = 0

    def __bool__(self) -> bool:
        return bool(self.create or self.update or self.delete)


def _endpoint_key(endpoint: Endpoint) -> tuple[Any, ...]:
    """Returns a key that identifies an endpoint regardless of its conditions."""
    target = endpoint.target_ref
    named = (target.namespace, target.name) if target is not None else ()
    return (endpoint.addresses, endpoint.hostname, named)


def build_endpoint_slice_labels(service: Service) -> dict[str, str]:
    labels = {key: value for key, value in service.metadata.labels.items() if key not in _RESERVED_LABELS}
    if is_headless(service) or not service.spec.cluster_ip:
        labels[HEADLESS] = ""
    labels[SERVICE_NAME] = service.metadata.name
    labels[MANAGED_BY] = CONTROLLER
    return labels


def _is_owned_by(slice_: EndpointSlice, service: Service) -> bool:
    return any(
        owner.uid == service.metadata.uid and owner.kind == "Service" and owner.api_version == "v1"
        for owner in slice_.metadata.owner_references
    )


def new_slice(service: Service, address_type: str, ports: Ports) -> EndpointSlice:
    metadata = ObjectMeta(
        generate_name=f"{service.metadata.name}-",
        namespace=service.metadata.namespace,
        labels=build_endpoint_slice_labels(service),
        owner_references=(owner_reference(service),),
    )
    return EndpointSlice(metadata=metadata, address_type=address_type, ports=ports)


class _SlicePacker:
    """Distributes a Service's endpoints over EndpointSlices. One instance handles the slices that have the
    same ports.
    """

    def __init__(self, blank: EndpointSlice, held: Sequence[EndpointSlice], most: int) -> None:
        self._labels = blank.metadata.labels
        self._blank = blank
        self._existing_slices = held
        self._max_endpoints = most
        self.delete: list[EndpointSlice] = []
        self.added = self.removed = 0
        self._new: list[list[Endpoint]] = []
        self._changed: dict[str, tuple[EndpointSlice, list[Endpoint]]] = {}
        self._unchanged: dict[str, EndpointSlice] = {}

    def pack(self, desired: dict[tuple[Any, ...], Endpoint]) -> None:
        for slice_ in self._existing_slices:
            self._keep_desired_endpoints(slice_, desired)
        rest = list(desired.values())
        rest.reverse()
        self.added = len(rest)
        for _, endpoints in sorted(self._changed.values(), key=lambda item: -len(item[1])):
            self._fill_slice(endpoints, rest)
        while rest:
            endpoints = self._pick_slice_to_fill(len(rest))
            self._fill_slice(endpoints, rest)

    @property
    def slices_to_create(self) -> list[EndpointSlice]:
        return [replace(self._blank, endpoints=tuple(endpoints)) for endpoints in self._new]

    @property
    def slices_to_update(self) -> list[EndpointSlice]:
        return [
            replace(
                slice_,
                endpoints=tuple(endpoints),
                metadata=replace(slice_.metadata, labels=self._labels),
            )
            for slice_, endpoints in self._changed.values()
        ]

    def _keep_desired_endpoints(
        self, slice_: EndpointSlice, desired: dict[tuple[Any, ...], Endpoint]
    ) -> None:
        """Keeps the slice's endpoints that are still desired, and removes them from ``desired``."""
        name = slice_.metadata.name
        kept: list[Endpoint] = []
        changed = False
        for endpoint in slice_.endpoints:
            wanted = desired.pop(_endpoint_key(endpoint), None)
            if wanted is None:
                changed = True
                self.removed += 1
                continue
            kept.append(wanted)
            changed = changed or wanted != endpoint
        if changed and not kept:
            self.delete.append(slice_)
        elif changed or slice_.metadata.labels != self._labels:
            self._changed[name] = (slice_, kept)
        else:
            self._unchanged[name] = slice_

    def _fill_slice(self, endpoints: list[Endpoint], rest: list[Endpoint]) -> None:
        while rest and len(endpoints) < self._max_endpoints:
            endpoints.append(rest.pop())

    def _pick_slice_to_fill(self, count: int) -> list[Endpoint]:
        """Returns the endpoint list to add ``count`` endpoints to. Picks the fullest unchanged slice that has
        enough room, or else creates a new slice.
        """
        fitting = [s for s in self._unchanged.values() if len(s.endpoints) + count <= self._max_endpoints]
        if fitting:
            best = max(fitting, key=lambda each: len(each.endpoints))
            del self._unchanged[best.metadata.name]
            endpoints = list(best.endpoints)
            self._changed[best.metadata.name] = (best, endpoints)
            return endpoints
        self._new.append([])
        return self._new[-1]


def plan_slices(
    service: Service,
    address_type: str,
    desired: Mapping[Ports, Iterable[Endpoint]],
    existing: Sequence[EndpointSlice],
    *,
    most: int = MAX_ENDPOINTS,
) -> SlicePlan:
    """Plans the writes that make the ``existing`` slices of one address type hold the ``desired`` endpoints,
    which are grouped by their ports. A Service without endpoints keeps one empty placeholder slice.
    """
    create: list[EndpointSlice] = []
    update: list[EndpointSlice] = []
    delete = [each for each in existing if not _is_owned_by(each, service)]
    held: dict[Ports, list[EndpointSlice]] = {}
    added = removed = 0
    for each in existing:
        if _is_owned_by(each, service):
            held.setdefault(unordered_ports_key(each.ports), []).append(each)
    for ports, endpoints in desired.items():
        packing = _SlicePacker(
            new_slice(service, address_type, ports), held.pop(unordered_ports_key(ports), ()), most
        )
        packing.pack({_endpoint_key(endpoint): endpoint for endpoint in endpoints})
        create += packing.slices_to_create
        update += packing.slices_to_update
        delete += packing.delete
        added += packing.added
        removed += packing.removed
    for slices in held.values():
        delete += slices
    if len(existing) == len(delete) and not create:
        placeholder = new_slice(service, address_type, ())
        if len(delete) == 1 and _matches_placeholder_slice(delete[0], placeholder):
            delete = []
        else:
            create.append(placeholder)
    return replace(_reuse_deleted_slices(service, create, update, delete), added=added, removed=removed)


def _matches_placeholder_slice(slice_: EndpointSlice, placeholder: EndpointSlice) -> bool:
    return (
        slice_.metadata.labels == placeholder.metadata.labels
        and slice_.metadata.owner_references == placeholder.metadata.owner_references
        and not slice_.endpoints
        and not slice_.ports
    )


def _reuse_deleted_slices(
    service: Service, create: list[EndpointSlice], update: list[EndpointSlice], delete: list[EndpointSlice]
) -> SlicePlan:
    """Saves writes by updating an obsolete slice instead of deleting it and creating a new one. Creates no
    slices for a Service that is being deleted.
    """
    kept = []
    for slice_ in delete:
        if create and _is_owned_by(slice_, service):
            fresh = create.pop()
            metadata = replace(slice_.metadata, labels=fresh.metadata.labels)
            update.append(replace(slice_, metadata=metadata, endpoints=fresh.endpoints, ports=fresh.ports))
        else:
            kept.append(slice_)
    if service.metadata.deletion_timestamp is not None:
        create = []
    return SlicePlan(tuple(create), tuple(update), tuple(kept))


def with_trigger_time(slice_: EndpointSlice, time: str) -> EndpointSlice:
    metadata = slice_.metadata
    annotations = {key: value for key, value in metadata.annotations.items() if key != TRIGGER_TIME}
    if time:
        annotations[TRIGGER_TIME] = time
    return replace(slice_, metadata=replace(metadata, annotations=annotations))
