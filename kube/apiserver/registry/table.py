"""Wires up the strategies, stores and subresources of all built-in resources.

``STRATEGIES``, ``SUBRESOURCE_STRATEGIES`` and ``STORES`` list the special cases. Every other stored resource
gets the generic strategy, plus ``status`` and ``scale`` if it declares those subresources.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from functools import cache
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.services import DEFAULT_CIDR
from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.resources import POD_GROUPS, Resource
from kube.apiserver.authentication.service_account_claims import TokenIssuer
from kube.apiserver.authorization.interface import ALLOW_ALL, Authorizer
from kube.apiserver.authorization.rbac import GROUP as RBAC
from kube.apiserver.registry import traits
from kube.apiserver.registry.api_services import APIServiceStrategy
from kube.apiserver.registry.auth.certificates import (
    CertificateApprovalStrategy,
    CertificateStatusStrategy,
    CertificateStrategy,
    PodCertificateStatusStrategy,
)
from kube.apiserver.registry.auth.escalation import EscalationCheckStrategy, EscalationGuard
from kube.apiserver.registry.auth.policy_params import PolicyBindingStrategy, PolicyStrategy
from kube.apiserver.registry.auth.token_requests import TokenRest
from kube.apiserver.registry.component_status import Checks, ComponentStatusHandler
from kube.apiserver.registry.crds import CrdStrategy
from kube.apiserver.registry.devices.claims import (
    DeviceTaintRuleStrategy,
    ResourceClaimStatusStrategy,
    ResourceClaimStrategy,
    TaintedDevicesStrategy,
)
from kube.apiserver.registry.jobs import JobStrategy
from kube.apiserver.registry.namespaces import (
    NamespaceFinalizeStrategy,
    NamespaceStrategy,
    TwoPhaseDeletionStore,
)
from kube.apiserver.registry.nodes import NodeStatusStrategy, NodeStrategy
from kube.apiserver.registry.pods.binding import BindingRest
from kube.apiserver.registry.pods.eviction import EvictionRest
from kube.apiserver.registry.pods.proxies import NodeProxyRest, PodProxyRest, ServiceProxyRest
from kube.apiserver.registry.pods.strategy import (
    EphemeralContainersStrategy,
    PodStatusStrategy,
    PodStrategy,
    ResizeStrategy,
)
from kube.apiserver.registry.pods.streams import LogRest, StreamRest
from kube.apiserver.registry.rest import Registry, ResourceHandlers
from kube.apiserver.registry.selection import FieldGetter, make_field_getter
from kube.apiserver.registry.services.allocation import ServiceAllocator, ServiceIPAndPortRanges
from kube.apiserver.registry.services.ip_allocator import IPAllocator
from kube.apiserver.registry.services.strategy import ServiceStrategy
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy
from kube.apiserver.registry.subresources import ScaleRest
from kube.apiserver.registry.unattended import REQUIRED_CONTROLLERS, ControllerDependency
from kube.apiserver.registry.volumes import (
    PersistentVolumeClaimStrategy,
    PersistentVolumeStrategy,
    VolumeStatusStrategy,
)
from kube.apiserver.registry.workloads import DaemonSetStrategy, DeploymentStrategy
from kube.apiserver.storage.interface import Storage
from kube.apiserver.tuning import DEFAULT_TUNING, Tuning
lazy from kube.apiserver.registry.services.legacy_ip_allocator import LegacyIPAllocator

Name = tuple[str, str]
"""A resource's (API group, plural name)."""

MakeStorage = Callable[[Resource, Mapping[str, FieldGetter]], Storage]
"""A function that returns a resource's storage. Its second argument is the fields that the watch cache should
index.
"""


STRATEGIES: Final[Mapping[Name, type[RegistryStrategy]]] = frozendict(
    {
        ("", "events"): traits.EventStrategy,
        ("", "limitranges"): traits.LimitRangeStrategy,
        ("", "namespaces"): NamespaceStrategy,
        ("", "nodes"): NodeStrategy,
        ("", "persistentvolumeclaims"): PersistentVolumeClaimStrategy,
        ("", "persistentvolumes"): PersistentVolumeStrategy,
        ("", "serviceaccounts"): traits.ServiceAccountStrategy,
        ("apiextensions.k8s.io", "customresourcedefinitions"): CrdStrategy,
        ("apiregistration.k8s.io", "apiservices"): APIServiceStrategy,
        ("apps", "daemonsets"): DaemonSetStrategy,
        ("apps", "deployments"): DeploymentStrategy,
        ("autoscaling", "horizontalpodautoscalers"): traits.AutoscalerStrategy,
        ("batch", "jobs"): JobStrategy,
        ("certificates.k8s.io", "certificatesigningrequests"): CertificateStrategy,
        ("discovery.k8s.io", "endpointslices"): traits.EndpointSliceStrategy,
        ("networking.k8s.io", "ipaddresses"): traits.IPAddressStrategy,
        ("networking.k8s.io", "servicecidrs"): traits.ServiceCIDRStrategy,
        ("resource.k8s.io", "devicetaintrules"): DeviceTaintRuleStrategy,
        ("resource.k8s.io", "resourceslices"): TaintedDevicesStrategy,
        ("scheduling.k8s.io", "priorityclasses"): traits.PriorityClassStrategy,
        ("storage.k8s.io", "csidrivers"): traits.CSIDriverStrategy,
    }
)
"""Maps resources to their special strategies. Strategies that need extra constructor arguments are built in
``install_all_resources`` instead.
"""

