"""Warnings for Services, Endpoints, EndpointSlices, Ingresses and NetworkPolicies."""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.api.helpers.default_class import INGRESS_CLASS_ANNOTATION
from kube.api.types import networking_v1
from kube.api.types.core_v1 import Endpoints, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.validation_base.field import Field
from kube.api.warnings.addresses import warn_about_cidr, warn_about_ip
from kube.api.warnings.kinds import KindWarningChecks, build_warning_checks, use_check_on_create_and_update

_TOPOLOGY_HINTS_ANNOTATION: Final = "service.kubernetes.io/topology-aware-hints"
_ENDPOINTS_MANAGED_BY: Final = "endpoints.kubernetes.io/managed-by"
_SLICE_MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by"
_SLICE_MANAGERS: Final = (
    "endpointslice-controller.k8s.io",
    "endpointslicemirroring-controller.k8s.io",
)


def _collect_service_warnings(obj: Service, field: Field) -> None:
    spec, at = obj.spec, field.child("spec")
    headless = spec.type == "ClusterIP" and spec.cluster_ip == "None"
    external_name = spec.type == "ExternalName"
    if _TOPOLOGY_HINTS_ANNOTATION in obj.metadata.annotations:
        text = f"annotation {_TOPOLOGY_HINTS_ANNOTATION} is deprecated, please use service.kubernetes.io/topology-mode instead"
        field.warn(text, with_path=False)
    if spec.cluster_ip not in ("", "None"):
        _warn_about_ips(spec.cluster_ips, at.child("clusterIPs"))
    for name, given in (
        ("loadBalancerIP", spec.load_balancer_ip),
        ("externalIPs", spec.external_ips),
        ("SessionAffinity", spec.session_affinity != "None"),
    ):
        if headless and given:
            field.warn(f"spec.{name} is ignored for headless services", with_path=False)
    _warn_about_ips(spec.external_ips, at.child("externalIPs"))
    if spec.external_ips and not headless and not external_name:
        text = "spec.externalIPs is deprecated and may no longer be implemented in some clusters"
        field.warn(text, with_path=False)
    if spec.load_balancer_ip:
        warn_about_ip(spec.load_balancer_ip, at.child("loadBalancerIP"))
    for cidr_field, cidr in at.child("loadBalancerSourceRanges").iter_items(spec.load_balancer_source_ranges):
        warn_about_cidr(cidr, cidr_field)
    if external_name and spec.external_ips:
        field.warn('spec.externalIPs is ignored when spec.type is "ExternalName"', with_path=False)
    if not external_name and spec.external_name:
        field.warn('spec.externalName is ignored when spec.type is not "ExternalName"', with_path=False)
    if spec.traffic_distribution == "PreferClose":
        at.child("trafficDistribution").warn('"PreferClose" is deprecated; use "PreferSameZone"')


def _warn_about_ips(addresses: Iterable[str], field: Field) -> None:
    for at, address in field.iter_items(addresses):
        warn_about_ip(address, at)


def _warn_about_load_balancer_status(new: Any, _: Any, field: Field) -> None:
    for at, point in field.child("status", "loadBalancer", "ingress").iter_items(
        new.status.load_balancer.ingress
    ):
        if point.ip:
            warn_about_ip(point.ip, at)


def _warn_about_endpoints(obj: Endpoints, field: Field) -> None:
    """Warns about non-canonical IPs in Endpoints. Objects written by the endpoints controller are skipped,
    because their IPs are always canonical.
    """
    if obj.metadata.labels.get(_ENDPOINTS_MANAGED_BY) == "endpoint-controller":
        return
    for subset_field, subset in field.child("subsets").iter_items(obj.subsets):
        for list_field, addresses in subset_field.iter_attribute_paths_and_values(
            subset, "addresses", "not_ready_addresses"
        ):
            for at, address in list_field.iter_items(addresses):
                warn_about_ip(address.ip, at.child("ip"))


def _warn_about_endpoint_slice(obj: EndpointSlice, field: Field) -> None:
    if obj.metadata.labels.get(_SLICE_MANAGED_BY) not in _SLICE_MANAGERS:
        for at, endpoint in field.child("endpoints").iter_items(obj.endpoints):
            _warn_about_ips(endpoint.addresses, at.child("addresses"))


def _warn_about_new_endpoint_slice(obj: EndpointSlice, field: Field) -> None:
    if obj.address_type == "FQDN":
        field.child("spec", "addressType").warn("FQDN endpoints are deprecated")
    _warn_about_endpoint_slice(obj, field)


def _warn_about_ingress(obj: networking_v1.Ingress, field: Field) -> None:
    if INGRESS_CLASS_ANNOTATION in obj.metadata.annotations and obj.spec.ingress_class_name is None:
        text = f"annotation \"{INGRESS_CLASS_ANNOTATION}\" is deprecated, please use 'spec.ingressClassName' instead"
        field.warn(text, with_path=False)


def _warn_about_network_policy(obj: networking_v1.NetworkPolicy, field: Field) -> None:
    for at, ingress in field.child("spec", "ingress").iter_items(obj.spec.ingress):
        _warn_about_peers(ingress.from_, at.child("from"))
    for at, egress in field.child("spec", "egress").iter_items(obj.spec.egress):
        _warn_about_peers(egress.to, at.child("to"))


def _warn_about_peers(peers: Iterable[networking_v1.NetworkPolicyPeer], field: Field) -> None:
    for peer_field, peer in field.iter_items(peers):
        if peer.ip_block is not None:
            at = peer_field.child("ipBlock")
            warn_about_cidr(peer.ip_block.cidr, at.child("cidr"))
            for except_field, cidr in at.child("except").iter_items(peer.ip_block.except_):
                warn_about_cidr(cidr, except_field)


WARNINGS: Final[Mapping[type, KindWarningChecks]] = frozendict(
    {
        Endpoints: use_check_on_create_and_update(_warn_about_endpoints),
        EndpointSlice: build_warning_checks(
            _warn_about_new_endpoint_slice, lambda new, _, field: _warn_about_endpoint_slice(new, field)
        ),
        networking_v1.Ingress: build_warning_checks(
            _warn_about_ingress, status=_warn_about_load_balancer_status
        ),
        networking_v1.NetworkPolicy: use_check_on_create_and_update(_warn_about_network_policy),
        Service: build_warning_checks(
            _collect_service_warnings,
            lambda new, _, field: _collect_service_warnings(new, field),
            _warn_about_load_balancer_status,
        ),
    }
)
