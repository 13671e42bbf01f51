"""Validates ServiceCIDRs and the IPAddresses allocated from them.

Source of the semantics: pkg/apis/networking/validation, KEP-1880.
"""

from kube.api.types.networking_v1 import IPAddress, ParentReference, ServiceCIDR
from kube.api.validation import checks
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.names import Complaints


def validate_ip_address(address: IPAddress, field: Field) -> None:
    validate_object_meta(address.metadata, False, _ip_address_name_errors, field)
    if address.spec.parent_ref is None:
        field.child("spec", "parentRef").required()
    else:
        _validate_parent(address.spec.parent_ref, field.child("spec", "parentRef"))


def _ip_address_name_errors(name: str, prefix: bool) -> Complaints:  # noqa: ARG001  # all name checks take `prefix`
    return checks.strict_ip_errors(name)


def _validate_parent(parent: ParentReference, field: Field) -> None:
    """Validates an IPAddress's parent reference. Its group may be empty, because Services belong to the core group."""
    field.check_attributes_if_set(parent, group=names.check_dns1123_subdomain)
    for at, value in field.iter_attribute_paths_and_values(parent, "resource", "name"):
        at.check_required(value, names.check_path_segment_name)
    field.check_attributes_if_set(parent, namespace=names.check_path_segment_name)


def validate_ip_address_update(new: IPAddress, old: IPAddress, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("spec").check_immutable(new.spec, old.spec, "parent_ref")


def validate_service_cidr(cidr: ServiceCIDR, field: Field) -> None:
    validate_object_meta(cidr.metadata, False, names.name_is_dns_subdomain, field)
    _validate_cidrs(cidr, field.child("spec", "cidrs"))


def _validate_cidrs(cidr: ServiceCIDR, field: Field) -> None:
    cidrs = cidr.spec.cidrs
    if not cidrs:
        field.required("at least one CIDR required")
    elif len(cidrs) > 2:
        field.report_invalid(cidr.spec, "may only hold up to 2 values")
    else:
        before = len(field.errors)
        field.validate_each_item(cidrs, checks.strict_cidr_errors)
        if len(cidrs) == 2 and len(field.errors) == before and not checks.is_dual_stack(cidrs):
            detail = (
                "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64"
            )
            field.report_invalid(cidrs, detail)


def validate_service_cidr_update(new: ServiceCIDR, old: ServiceCIDR, field: Field) -> None:
    """Existing CIDRs are immutable, but a CIDR of the other IP family may be added."""
    validate_object_meta_update(new.metadata, old.metadata, field)
    after, before = new.spec.cidrs, old.spec.cidrs
    if len(after) != len(before) and (len(before), len(after)) != (1, 2):
        field.child("spec", "cidrs").report_invalid(after, IMMUTABLE)
        return
    for i, text in enumerate(before):
        if after[i] != text:
            field.child("spec", "cidrs").index(i).report_invalid(after[i], IMMUTABLE)
    if len(after) > len(before):
        _validate_cidrs(new, field.child("spec", "cidrs"))
