"""Maintains the Endpoints (the predecessor of EndpointSlices, limited to 1,000 addresses) of Services with a
selector. Modelled on pkg/controller/endpoint, pkg/api/v1/endpoints (subsets) and KEP-4974.
"""

from collections.abc import Iterable, Mapping, Sequence
from math import ceil
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_ready
from kube.api.helpers.services import is_headless
from kube.api.types.core_v1 import (
    EndpointAddress,
    EndpointPort,
    Endpoints,
    EndpointSubset,
    ObjectReference,
    Pod,
    Service,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.events import WARNING
from kube.controllers.endpointslice.endpoint import (
    build_endpoint_ports,
    get_pod_addresses,
    get_service_ip_families,
)
from kube.controllers.endpointslice.membership import (
    TriggerTimeTracker,
    build_pod_watch,
    build_service_watch,
    compute_sync_delay,
    endpoint_hostname,
    find_pods_for_service,
    has_managed_endpoints,
    should_pod_be_in_endpoints,
)
from kube.controllers.endpointslice.reconciler import HEADLESS, TRIGGER_TIME
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    describe_keys_missing_from_cache,
    own_key,
)
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.pod_control import is_namespace_terminating

MAX_CAPACITY: Final = 1000
OVER_CAPACITY: Final = "endpoints.kubernetes.io/over-capacity"
TRUNCATED: Final = "truncated"
MANAGED_BY: Final = "endpoints.kubernetes.io/managed-by"
CONTROLLER: Final = "endpoint-controller"

Address = tuple[str, str]
"""A pod's IP and UID. The UID is needed because host-network pods share an IP."""


def build_endpoint_address(pod: Pod, service: Service) -> EndpointAddress | None:
    addresses = get_pod_addresses(pod, get_service_ip_families(service)[0])
    if not addresses:
        return None
    metadata = pod.metadata
    return EndpointAddress(
        ip=addresses[0],
        hostname=endpoint_hostname(pod, service),
        node_name=pod.spec.node_name or None,
        target_ref=ObjectReference(
            kind="Pod", namespace=metadata.namespace, name=metadata.name, uid=metadata.uid
        ),
    )


def build_subsets(service: Service, pods: Iterable[Pod]) -> tuple[EndpointSubset, ...]:
    """Builds one subset for each group of ports with the same addresses. Everything is sorted, so that
    results can be compared.
    """
    publish = service.spec.publish_not_ready_addresses
    addresses: dict[Address, EndpointAddress] = {}
    by_port: dict[EndpointPort | None, dict[Address, bool]] = {}
    for pod in pods:
        if not should_pod_be_in_endpoints(pod, include_terminating=publish):
            continue
        address = build_endpoint_address(pod, service)
        if address is None:
            continue
        ready = publish or is_pod_ready(pod)
        key = (address.ip, pod.metadata.uid)
        addresses[key] = address
        for port in _build_endpoint_ports(service, pod):
            by_port.setdefault(port, {})[key] = ready
    return _pack_subsets(addresses, by_port)


def repack_subsets(subsets: Iterable[EndpointSubset]) -> tuple[EndpointSubset, ...]:
    """Returns the subsets in the form of ``build_subsets``. An address that is listed as both ready and not
    ready for a port is not ready.
    """
    addresses: dict[Address, EndpointAddress] = {}
    by_port: dict[EndpointPort | None, dict[Address, bool]] = {}
    for subset in subsets:
        for ready, listed in ((True, subset.addresses), (False, subset.not_ready_addresses)):
            for address in listed:
                key = (address.ip, address.target_ref.uid if address.target_ref else "")
                addresses.setdefault(key, address)
                for port in subset.ports or (None,):
                    known = by_port.setdefault(port, {})
                    known[key] = ready and known.get(key, True)
    return _pack_subsets(addresses, by_port)


