"""The Service strategy: allocates cluster IPs and node ports, keeps them across updates, and drops them when
the type changes.

Source of the semantics: pkg/registry/core/service (strategy.go,
storage/alloc.go, storage/storage.go); the page "Service"; KEP-563 (IP families).
"""

from contextlib import suppress
from typing import Any, Final, cast

from msgspec.structs import replace

from kube.api.helpers import services
from kube.api.resources import Resource
from kube.api.types.core_v1 import LoadBalancerStatus, Service, ServicePort, ServiceSpec
from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.errors import invalid as invalid_object
from kube.apimachinery.field import FieldError, Path, invalid
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apiserver.registry.context import RequestContext, Undo
from kube.apiserver.registry.services.allocation import AllocationTransaction, ServiceAllocator
from kube.apiserver.registry.services.families import default_ip_families
from kube.apiserver.registry.services.ip_addresses import cluster_ips
from kube.apiserver.registry.services.ip_allocator import InvalidAddressError
from kube.apiserver.registry.services.number_allocator import AllocationError
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.apiserver.storage.errors import StorageError
from kube.store.errors import StoreError

_PORTS: Final = Path("spec").child("ports")
_CLUSTER_IPS: Final = Path("spec").child("clusterIPs")


class ServiceStrategy(RegistryStrategy):
    def __init__(self, resource: Resource, allocator: ServiceAllocator, endpoints: RegistryStore) -> None:
        super().__init__(resource)
        self._allocator = allocator
        self._endpoints = endpoints
        self.ips = allocator.ips

    async def begin_create_or_update(
        self, ctx: RequestContext, new: Service, old: Service | None, undo: Undo
    ) -> Service:
        """Allocates cluster IPs and node ports. Raises ApiError 422 if a requested value is taken or out of range."""
        name = new.metadata.name
        if _has_node_ports(new.spec):
            await self._allocator.load_ports()
        operation = AllocationTransaction(self._allocator, ctx, new)
        undo.append(operation.rollback)
        if old is None:
            spec = default_ip_families(
                _normalize_cluster_ips(new.spec), None, name, self.ips.families, ctx.features
            )
            spec = await _allocate_cluster_ips(spec, operation, name)
            spec = _allocate_node_ports(spec, operation, name)
        else:
            spec = _normalize_updated_cluster_ips(_keep_allocated_values(new.spec, old.spec), old.spec)
            spec = default_ip_families(spec, old.spec, name, self.ips.families, ctx.features)
            if not _needs_cluster_ip(old.spec):
                spec = await _allocate_cluster_ips(spec, operation, name)
            elif len(spec.ip_families) > len(old.spec.ip_families) == 1:
                spec = await _allocate_cluster_ips(spec, operation, name, held=1)
            spec = _update_node_ports(spec, old.spec, operation, name)
        spec = _allocate_health_check_port(spec, None if old is None else old.spec, operation)
        if spec.type == services.EXTERNAL_NAME:  # upstream accepts the field, but never returns it
            spec = replace(spec, internal_traffic_policy=None)
        return replace(new, spec=spec)

    def prepare_for_update(self, ctx: RequestContext, new: Service, old: Service) -> Service:
        new = cast("Service", super().prepare_for_update(ctx, new, old))
        if new.spec.type != services.LOAD_BALANCER and new.status.load_balancer.ingress:
            new = replace(new, status=replace(new.status, load_balancer=LoadBalancerStatus()))
        spec = _without_type_dependent_fields(new.spec, old.spec)
        return new if spec is new.spec else replace(new, spec=spec)

    async def after_update(self, _: RequestContext, new: Service, old: Service) -> None:
        """Releases the cluster IPs that the Service no longer uses."""
        for ip in cluster_ips(old):
            if ip not in cluster_ips(new):
                await self.ips.release(ip)

    async def after_delete(self, ctx: RequestContext, obj: Service) -> None:
        """Releases the cluster IPs and deletes the Service's Endpoints, even if a user created them."""
        meta, endpoints = obj.metadata, self._endpoints
        request = RequestContext(
            ctx.user, endpoints.resource, ctx.now, ctx.chance, namespace=meta.namespace, name=meta.name
        )
        # Errors are ignored, because the endpoints controller also deletes the Endpoints of a deleted
        # Service.
        with suppress(StorageError, StoreError, ApiError):
            await endpoints.delete(request, DeleteOptions())
        for ip in cluster_ips(obj):
            await self.ips.release(ip)


def _invalid_service_error(name: str, error: FieldError) -> ApiError:
    return invalid_object("Service", name, [error])


def _needs_cluster_ip(spec: ServiceSpec) -> bool:
    return spec.type != services.EXTERNAL_NAME