SUBRESOURCE_STRATEGIES: Final[Mapping[tuple[str, str, str], type[StatusStrategy]]] = frozendict(
    {
        ("", "namespaces", "finalize"): NamespaceFinalizeStrategy,
        ("", "nodes", "status"): NodeStatusStrategy,
        ("", "persistentvolumes", "status"): VolumeStatusStrategy,
        ("", "pods", "ephemeralcontainers"): EphemeralContainersStrategy,
        ("", "pods", "resize"): ResizeStrategy,
        ("", "pods", "status"): PodStatusStrategy,
        ("certificates.k8s.io", "certificatesigningrequests", "approval"): CertificateApprovalStrategy,
        ("certificates.k8s.io", "certificatesigningrequests", "status"): CertificateStatusStrategy,
        ("resource.k8s.io", "resourceclaims", "status"): ResourceClaimStatusStrategy,
    }
)
"""The strategies of subresources that update part of their parent object."""


STORES: Final[Mapping[Name, type[RegistryStore]]] = frozendict(
    {
        ("", "namespaces"): TwoPhaseDeletionStore,
        ("apiextensions.k8s.io", "customresourcedefinitions"): TwoPhaseDeletionStore,
    }
)


def _create_storage(resource: Resource, make_storage: MakeStorage) -> Storage:
    return make_storage(
        resource, {label: make_field_getter(resource, label) for label in resource.indexed_fields}
    )


def install_resource(
    registry: Registry,
    resource: Resource,
    make_storage: MakeStorage,
    strategy: RegistryStrategy,
    unattended: Sequence[ControllerDependency] = (),
    *,
    store_of: Callable[[str, str], RegistryStore] | None = None,
    issuer: TokenIssuer | None = None,
    authorizer: Authorizer = ALLOW_ALL,
) -> RegistryStore:
    """Installs a stored resource and its subresources. ``store_of`` looks up other stores that some
    subresources need.
    """
    name = (resource.group, resource.plural)
    store = STORES.get(name, RegistryStore)(strategy, _create_storage(resource, make_storage), unattended)
    subresources = {} if store_of is None else _build_action_subresources(store, store_of, issuer, authorizer)
    for subresource in resource.subresources:
        part = subresource.name
        make = SUBRESOURCE_STRATEGIES.get((*name, part), StatusStrategy if part == "status" else None)
        if name == ("certificates.k8s.io", "podcertificaterequests"):
            subresources[part] = RegistryStore(
                PodCertificateStatusStrategy(strategy, authorizer), store.storage
            )
        elif make is not None:
            subresources[part] = RegistryStore(make(strategy), store.storage)
        elif part == "scale":
            subresources[part] = ScaleRest(store)
        elif part == "binding":
            subresources[part] = BindingRest(store)
    registry.install(ResourceHandlers(resource=resource, rest=store, subresources=subresources))
    return store


def _build_action_subresources(
    store: RegistryStore,
    store_of: Callable[[str, str], RegistryStore],
    issuer: TokenIssuer | None,
    authorizer: Authorizer,
) -> dict[str, Any]:
    """Returns the handlers for action subresources, such as proxy, eviction and token."""
    match store.resource.group, store.resource.plural:
        case "", "nodes":
            return {"proxy": NodeProxyRest(store)}
        case "", "serviceaccounts" if issuer is not None:
            return {"token": TokenRest(issuer, store_of, authorizer)}
        case "", "services":
            slices = store_of("discovery.k8s.io", "endpointslices")
            return {"proxy": ServiceProxyRest(store, slices, store_of("", "pods"))}
        case "", "pods":
            return dict.fromkeys(("exec", "attach", "portforward"), StreamRest(store)) | {
                "eviction": EvictionRest(store, store_of("policy", "poddisruptionbudgets")),
                "log": LogRest(store),
                "proxy": PodProxyRest(store),
            }
    return {}