def _pack_subsets(
    addresses: Mapping[Address, EndpointAddress],
    by_port: Mapping[EndpointPort | None, Mapping[Address, bool]],
) -> tuple[EndpointSubset, ...]:
    return tuple(
        _build_subset(addresses, ready, ports) for ready, ports in _group_ports_by_addresses(by_port)
    )


def _build_endpoint_ports(service: Service, pod: Pod) -> Iterable[EndpointPort | None]:
    """Returns the pod's endpoint ports. For a headless Service without ports, the only entry is None."""
    if not service.spec.ports:
        return (None,) if is_headless(service) else ()
    return [
        EndpointPort(
            name=port.name or "",
            port=port.port or 0,
            protocol=port.protocol or "",
            app_protocol=port.app_protocol,
        )
        for port in build_endpoint_ports(service, pod)
    ]


def _port_sort_key(port: EndpointPort) -> tuple[str, int, str]:
    return (port.name, port.port, port.protocol)


def _group_ports_by_addresses(
    by_port: Mapping[EndpointPort | None, Mapping[Address, bool]],
) -> list[tuple[Mapping[Address, bool], tuple[EndpointPort, ...]]]:
    """Groups the ports that have the same addresses and readiness. Returns (readiness by address, ports) pairs."""
    groups: dict[frozenset[tuple[Address, bool]], tuple[Mapping[Address, bool], list[EndpointPort]]] = {}
    for port, ready in by_port.items():
        group = groups.setdefault(frozenset(ready.items()), (ready, []))
        if port is not None:
            group[1].append(port)
    found = [(ready, tuple(sorted(ports, key=_port_sort_key))) for ready, ports in groups.values()]
    return sorted(found, key=lambda group: ([_port_sort_key(port) for port in group[1]], min(group[0])))


def _build_subset(
    addresses: Mapping[Address, EndpointAddress],
    ready: Mapping[Address, bool],
    ports: tuple[EndpointPort, ...],
) -> EndpointSubset:
    order = sorted(ready)
    return EndpointSubset(
        addresses=tuple(addresses[key] for key in order if ready[key]),
        not_ready_addresses=tuple(addresses[key] for key in order if not ready[key]),
        ports=ports,
    )


def truncate_subsets(
    subsets: tuple[EndpointSubset, ...], most: int = MAX_CAPACITY
) -> tuple[tuple[EndpointSubset, ...], bool]:
    """Truncates the subsets to ``most`` addresses, preferring ready ones. Also returns whether any were dropped."""
    ready = sum(len(subset.addresses) for subset in subsets)
    not_ready = sum(len(subset.not_ready_addresses) for subset in subsets)
    if ready + not_ready <= most:
        return subsets, False
    if ready > most:
        shares = _divide_proportionally([len(subset.addresses) for subset in subsets], most)
        return tuple(
            replace(subset, addresses=subset.addresses[:share], not_ready_addresses=())
            for subset, share in zip(subsets, shares, strict=True)
        ), True
    shares = _divide_proportionally([len(subset.not_ready_addresses) for subset in subsets], most - ready)
    return tuple(
        replace(subset, not_ready_addresses=subset.not_ready_addresses[:share])
        for subset, share in zip(subsets, shares, strict=True)
    ), True


def _divide_proportionally(sizes: Sequence[int], most: int) -> list[int]:
    """Splits ``most`` in proportion to ``sizes``, rounding up: 10 over [20, 20, 20] gives [4, 4, 2]."""
    left, total = most, sum(sizes)
    shares = []
    for size in sizes:
        share = min(ceil(size / total * most), left, size)
        shares.append(share)
        left -= share
    return shares


def build_endpoints_labels(service: Service) -> dict[str, str]:
    labels = {**service.metadata.labels, MANAGED_BY: CONTROLLER}
    labels.pop(HEADLESS, None)
    if is_headless(service) or not service.spec.cluster_ip:
        labels[HEADLESS] = ""
    return labels


