"""Warnings for Services, Endpoints, EndpointSlices, Ingresses and NetworkPolicies."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

from kube.api.helpers.default_class import INGRESS_CLASS_ANNOTATION
from kube.api.types import networking_v1
from kube.api.types.core_v1 import Endpoints, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.validation_base.field import Field
from kube.api.warnings.addresses import warn_of_cidr, warn_of_ip
from kube.api.warnings.kinds import Warnings, always, warns

_HINTS: Final = "service.kubernetes.io/topology-aware-hints"
_ENDPOINTS_MANAGED_BY: Final = "endpoints.kubernetes.io/managed-by"
_SLICE_MANAGED_BY: Final = "endpointslice.kubernetes.io/managed-by"
_SLICE_MANAGERS: Final = (
    "endpointslice-controller.k8s.io",
    "endpointslicemirroring-controller.k8s.io",
)


def _service(obj: Service, field: Field) -> None:
    spec, at = obj.spec, field.child("spec")
    headless = spec.type == "ClusterIP" and spec.cluster_ip == "None"
    external_name = spec.type == "ExternalName"
    if _HINTS in obj.metadata.annotations:
        text = f"annotation {_HINTS} is deprecated, please use service.kubernetes.io/topology-mode instead"
        field.warn(text, with_path=False)
    if spec.cluster_ip not in ("", "None"):
        _warn_of_ips(spec.cluster_ips, at.child("clusterIPs"))
    for name, given in (
        ("loadBalancerIP", spec.load_balancer_ip),
        ("externalIPs", spec.external_ips),
        ("SessionAffinity", spec.session_affinity != "None"),
    ):
        if headless and given:
            field.warn(f"spec.{name} is ignored for headless services", with_path=False)
    _warn_of_ips(spec.external_ips, at.child("externalIPs"))
    if spec.external_ips and not headless and not external_name:
        text = "spec.externalIPs is deprecated and may no longer be implemented in some clusters"
        field.warn(text, with_path=False)
    if spec.load_balancer_ip:
        warn_of_ip(spec.load_balancer_ip, at.child("loadBalancerIP"))
    for cidr_field, cidr in at.child("loadBalancerSourceRanges").each(spec.load_balancer_source_ranges):
        warn_of_cidr(cidr, cidr_field)
    if external_name and spec.external_ips:
        field.warn('spec.externalIPs is ignored when spec.type is "ExternalName"', with_path=False)
    if not external_name and spec.external_name:
        field.warn('spec.externalName is ignored when spec.type is not "ExternalName"', with_path=False)
    if spec.traffic_distribution == "PreferClose":
        at.child("trafficDistribution").warn('"PreferClose" is deprecated; use "PreferSameZone"')


def _warn_of_ips(addresses: Iterable[str], field: Field) -> None:
    for at, address in field.each(addresses):
        warn_of_ip(address, at)


def _load_balancer(new: Any, _: Any, field: Field) -> None:
    for at, point in field.child("status", "loadBalancer", "ingress").each(new.status.load_balancer.ingress):
        if point.ip:
            warn_of_ip(point.ip, at)


def _endpoints(obj: Endpoints, field: Field) -> None:
    """Skips Endpoints managed by the controller, which always writes canonical addresses."""
    if obj.metadata.labels.get(_ENDPOINTS_MANAGED_BY) == "endpoint-controller":
        return
    for subset_field, subset in field.child("subsets").each(obj.subsets):
        for list_field, addresses in subset_field.members(subset, "addresses", "not_ready_addresses"):
            for at, address in list_field.each(addresses):
                warn_of_ip(address.ip, at.child("ip"))


def _slice(obj: EndpointSlice, field: Field) -> None:
    if obj.metadata.labels.get(_SLICE_MANAGED_BY) not in _SLICE_MANAGERS:
        for at, endpoint in field.child("endpoints").each(obj.endpoints):
            _warn_of_ips(endpoint.addresses, at.child("addresses"))


def _new_slice(obj: EndpointSlice, field: Field) -> None:
    if obj.address_type == "FQDN":
        field.child("spec", "addressType").warn("FQDN endpoints are deprecated")
    _slice(obj, field)


def _ingress(obj: networking_v1.Ingress, field: Field) -> None:
    if INGRESS_CLASS_ANNOTATION in obj.metadata.annotations and obj.spec.ingress_class_name is None:
        text = f"annotation \"{INGRESS_CLASS_ANNOTATION}\" is deprecated, please use 'spec.ingressClassName' instead"
        field.warn(text, with_path=False)


def _policy(obj: networking_v1.NetworkPolicy, field: Field) -> None:
    for at, ingress in field.child("spec", "ingress").each(obj.spec.ingress):
        _warn_of_peers(ingress.from_, at.child("from"))
    for at, egress in field.child("spec", "egress").each(obj.spec.egress):
        _warn_of_peers(egress.to, at.child("to"))


def _warn_of_peers(peers: Iterable[networking_v1.NetworkPolicyPeer], field: Field) -> None:
    for peer_field, peer in field.each(peers):
        if peer.ip_block is not None:
            at = peer_field.child("ipBlock")
            warn_of_cidr(peer.ip_block.cidr, at.child("cidr"))
            for except_field, cidr in at.child("except").each(peer.ip_block.except_):
                warn_of_cidr(cidr, except_field)


WARNINGS: Final[Mapping[type, Warnings]] = {
    Endpoints: always(_endpoints),
    EndpointSlice: warns(_new_slice, lambda new, _, field: _slice(new, field)),
    networking_v1.Ingress: warns(_ingress, status=_load_balancer),
    networking_v1.NetworkPolicy: always(_policy),
    Service: warns(_service, lambda new, _, field: _service(new, field), _load_balancer),
}
