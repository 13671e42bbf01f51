"""Validates Services.

Source of the semantics: pkg/apis/core/validation; the API page "Service"; KEP-5311 (names), KEP-2433 (topology mode),
KEP-3015 (traffic distribution), KEP-1860 (IP mode).
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from kube.api.helpers.services import (
    CLUSTER_IP,
    EXTERNAL_NAME,
    LOAD_BALANCER,
    NODE_PORT,
    is_externally_accessible,
    needs_health_check,
)
from kube.api.types import core_v1 as v1
from kube.api.validation import checks, service_ips
from kube.api.validation.containers import PROTOCOLS
from kube.api.validation_base import metadata
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.apimachinery import names

_AFFINITIES: Final = ("ClientIP", "None")
_TYPES: Final = (CLUSTER_IP, EXTERNAL_NAME, LOAD_BALANCER, NODE_PORT)
_TRAFFIC_POLICIES: Final = ("Cluster", "Local")
_TRAFFIC_DISTRIBUTIONS: Final = ("PreferClose", "PreferSameZone", "PreferSameNode")
_IP_MODES: Final = ("Proxy", "VIP")
_AFFINITY_SECONDS_MAX: Final = 86400
_TOPOLOGY_HINTS: Final = "service.kubernetes.io/topology-aware-hints"
_TOPOLOGY_MODE: Final = "service.kubernetes.io/topology-mode"
_SOURCE_RANGES: Final = "service.beta.kubernetes.io/load-balancer-source-ranges"
_LOAD_BALANCER_ONLY_MESSAGE: Final = "may only be used when `type` is 'LoadBalancer'"


class _PortKey(msgspec.Struct, frozen=True, rename="pascal"):
    """A protocol and port pair, in the form that upstream prints in duplicate errors."""

    name: str = ""
    protocol: str = ""
    app_protocol: str | None = None
    port: int = 0
    target_port: int = 0
    node_port: int = 0


def validate_service(service: v1.Service, field: Field) -> None:
    metadata.validate_object_meta(service.metadata, True, checks.get_service_name_validator(field), field)
    _validate_service_fields(service, field)


def _validate_service_fields(service: v1.Service, field: Field) -> None:
    spec = service.spec
    _validate_topology_annotations(service, field.child("metadata", "annotations"))
    headless = service_ips.is_headless(spec)
    if not spec.ports and not headless and spec.type != EXTERNAL_NAME:
        field.child("spec", "ports").required()
    if headless and spec.type in (LOAD_BALANCER, NODE_PORT):
        at = field.child("spec", "clusterIPs").index(0)
        at.report_invalid(spec.cluster_ips[0], f"may not be set to 'None' for {spec.type} services")
    if spec.type == EXTERNAL_NAME:
        _validate_external_name(spec, field.child("spec"))
    seen: set[str] = set()
    for at, port in field.child("spec", "ports").iter_items(spec.ports):
        _validate_port(port, len(spec.ports) > 1, seen, at)
    metadata.validate_labels(spec.selector, field.child("spec", "selector"))
    _validate_session_affinity(spec, field.child("spec"))
    service_ips.validate_cluster_ips(spec, field.child("spec"))
    for at, ip in field.child("spec", "externalIPs").iter_items(spec.external_ips):
        before = len(field.errors)
        at.check(ip, checks.make_legacy_ip_validator(field))
        if len(field.errors) == before:
            checks.validate_non_special_ip(ip, at)
    field.child("spec", "type").require_one_of(spec.type, _TYPES)
    _validate_port_uniqueness(spec, field.child("spec", "ports"))
    _validate_load_balancer_fields(service, field)
    _validate_load_balancer_class(spec, None, field.child("spec", "loadBalancerClass"))
    _validate_external_traffic(service, field.child("spec"))
    _validate_internal_traffic(spec, field.child("spec"))


def _validate_topology_annotations(service: v1.Service, field: Field) -> None:
    annotations = service.metadata.annotations
    mode, hints = annotations.get(_TOPOLOGY_MODE), annotations.get(_TOPOLOGY_HINTS)
    if mode is not None and hints is not None and mode != hints:
        detail = f"must match annotations[{_TOPOLOGY_HINTS}] when both are specified"
        field.key(_TOPOLOGY_MODE).report_invalid(mode, detail)


def _validate_external_name(spec: v1.ServiceSpec, field: Field) -> None:
    for at, given in field.non_null_attributes_with_paths(
        spec, "cluster_ips", "ip_families", "ip_family_policy"
    ):
        if given != ():
            at.forbidden("may not be set for ExternalName services")
    at, cname = field.child("externalName"), spec.external_name.removesuffix(".")
    at.check_required(cname, names.check_dns1123_subdomain)


def _validate_port(port: v1.ServicePort, require_name: bool, seen: set[str], field: Field) -> None:
    if require_name and not port.name:
        field.child("name").required()
    elif port.name:
        field.child("name").check(port.name, names.check_dns1123_label)
        field.child("name").check_unique(port.name, seen)
    field.child("port").check(port.port, names.check_port_number)
    field.child("protocol").require_one_of(port.protocol, PROTOCOLS)
    checks.validate_port_number_or_name(port.target_port, field.child("targetPort"))
    field.check_attributes_if_set(port, app_protocol=names.check_label_key)


def _validate_session_affinity(spec: v1.ServiceSpec, field: Field) -> None:
    affinity, at = spec.session_affinity, field.child("sessionAffinityConfig")
    field.child("sessionAffinity").require_one_of(affinity, _AFFINITIES)
    if affinity == "ClientIP":
        _validate_client_ip_affinity_config(spec.session_affinity_config, at)
    elif affinity == "None" and spec.session_affinity_config is not None:
        at.forbidden("must not be set when session affinity is None")


def _validate_client_ip_affinity_config(config: v1.SessionAffinityConfig | None, field: Field) -> None:
    detail = "when session affinity type is ClientIP"
    at = field.child("clientIP", "timeoutSeconds")
    if config is None:
        field.required(detail)
    elif config.client_ip is None:
        field.child("clientIP").required(detail)
    elif config.client_ip.timeout_seconds is None:
        at.required(detail)
    elif not 0 < config.client_ip.timeout_seconds <= _AFFINITY_SECONDS_MAX:
        detail = f"must be greater than 0 and less than {_AFFINITY_SECONDS_MAX}"
        at.report_invalid(config.client_ip.timeout_seconds, detail)


def _validate_port_uniqueness(spec: v1.ServiceSpec, field: Field) -> None:
    if spec.type == CLUSTER_IP:
        for at, port in field.iter_items(spec.ports):
            if port.node_port:
                at.child("nodePort").forbidden("may not be used when `type` is 'ClusterIP'")
    node_ports: set[tuple[str, int]] = set()
    for at, port in field.iter_items(spec.ports):
        if port.node_port and (port.protocol, port.node_port) in node_ports:
            at.child("nodePort").duplicate(port.node_port)
        node_ports.add((port.protocol, port.node_port))
    ports: set[tuple[str, int]] = set()
    for at, port in field.iter_items(spec.ports):
        if (port.protocol, port.port) in ports:
            at.duplicate(_PortKey(protocol=port.protocol, port=port.port))
        ports.add((port.protocol, port.port))


def _validate_load_balancer_fields(service: v1.Service, field: Field) -> None:
    spec = service.spec
    balanced = spec.type == LOAD_BALANCER
    ranges: Sequence[str] = spec.load_balancer_source_ranges
    if ranges:
        at = field.child("spec", "LoadBalancerSourceRanges")
        if not balanced:
            at.forbidden(_LOAD_BALANCER_ONLY_MESSAGE)
        for text_field, text in at.iter_items(ranges):
            text_field.check(text.strip(), checks.make_legacy_cidr_validator(field))
    elif (annotation := service.metadata.annotations.get(_SOURCE_RANGES)) is not None:
        at = field.child("metadata", "annotations").key(_SOURCE_RANGES)
        if not balanced:
            at.forbidden(_LOAD_BALANCER_ONLY_MESSAGE)
        if annotation.strip():
            for text in annotation.strip().split(","):
                at.check(text.strip(), checks.make_legacy_cidr_validator(field))
    if spec.allocate_load_balancer_node_ports is not None and not balanced:
        field.child("spec", "allocateLoadBalancerNodePorts").forbidden(_LOAD_BALANCER_ONLY_MESSAGE)
    if spec.allocate_load_balancer_node_ports is None and balanced:
        field.child("allocateLoadBalancerNodePorts").required()


def _validate_load_balancer_class(spec: v1.ServiceSpec, old: v1.ServiceSpec | None, field: Field) -> None:
    given = spec.load_balancer_class
    if old is not None and old.type == spec.type == LOAD_BALANCER and old.load_balancer_class != given:
        field.report_invalid(given, "may not change once set")
    if given is None:
        return
    if spec.type == LOAD_BALANCER:
        field.check(given, names.check_label_key)
    else:
        field.forbidden(_LOAD_BALANCER_ONLY_MESSAGE)


def _validate_external_traffic(service: v1.Service, field: Field) -> None:
    spec = service.spec
    at, policy = field.child("externalTrafficPolicy"), spec.external_traffic_policy
    if is_externally_accessible(service):
        at.require_one_of(policy, _TRAFFIC_POLICIES)
    elif policy:
        at.report_invalid(policy, "may only be set for externally-accessible services")
    at, port = field.child("healthCheckNodePort"), spec.health_check_node_port
    if needs_health_check(service):
        at.check_required(port, names.check_port_number)
    elif port != 0:
        detail = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        at.report_invalid(port, detail)


def _validate_internal_traffic(spec: v1.ServiceSpec, field: Field) -> None:
    if spec.internal_traffic_policy is None and spec.type in (NODE_PORT, LOAD_BALANCER, CLUSTER_IP):
        field.child("internalTrafficPolicy").required()
    field.check_enum_attributes(spec, internal_traffic_policy=_TRAFFIC_POLICIES)
    field.check_enum_attributes(
        spec,
        named=False,
        traffic_distribution=_TRAFFIC_DISTRIBUTIONS
        if "PreferSameTrafficDistribution" in field.features
        else _TRAFFIC_DISTRIBUTIONS[:1],
    )


def validate_service_update(new: v1.Service, old: v1.Service, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    service_ips.validate_cluster_ips_update(new.spec, old.spec, field.child("spec"))
    service_ips.validate_ip_families_update(new.spec, old.spec, field.child("spec"))
    _validate_load_balancer_class(new.spec, old.spec, field.child("spec", "loadBalancerClass"))
    port_changed = new.spec.health_check_node_port != old.spec.health_check_node_port
    if port_changed and needs_health_check(old) and needs_health_check(new):
        field.child("spec", "healthCheckNodePort").forbidden(IMMUTABLE)
    _validate_service_fields(new, field)


def validate_service_status_update(new: v1.Service, old: v1.Service, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    at = field.child("status", "loadBalancer", "ingress")
    ingress = new.status.load_balancer.ingress
    if ingress and new.spec.type != LOAD_BALANCER:
        at.forbidden("may only be used when `spec.type` is 'LoadBalancer'")
        return
    at.validate_each(ingress, _validate_ingress)


def _validate_ingress(ingress: v1.LoadBalancerIngress, field: Field) -> None:
    field.check_attributes_if_set(ingress, ip=checks.make_legacy_ip_validator(field))
    at, mode = field.child("ipMode"), ingress.ip_mode
    if mode is None:
        if ingress.ip:
            at.required("must be specified when `ip` is set")
    elif not ingress.ip:
        at.forbidden("may not be specified when `ip` is not set")
    elif mode not in _IP_MODES:
        at.add_not_supported_error(mode, _IP_MODES)
    if ingress.hostname:
        validate_hostname(ingress.hostname, field.child("hostname"))


def validate_hostname(hostname: str, field: Field) -> None:
    """Validates the hostname of a load balancer."""
    field.check(hostname, names.check_dns1123_subdomain)
    if checks.parse_ip(hostname) is not None:
        field.report_invalid(hostname, "must be a DNS name, not an IP address")
