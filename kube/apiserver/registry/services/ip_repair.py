"""Detects inconsistencies between a Service and the IPAddress of its cluster IP, and decides how to repair
them.

Source of the semantics: pkg/registry/core/service/ipallocator/controller/repairip.go.
"""

from typing import Literal

from msgspec import Struct

from kube.api.types.core_v1 import Service
from kube.api.types.networking_v1 import IPAddress, ParentReference
from kube.apiserver.registry.services import ip_addresses


class RepairAction(Struct, frozen=True):
    """How to repair the IPAddress object of a Service IP: ``step`` is to recreate it, delete it, or only
    report the problem. ``reason`` and ``note`` are for the Event that is recorded.
    """

    step: Literal["write", "delete", "report"]
    reason: str = ""
    note: str = ""


def diagnose_service_ip(
    service: Service, ip: str, address: IPAddress | None, parent: Service | None, *, in_range: bool
) -> RepairAction | None:
    """Checks one cluster IP of a Service. ``parent`` is the Service that the IPAddress refers to."""
    family, meta = ip_addresses.ip_family(ip), service.metadata
    if not in_range:
        note = (
            f"Cluster IP [{family}]: {ip} is not within any configured Service CIDR; please recreate service"
        )
        return RepairAction("report", "ClusterIPOutOfRange", note)
    if address is None:
        return RepairAction(
            "write", "ClusterIPNotAllocated", f"Cluster IP [{family}]: {ip} is not allocated; repairing"
        )
    if not ip_addresses.address_refers_to_service(address, service):
        if ip_addresses.service_owns_address(parent, address):
            note = f"Cluster IP [{family}]:{ip} was assigned to multiple services; please recreate service"
            return RepairAction("report", "ClusterIPAlreadyAllocated", note)
        of = f"Service {meta.namespace}/{meta.name}"
        note = f"the ClusterIP [{family}]: {ip} for {of} has a wrong reference; repairing"
        return RepairAction("write", "ClusterIPNotAllocated", note)
    return None if ip_addresses.has_allocator_labels(address) else RepairAction("write")


def diagnose_ip_address(address: IPAddress, parent: Service | None) -> RepairAction | None:
    """Returns the repair for a leaked IPAddress, or None if its Service (``parent``) uses it. Call this only
    for addresses that the allocator created, and only after their grace period.
    """
    if ip_addresses.service_owns_address(parent, address):
        return None
    name, of = address.metadata.name, address.spec.parent_ref or ParentReference()
    if of.group or of.resource != "services":
        reference = (
            f"&ParentReference{{Group:{of.group},Resource:{of.resource},"
            f"Namespace:{of.namespace},Name:{of.name},}}"
        )
        note = f"IPAddress {name} appears to have been modified, not referencing a Service {reference}: cleaning up"
        return RepairAction("delete", "IPAddressNotAllocated", note)
    about = f"IPAddress: {name} for Service {of.namespace}/{of.name}"
    if parent is None:
        return RepairAction("delete", "IPAddressNotAllocated", f"{about} appears to have leaked: cleaning up")
    return RepairAction("delete", "IPAddressWrongReference", f"{about} has a wrong reference; cleaning up")
