"""Validates EndpointSlices.

Source of the semantics: pkg/apis/discovery/validation, KEP-752, KEP-2433 (hints).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types import discovery_v1
from kube.api.validation import checks
from kube.api.validation.rules import KindValidators
from kube.api.validation_base import metadata
from kube.api.validation_base.field import Field, passes_validation
from kube.apimachinery import names
from kube.base.cache import memoize

MAX_ENDPOINTS: Final = 1000
MAX_ADDRESSES: Final = 100
MAX_PORTS: Final = 20000
_MAX_TOPOLOGY_LABELS: Final = 16
_MAX_HINTS: Final = 8
_ADDRESS_TYPES: Final = ("FQDN", "IPv4", "IPv6")
_PROTOCOLS: Final = ("SCTP", "TCP", "UDP")


def validate_endpoint_slice(endpoint_slice: discovery_v1.EndpointSlice, field: Field) -> None:
    metadata.validate_object_meta(endpoint_slice.metadata, True, names.name_is_dns_subdomain, field)
    family = endpoint_slice.address_type
    field.child("addressType").require_one_of(family, _ADDRESS_TYPES)
    endpoints = endpoint_slice.endpoints
    if len(endpoints) > MAX_ENDPOINTS:
        field.child("endpoints").add_too_many_error(len(endpoints), MAX_ENDPOINTS)
    else:
        for at, endpoint in field.child("endpoints").iter_items(endpoints):
            _validate_endpoint(endpoint, family, at)
    _validate_ports(endpoint_slice.ports, field.child("ports"))


def validate_endpoint_slice_update(
    new: discovery_v1.EndpointSlice, old: discovery_v1.EndpointSlice, field: Field
) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    validate_endpoint_slice(new, field)
    field.check_immutable(new, old, "address_type")


def _validate_endpoint(endpoint: discovery_v1.Endpoint, family: str, field: Field) -> None:
    if endpoint.deprecated_topology or not _is_valid_identity(
        tuple(endpoint.addresses), endpoint.node_name, endpoint.hostname, family
    ):
        _validate_identity(endpoint, family, field)
    if endpoint.hints is not None:
        _validate_hints(endpoint.hints, field.child("hints"))


def _validate_identity(endpoint: discovery_v1.Endpoint, family: str, field: Field) -> None:
    """Validates the endpoint's addresses, names and topology."""
    at = field.child("addresses")
    if not endpoint.addresses:
        at.required("must contain at least 1 address")
    elif len(endpoint.addresses) > MAX_ADDRESSES:
        at.add_too_many_error(len(endpoint.addresses), MAX_ADDRESSES)
    for address_field, address in at.iter_items(endpoint.addresses):
        _validate_address(address, family, address_field, at)
    field.check_attributes_if_set(endpoint, node_name=names.name_is_dns_subdomain)
    topology, at = endpoint.deprecated_topology, field.child("deprecatedTopology")
    at.check_max_items(topology, _MAX_TOPOLOGY_LABELS)
    metadata.validate_labels(topology, at)
    if ZONE_LABEL in topology:
        at.key(ZONE_LABEL).internal_error(ValueError("reserved key was not removed in conversion"))
    field.check_attributes_if_set(endpoint, hostname=names.check_dns1123_label)


@memoize(16384)
def _is_valid_identity(
    addresses: tuple[str, ...], node_name: str | None, hostname: str | None, family: str
) -> bool:
    """The result is cached, because every update of an EndpointSlice repeats its endpoints. It holds for all
    feature gates, because the default ones are the strictest.
    """
    endpoint = discovery_v1.Endpoint(addresses=addresses, node_name=node_name, hostname=hostname)
    return passes_validation(_validate_identity, endpoint, family)


def _validate_address(address: str, family: str, field: Field, addresses: Field) -> None:
    """Validates one endpoint address. As upstream, the error for a wrong IP family gets the path of the whole
    list (``addresses``) instead of the item's path (``field``).
    """
    match family:
        case "IPv4" | "IPv6":
            complaints = (
                checks.strict_ip_errors(address)
                if family == "IPv6"
                else checks.make_legacy_ip_validator(field)(address)
            )
            if complaints:
                field.report_invalid(address, *complaints)
                return
            if checks.is_ipv6(address) != (family == "IPv6"):
                addresses.report_invalid(address, f"must be an {family} address")
            checks.validate_non_special_ip(address, field)
        case "FQDN":
            validate_fully_qualified_domain_name(address, field)


def validate_fully_qualified_domain_name(name: str, field: Field) -> None:
    """The name needs at least two labels, and may end with a dot."""
    if not name:
        field.required()
        return
    name = name.removesuffix(".")
    if not field.check_with_single_joined_error(name, names.check_dns1123_subdomain):
        return
    labels = name.split(".")
    if len(labels) < 2:
        field.report_invalid(name, "should be a domain with at least two segments separated by dots")
        return
    for label in labels:
        if not field.check_with_single_joined_error(label, names.check_dns1123_label):
            return


def _validate_hints(hints: discovery_v1.EndpointHints, field: Field) -> None:
    zones = [zone.name for zone in hints.for_zones]
    nodes = [node.name for node in hints.for_nodes]
    for where, given, rule in (
        (field.child("forZones"), zones, names.check_label_value),
        (field.child("forNodes"), nodes, names.name_is_dns_subdomain),
    ):
        if len(given) > _MAX_HINTS:
            where.add_too_many_error(len(given), _MAX_HINTS)
            return
        for number, (at, name) in enumerate(where.iter_items(given)):
            if name in given[:number]:
                at.child("name").duplicate(name)
            at.child("name").check(name, rule)


def _validate_ports(ports: Sequence[discovery_v1.EndpointPort], field: Field) -> None:
    if len(ports) > MAX_PORTS:
        field.add_too_many_error(len(ports), MAX_PORTS)
        return
    seen: set[str] = set()
    for at, port in field.iter_items(ports):
        name = port.name or ""
        if name:
            at.child("name").check(name, names.check_dns1123_label)
        at.child("name").check_unique(name, seen)
        at.check_enum_attributes(port, protocol=_PROTOCOLS)
        at.check_attributes_if_set(port, app_protocol=names.check_label_key)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {discovery_v1.EndpointSlice: KindValidators(validate_endpoint_slice, validate_endpoint_slice_update)}
)