def _needs_node_port(spec: ServiceSpec) -> bool:
    if spec.type == services.NODE_PORT:
        return True
    return spec.type == services.LOAD_BALANCER and spec.allocate_load_balancer_node_ports is not False


def _has_node_ports(spec: ServiceSpec) -> bool:
    return spec.type in (services.NODE_PORT, services.LOAD_BALANCER)


def _needs_health_port(spec: ServiceSpec) -> bool:
    return services.needs_health_check(Service(spec=spec))


# -- keeping clusterIP and clusterIPs in sync


def _normalize_cluster_ips(spec: ServiceSpec) -> ServiceSpec:
    if spec.cluster_ip and not spec.cluster_ips:
        return replace(spec, cluster_ips=(spec.cluster_ip,))
    return spec


def _normalize_updated_cluster_ips(new: ServiceSpec, old: ServiceSpec) -> ServiceSpec:
    """If the client changed clusterIP but not clusterIPs, updates clusterIPs to match. If it only omitted
    clusterIPs, they are kept.
    """
    if new.cluster_ip == old.cluster_ip:
        return new if new.cluster_ips else replace(new, cluster_ips=old.cluster_ips)
    if old.cluster_ip and not new.cluster_ip:
        return replace(new, cluster_ips=()) if new.cluster_ips == old.cluster_ips else new
    if new.cluster_ips == old.cluster_ips:
        return replace(new, cluster_ips=(new.cluster_ip,))
    return new


def _keep_allocated_values(new: ServiceSpec, old: ServiceSpec) -> ServiceSpec:
    """Returns the new spec with the previously allocated values that the client omitted."""
    changes: dict[str, Any] = {}
    if _needs_cluster_ip(old) and _needs_cluster_ip(new):
        changes["cluster_ip"] = new.cluster_ip or old.cluster_ip
    if _needs_node_port(old) and _needs_node_port(new):
        changes["ports"] = _keep_allocated_node_ports(new.ports, old.ports)
    if _needs_health_port(old) and _needs_health_port(new) and not new.health_check_node_port:
        changes["health_check_node_port"] = old.health_check_node_port
    return replace(new, **changes)


def _keep_allocated_node_ports(
    new: tuple[ServicePort, ...], old: tuple[ServicePort, ...]
) -> tuple[ServicePort, ...]:
    asked = {port.node_port for port in new}
    used = {port.node_port for port in old if port.node_port in asked}
    known = {port.name: port.node_port for port in old}
    ports = []
    for port in new:
        held = known.get(port.name, 0)
        if not port.node_port and held and held not in used:
            port = replace(port, node_port=held)  # noqa: PLW2901  # deliberately replaces the loop variable
            used.add(held)
        ports.append(port)
    return tuple(ports)


# -- cluster IPs


async def _allocate_cluster_ips(
    spec: ServiceSpec, operation: AllocationTransaction, name: str, held: int = 0
) -> ServiceSpec:
    """Allocates one cluster IP per IP family. The first ``held`` families are skipped, because they already
    have an IP.
    """
    if not _needs_cluster_ip(spec) or spec.cluster_ips[:1] == (services.CLUSTER_IP_NONE,):
        return spec
    asked = spec.cluster_ips + ("",) * (len(spec.ip_families) - len(spec.cluster_ips))
    ips = list(asked)
    for at, family in tuple(enumerate(spec.ip_families))[held:]:
        try:
            if asked[at]:
                await operation.allocate_ip(asked[at])
            else:
                ips[at] = await operation.allocate_next_ip(family)
        except AllocationError as error:
            if not asked[at] and not isinstance(error, InvalidAddressError):
                raise internal_error(
                    f"failed to allocate a serviceIP for Service {quote(name)}: {error}"
                ) from None
            why = f"failed to allocate IP {asked[at]}".rstrip()
            raise _invalid_service_error(name, invalid(_CLUSTER_IPS, asked, f"{why}: {error}")) from None
    return replace(spec, cluster_ip=ips[0], cluster_ips=tuple(ips))


# -- node ports


def _allocate_requested_port(port: int, at: int, operation: AllocationTransaction, name: str) -> None:
    try:
        operation.allocate_port(port)
    except AllocationError as error:
        raise _invalid_service_error(
            name, invalid(_PORTS.index(at).child("nodePort"), port, str(error))
        ) from None


def _allocate_free_node_port(operation: AllocationTransaction) -> int:
    try:
        return operation.allocate_next_port()
    except AllocationError as error:
        raise internal_error(f"failed to allocate a nodePort: {error}") from None


