"""Helpers for the IPAddress objects that record Service cluster IPs.

Source of the semantics: pkg/registry/core/service/ipallocator (ipallocator.go); KEP-1880.
"""

import re
from typing import Final

from msgspec import Raw

from kube.api.helpers.services import CLUSTER_IP_NONE
from kube.api.types.core_v1 import Service
from kube.api.types.networking_v1 import IPAddress, IPAddressSpec, ParentReference
from kube.api.validation.checks import parse_ip
from kube.apimachinery.meta.v1 import ManagedFieldsEntry, ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds

MANAGED_BY: Final = "ipaddress.kubernetes.io/managed-by"
ALLOCATOR: Final = "ipallocator.k8s.io"
_IP_FAMILY_LABEL: Final = "ipaddress.kubernetes.io/ip-family"
_MAYBE_NON_CANONICAL_IP: Final = re.compile(r"(?:^|\.)0\d|:")
"""Matches IPs that may not be in canonical form: IPv4 addresses with leading zeros, and all IPv6 addresses."""
_LABELS: Final = frozendict(
    {family: {_IP_FAMILY_LABEL: family, MANAGED_BY: ALLOCATOR} for family in ("IPv4", "IPv6")}
)
_MANAGED_FIELDS: Final = Raw(
    b'{"f:metadata":{"f:labels":{".":{},"f:%s":{},"f:%s":{}}},'
    b'"f:spec":{"f:parentRef":{".":{},"f:name":{},"f:namespace":{},"f:resource":{}}}}'
    % (_IP_FAMILY_LABEL.encode(), MANAGED_BY.encode())
)
"""Precomputed managedFields, because every allocated IPAddress has the same fields."""


def ip_address_name(ip: str) -> str:
    """Returns the IPAddress object name for an IP, which is its canonical form. Old Services may hold
    non-canonical IPs.
    """
    if _MAYBE_NON_CANONICAL_IP.search(ip) is None:
        return ip
    parsed = parse_ip(ip)
    return ip if parsed is None else str(parsed)


def ip_family(ip: str) -> str:
    return "IPv6" if ":" in ip else "IPv4"


def build_ip_address(ip: str, service: Service, now: float) -> IPAddress:
    """Builds the IPAddress that allocates an IP to a Service. ``now`` is a Unix timestamp."""
    entry = ManagedFieldsEntry(
        manager="kube-apiserver",
        operation="Update",
        api_version="networking.k8s.io/v1",
        time=time_from_unix_seconds(now),
        fields_type="FieldsV1",
        fields_v1=_MANAGED_FIELDS,
    )
    meta = service.metadata
    parent = ParentReference(resource="services", namespace=meta.namespace, name=meta.name)
    return IPAddress(
        metadata=ObjectMeta(name=ip_address_name(ip), labels=_LABELS[ip_family(ip)], managed_fields=(entry,)),
        spec=IPAddressSpec(parent_ref=parent),
    )


def address_refers_to_service(address: IPAddress, service: Service) -> bool:
    of, meta = address.spec.parent_ref, service.metadata
    return (
        of is not None
        and of.name == meta.name
        and of.namespace == meta.namespace
        and of.resource == "services"
        and not of.group
    )


def is_managed_by_allocator(address: IPAddress) -> bool:
    """Returns whether the IPAddress was created by the API server's allocator rather than by a user."""
    return address.metadata.labels.get(MANAGED_BY) == ALLOCATOR


def has_allocator_labels(address: IPAddress) -> bool:
    """Returns whether the IPAddress has the labels that the allocator sets."""
    held = address.metadata.labels
    return all(held.get(name) == value for name, value in _LABELS[ip_family(address.metadata.name)].items())


def cluster_ips(service: Service) -> tuple[str, ...]:
    """Returns a Service's cluster IPs. The result is empty for a headless Service."""
    spec = service.spec
    return tuple(ip for ip in spec.cluster_ips or (spec.cluster_ip,) if ip not in ("", CLUSTER_IP_NONE))


def service_owns_address(service: Service | None, address: IPAddress) -> bool:
    """Returns whether the IPAddress refers to the Service and the Service uses that IP."""
    if service is None or not address_refers_to_service(address, service):
        return False
    return any(ip_address_name(ip) == address.metadata.name for ip in cluster_ips(service))