def build_desired_endpoints(
    service: Service, pods: Iterable[Pod], held: Endpoints | None, trigger_time: str
) -> Endpoints | None:
    """Returns the Endpoints to write, or None if the existing Endpoints ``held`` are up to date."""
    subsets, over = truncate_subsets(build_subsets(service, pods))
    labels = build_endpoints_labels(service)
    if held is None:
        metadata = ObjectMeta(name=service.metadata.name, namespace=service.metadata.namespace)
        held = Endpoints(metadata=metadata)
    elif (
        held.subsets == subsets
        and held.metadata.labels == labels
        and (held.metadata.annotations.get(OVER_CAPACITY) == TRUNCATED) == over
    ):
        return None
    ours = {TRIGGER_TIME: trigger_time, OVER_CAPACITY: TRUNCATED if over else ""}
    annotations = {key: value for key, value in held.metadata.annotations.items() if key not in ours}
    annotations.update((key, value) for key, value in ours.items() if value)
    metadata = replace(held.metadata, labels=labels, annotations=annotations)
    return replace(held, metadata=metadata, subsets=subsets)


class EndpointController:
    """Reconciles Endpoints. Work queue keys are the Service's ``namespace/name``."""

    name = "endpoint"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._services = environment.listers.lister(Service)
        self._pods = environment.listers.lister(Pod)
        self._endpoints = environment.listers.lister(Endpoints)
        self._trigger_times = TriggerTimeTracker()
        self._pacing = ReconcileThrottle(environment.monotonic)
        self._written: dict[str, str] = {}
        """The resource versions of this controller's writes that have not reached the cache yet."""

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            build_service_watch(own_key),
            self._pacing.throttle_watch(build_pod_watch(self._services), self._environment.enqueue_after),
            Watch(Endpoints, self._queue_keys_for_endpoints_change),
        )

    def _queue_keys_for_endpoints_change(self, old: Endpoints | None, new: Endpoints | None) -> Iterable[str]:
        """Enqueues managed Endpoints that another writer has changed. At startup, all managed Endpoints are
        enqueued, to clean up after deleted Services.
        """
        (key,) = own_key(old, new)
        if new is None:
            self._written.pop(key, None)
            return (key,) if self._services.get_by_key(key) is not None else ()
        if self._written.get(key) == new.metadata.resource_version:
            del self._written[key]
            return ()
        return (key,) if new.metadata.labels.get(MANAGED_BY) == CONTROLLER else ()

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache(self._pacing, self._services)

    async def reconcile(self, key: str) -> Result:
        service = self._services.get_by_key(key)
        if service is None:
            self._trigger_times.forget(key)
            self._pacing.forget(key)
            if (left := self._endpoints.get_by_key(key)) is not None:
                await delete(self._client, left)
            return Result()
        if not has_managed_endpoints(service):
            return Result()
        version = service.metadata.resource_version
        if (early := self._pacing.defer_if_throttled(key, version)) is not None:
            return early
        pods = find_pods_for_service(self._pods, service)
        trigger_time = self._trigger_times.compute_trigger_time(key, service, pods)
        self._pacing.set_reconcile_delay(key, version, compute_sync_delay(len(pods)))
        held = self._endpoints.get_by_key(key)
        wanted = build_desired_endpoints(service, pods, held, trigger_time)
        if wanted is not None and not (held is None and service.metadata.deletion_timestamp is not None):
            await self._write_endpoints(key, held, wanted)
        self._trigger_times.mark_trigger_time_written(key)
        return Result()

    async def _write_endpoints(self, key: str, held: Endpoints | None, wanted: Endpoints) -> None:
        try:
            write = self._client.create if held is None else self._client.update
            version = (await write(wanted)).metadata.resource_version
            if not self._endpoints.reached(version):
                self._written[key] = version
        except ApiError as error:
            self._pacing.forget(key)
            if is_namespace_terminating(error):
                return
            what = "create endpoint for service" if held is None else "update endpoint"
            reason = "FailedToCreateEndpoint" if held is None else "FailedToUpdateEndpoint"
            self._environment.recorder.event(wanted, WARNING, reason, f"Failed to {what} {key}: {error}")
            raise