def _allocate_node_ports(spec: ServiceSpec, operation: AllocationTransaction, name: str) -> ServiceSpec:
    """Allocates the node ports of a new Service. Ports with the same number share a node port, regardless of
    protocol.
    """
    if not _has_node_ports(spec):
        return spec
    given: dict[int, int] = {}
    ports: list[ServicePort] = []
    for at, port in enumerate(spec.ports):
        node_port = port.node_port
        if not node_port and not _needs_node_port(spec):
            ports.append(port)
            continue
        shared = given.get(port.port, 0)
        if not shared:
            node_port = next(
                (each.node_port for each in spec.ports if each.port == port.port and each.node_port), 0
            )
            if node_port:
                _allocate_requested_port(node_port, at, operation, name)
            else:
                node_port = _allocate_free_node_port(operation)
            given[port.port] = node_port
        elif not node_port:
            node_port = shared
        elif node_port != shared:
            _allocate_requested_port(node_port, at, operation, name)
        ports.append(port if port.node_port == node_port else replace(port, node_port=node_port))
    return replace(spec, ports=tuple(ports))


def _update_node_ports(
    spec: ServiceSpec, old: ServiceSpec, operation: AllocationTransaction, name: str
) -> ServiceSpec:
    if not _has_node_ports(spec):
        return spec
    held = {port.node_port for port in old.ports}
    ports: list[ServicePort] = []
    for at, port in enumerate(spec.ports):
        node_port = port.node_port
        if node_port and node_port not in held:
            _allocate_requested_port(node_port, at, operation, name)
            held.add(node_port)
        elif not node_port and _needs_node_port(spec):
            node_port = _allocate_free_node_port(operation)
        ports.append(port if port.node_port == node_port else replace(port, node_port=node_port))
    return replace(spec, ports=tuple(ports))


def _allocate_health_check_port(
    spec: ServiceSpec, old: ServiceSpec | None, operation: AllocationTransaction
) -> ServiceSpec:
    if not _needs_health_port(spec) or (old is not None and _needs_health_port(old)):
        return spec
    asked = spec.health_check_node_port
    if asked:
        try:
            operation.allocate_port(asked)
        except AllocationError as error:
            raise internal_error(
                f"failed to allocate requested HealthCheck NodePort {asked}: {error}"
            ) from None
        return spec
    try:
        return replace(spec, health_check_node_port=operation.allocate_next_port())
    except AllocationError as error:
        raise internal_error(f"failed to allocate a HealthCheck NodePort 0: {error}") from None


# -- type changes


def _without_type_dependent_fields(new: ServiceSpec, old: ServiceSpec) -> ServiceSpec:
    """When the Service type changes, clears the fields that the new type does not use. Fields that the client
    changed are kept.
    """
    changes: dict[str, Any] = {}
    if _needs_cluster_ip(old) and not _needs_cluster_ip(new):
        if new.cluster_ip == old.cluster_ip and new.cluster_ips == old.cluster_ips:
            changes |= {"cluster_ip": "", "cluster_ips": ()}
        if new.ip_families == old.ip_families:
            changes["ip_families"] = ()
        if new.ip_family_policy == old.ip_family_policy:
            changes["ip_family_policy"] = None
        if new.internal_traffic_policy == old.internal_traffic_policy:
            changes["internal_traffic_policy"] = None
    if _needs_node_port(old) and not _has_node_ports(new) and _has_no_new_node_ports(new, old):
        changes["ports"] = tuple(replace(port, node_port=0) if port.node_port else port for port in new.ports)
    if (
        _needs_health_port(old)
        and not _needs_health_port(new)
        and new.health_check_node_port == old.health_check_node_port
    ):
        changes["health_check_node_port"] = 0
    changes |= _load_balancer_fields_to_clear(new, old)
    return replace(new, **changes) if changes else new


def _has_no_new_node_ports(new: ServiceSpec, old: ServiceSpec) -> bool:
    """Returns whether the update introduces no new node ports."""
    held = {port.node_port for port in old.ports}
    return all(port.node_port in held for port in new.ports if port.node_port)


def _load_balancer_fields_to_clear(new: ServiceSpec, old: ServiceSpec) -> dict[str, Any]:
    changes: dict[str, Any] = {}
    if old.type == services.LOAD_BALANCER != new.type:
        for name in ("allocate_load_balancer_node_ports", "load_balancer_class"):
            if getattr(new, name) is not None and getattr(new, name) == getattr(old, name):
                changes[name] = None
    policy = old.external_traffic_policy
    if (
        policy
        and policy == new.external_traffic_policy
        and not services.is_externally_accessible(Service(spec=new))
    ):
        changes["external_traffic_policy"] = ""
    return changes