def install_all_resources(
    registry: Registry,
    make_storage: MakeStorage,
    *,
    reviews: Mapping[Name, Any],
    issuer: TokenIssuer | None = None,
    guard: EscalationGuard | None = None,
    authorizer: Authorizer = ALLOW_ALL,
    controllers: Collection[str] | None = None,
    components: Checks = frozendict(),
    prepare_ips: Callable[[], Awaitable[None]] | None = None,
    service_range: str = DEFAULT_CIDR,
    tuning: Tuning = DEFAULT_TUNING,
    features: EnabledFeatureGates = LATEST,
) -> Mapping[Name, RegistryStore]:
    """Installs every resource in the registry's table, and returns the stores by group and resource. Raises
    LookupError if a resource has no handler.

    - ``reviews``: the REST handlers of kinds such as TokenReview.
    - ``guard``: checks for RBAC escalation, if given.
    - ``authorizer``: checks field-level permissions.
    - ``controllers``: the running controllers, or None if unknown. A client gets a warning if it creates an
      object whose controller is not running.
    - ``components``: the health checks for componentstatuses.
    - ``prepare_ips``: awaited before a cluster IP is allocated.
    - ``issuer``: signs service account tokens.
    """
    resources = {
        (resource.group, resource.plural): resource
        for resource in registry.table.list_storage_version_resources()
    }

    def has_other_manager() -> bool:
        """A cluster that runs only some controllers holds a Lease of another name."""
        leases = get_store("coordination.k8s.io", "leases")
        key = leases.storage_key_without_validation("kube-system", "kube-controller-manager")
        entry = leases.storage.get_cached_entry(key) if leases.storage.is_cache_populated else None
        return entry is not None and bool(entry.object.spec.holder_identity)

    @cache
    def get_store(group: str, plural: str) -> RegistryStore:
        """Returns a resource's store, first creating any stores that its strategy depends on."""
        resource, needed = resources[group, plural], REQUIRED_CONTROLLERS.get((group, plural), ())
        unattended = [
            each.unless(has_other_manager)
            for each in needed
            if controllers is not None and each.controller not in controllers
        ]
        return install_resource(
            registry,
            resource,
            make_storage,
            build_resource_strategy(resource),
            unattended,
            store_of=get_store,
            issuer=issuer,
            authorizer=authorizer,
        )

    def build_resource_strategy(resource: Resource) -> RegistryStrategy:
        match resource.group, resource.plural:
            case "", "pods":
                return PodStrategy(resource, has_gangs=POD_GROUPS in registry.table)
            case "", "events" if tuning.event_ttl != resource.ttl:
                return STRATEGIES.get(("", "events"), RegistryStrategy)(
                    replace(resource, ttl=tuning.event_ttl)
                )
            case "", "services":
                addresses, cidrs = (
                    get_store("networking.k8s.io", each) for each in ("ipaddresses", "servicecidrs")
                )
                services = _create_storage(resource, make_storage)
                ips = IPAllocator(service_range, addresses, cidrs.storage, prepare_ips)
                if "MultiCIDRServiceAllocator" not in features:
                    ips = LegacyIPAllocator(service_range, addresses, cidrs.storage, services)
                ranges = ServiceIPAndPortRanges(service_range, *tuning.service_node_port_range)
                allocator = ServiceAllocator(ranges, ips, services)
                return ServiceStrategy(resource, allocator, get_store("", "endpoints"))
            case "resource.k8s.io", "resourceclaims" | "resourceclaimtemplates":
                return ResourceClaimStrategy(resource, get_store("", "namespaces"), authorizer)
            case "admissionregistration.k8s.io", plural if plural.endswith("policies"):
                return PolicyStrategy(resource, authorizer, registry)
            case "admissionregistration.k8s.io", plural if plural.endswith("policybindings"):
                policies = get_store(resource.group, plural.replace("policybindings", "policies"))
                return PolicyBindingStrategy(resource, authorizer, registry, policies)
            case "rbac.authorization.k8s.io", "roles" | "clusterroles" if guard is not None:
                return EscalationCheckStrategy(resource, guard, {})
            case "rbac.authorization.k8s.io", _ if guard is not None:
                roles = {"Role": get_store(RBAC, "roles"), "ClusterRole": get_store(RBAC, "clusterroles")}
                return EscalationCheckStrategy(resource, guard, roles)
        return STRATEGIES.get((resource.group, resource.plural), RegistryStrategy)(resource)

    stores = {name: get_store(*name) for name in resources}
    _install_virtual_resources(
        registry, stores, {**reviews, ("", "componentstatuses"): ComponentStatusHandler(components)}
    )
    return stores


def _install_virtual_resources(
    registry: Registry, stores: Mapping[Name, RegistryStore], given: Mapping[Name, Any]
) -> None:
    """Installs the virtual resources, which have no stored objects."""
    computed = {**given, ("", "bindings"): BindingRest(stores["", "pods"])}
    for resource in registry.table:
        if not resource.stored:
            found = computed.get((resource.group, resource.plural))
            if found is None:
                raise LookupError(f"{resource.group_resource} {resource.version} is not served")
            registry.install(ResourceHandlers(resource=resource, rest=found))
