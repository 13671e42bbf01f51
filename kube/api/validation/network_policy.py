"""Validates NetworkPolicies.

Source of the semantics: pkg/apis/networking/validation, KEP-2079 (endPort), KEP-4858 (strict CIDRs).
"""

import ipaddress
from collections.abc import Sequence
from typing import Final

from kube.api.types import networking_v1
from kube.api.validation import checks
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_PROTOCOLS: Final = ("TCP", "UDP", "SCTP")
_POLICY_TYPES: Final = ("Ingress", "Egress")


def validate_network_policy(policy: networking_v1.NetworkPolicy, field: Field) -> None:
    validate_object_meta(policy.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(policy.spec, field.child("spec"))


def validate_network_policy_update(
    new: networking_v1.NetworkPolicy, old: networking_v1.NetworkPolicy, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_spec(new.spec, field.child("spec"))


def _validate_spec(spec: networking_v1.NetworkPolicySpec, field: Field) -> None:
    validate_label_selector(spec.pod_selector, field.child("podSelector"))
    for at, ingress in field.child("ingress").iter_items(spec.ingress):
        _validate_rule(ingress.ports, ingress.from_, at, "from")
    for at, egress in field.child("egress").iter_items(spec.egress):
        _validate_rule(egress.ports, egress.to, at, "to")
    at = field.child("policyTypes")
    if len(spec.policy_types) > len(_POLICY_TYPES):
        at.report_invalid(spec.policy_types, "may not specify more than two policyTypes")
        return
    for policy_type_field, policy_type in at.iter_items(spec.policy_types):
        policy_type_field.check_enum(policy_type, _POLICY_TYPES)


def _validate_rule(
    ports: Sequence[networking_v1.NetworkPolicyPort],
    peers: Sequence[networking_v1.NetworkPolicyPeer],
    field: Field,
    peers_name: str,
) -> None:
    field.child("ports").validate_each(ports, _validate_port)
    field.child(peers_name).validate_each(peers, _validate_peer)


def _validate_port(port: networking_v1.NetworkPolicyPort, field: Field) -> None:
    field.check_enum_attributes(port, protocol=_PROTOCOLS)
    number, end, at = port.port, port.end_port, field.child("endPort")
    if number is None:
        if end is not None:
            at.report_invalid(end, "may not be specified when `port` is not specified")
    elif isinstance(number, str):
        if end is not None:
            at.report_invalid(end, "may not be specified when `port` is non-numeric")
        field.child("port").check(number, names.check_port_name)
    else:
        field.child("port").check(number, names.check_port_number)
        if end is not None:
            if end < number:
                at.report_invalid(number, "must be greater than or equal to `port`")
            at.check(end, names.check_port_number)


def _validate_peer(peer: networking_v1.NetworkPolicyPeer, field: Field) -> None:
    selectors = (("podSelector", peer.pod_selector), ("namespaceSelector", peer.namespace_selector))
    for name, selector in selectors:
        validate_label_selector(selector, field.child(name))
    selects = peer.pod_selector is not None or peer.namespace_selector is not None
    if peer.ip_block is not None:
        _validate_ip_block(peer.ip_block, field.child("ipBlock"))
        if selects:
            field.forbidden("may not specify both ipBlock and another peer")
    elif not selects:
        field.required("must specify a peer")


def _validate_ip_block(block: networking_v1.IPBlock, field: Field) -> None:
    at = field.child("cidr")
    if not block.cidr:
        at.required()
        return
    at.check(block.cidr, checks.make_legacy_cidr_validator(field))
    network = _parse_network(block.cidr)
    for at, text in field.child("except").iter_items(block.except_):
        if network is None:
            return
        at.check(text, checks.make_legacy_cidr_validator(field))
        excepted = _parse_network(text)
        if excepted is not None and not _strictly_contains(network, excepted):
            at.report_invalid(text, "must be a strict subset of `cidr`")


Network = ipaddress.IPv4Network | ipaddress.IPv6Network


def _parse_network(text: str) -> Network | None:
    """Parses a CIDR, canonical or not. Returns None if it is invalid."""
    prefix, _, length = text.partition("/")
    address = checks.parse_ip(prefix)
    if address is None or not (length.isascii() and length.isdigit()):
        return None
    if int(length) > address.max_prefixlen:
        return None
    return ipaddress.ip_network(f"{address}/{int(length)}", strict=False)


def _strictly_contains(outer: Network, inner: Network) -> bool:
    return inner.network_address in outer and outer.prefixlen < inner.prefixlen
