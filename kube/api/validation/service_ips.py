"""Validates a Service's cluster IPs and IP families, on create and on update.

Source of the semantics: pkg/apis/core/validation, KEP-563 (dual stack).
"""

from typing import Final

from kube.api.helpers.services import CLUSTER_IP_NONE, EXTERNAL_NAME
from kube.api.types.core_v1 import ServiceSpec
from kube.api.validation.checks import is_dual_stack, is_ipv6, make_legacy_ip_validator
from kube.api.validation_base.field import Field

_FAMILIES: Final = ("IPv4", "IPv6")
_POLICIES: Final = ("PreferDualStack", "RequireDualStack", "SingleStack")
_IMMUTABLE_ONCE_SET: Final = "may not change once set"


def is_headless(spec: ServiceSpec) -> bool:
    return spec.cluster_ips == (CLUSTER_IP_NONE,)


def validate_cluster_ips(spec: ServiceSpec, field: Field) -> None:
    if spec.type == EXTERNAL_NAME:
        return
    at, ips = field.child("clusterIPs"), spec.cluster_ips
    if spec.cluster_ip and not ips:
        at.required()
    elif spec.cluster_ip and ips[0] != spec.cluster_ip:
        at.report_invalid(ips, "first value must match `clusterIP`")
    elif not spec.cluster_ip and ips:
        at.report_invalid(ips, "must be empty when `clusterIP` is not specified")
    for i, family in enumerate(spec.ip_families):
        family_at = field.child("ipFamilies").index(i)
        family_at.check_enum(family, _FAMILIES)
        if family in spec.ip_families[:i]:
            family_at.duplicate(family)
    policy = spec.ip_family_policy
    field.child("ipFamilyPolicy").check_enum(policy, _POLICIES)
    before = len(field.errors)
    for i, ip in enumerate(ips):
        if i == 0 and ip == CLUSTER_IP_NONE:
            if len(ips) > 1:
                at.report_invalid(ips, "'None' must be the first and only value")
        else:
            at.index(i).check(ip, make_legacy_ip_validator(field))
    sound = len(field.errors) == before
    if len(ips) > 2:
        at.report_invalid(ips, "may only hold up to 2 values")
    if sound:
        _validate_cluster_ip_families(spec, at)


def _validate_cluster_ip_families(spec: ServiceSpec, field: Field) -> None:
    ips = spec.cluster_ips
    if len(ips) > 1 and not is_dual_stack(ips):
        field.report_invalid(ips, "may specify no more than one IP for each IP family")
    if is_headless(spec):
        return
    for i, (ip, family) in enumerate(zip(ips, spec.ip_families, strict=False)):
        if family in _FAMILIES and is_ipv6(ip) != (family == "IPv6"):
            article_family = f"an {family} value as indicated by `ipFamilies[{i}]`"
            field.index(i).report_invalid(ip, f"expected {article_family}")


def validate_cluster_ips_update(new: ServiceSpec, old: ServiceSpec, field: Field) -> None:
    """Validates a change of cluster IPs. The primary address may not change once it is set. The secondary
    address may be added or removed.
    """
    if EXTERNAL_NAME in (new.type, old.type) or (is_headless(new) and is_headless(old)):
        return
    at, after, before = field.child("clusterIPs"), new.cluster_ips, old.cluster_ips
    if len(before) == len(after):
        for i, ip in enumerate(before):
            if ip != after[i]:
                at.index(i).report_invalid(after, _IMMUTABLE_ONCE_SET)
        return
    if before and not after:
        at.index(0).report_invalid(after, "primary clusterIP can not be unset")
    if before and after and after[0] != before[0]:
        at.index(0).report_invalid(after, _IMMUTABLE_ONCE_SET)
    if len(before) > len(after) == 1:
        _require_single_stack(new, field, "secondary clusterIP")


def validate_ip_families_update(new: ServiceSpec, old: ServiceSpec, field: Field) -> None:
    if EXTERNAL_NAME in (new.type, old.type) or is_headless(new) or is_headless(old):
        return
    at, after, before = field.child("ipFamilies").index(0), new.ip_families, old.ip_families
    if len(before) == len(after):
        for i, family in enumerate(before):
            if family != after[i]:
                at.report_invalid(after, _IMMUTABLE_ONCE_SET)
        return
    if len(before) > len(after) and not new.cluster_ips:
        at.report_invalid(after, "primary ipFamily can not be unset")
    if before and after and after[0] != before[0]:
        at.report_invalid(new.cluster_ips, _IMMUTABLE_ONCE_SET)
    if len(before) > len(after) == 1:
        _require_single_stack(new, field, "secondary ipFamily")


def _require_single_stack(spec: ServiceSpec, field: Field, what: str) -> None:
    if spec.ip_family_policy != "SingleStack":
        detail = f"must be set to 'SingleStack' when releasing the {what}"
        field.child("ipFamilyPolicy").report_invalid(spec.ip_family_policy, detail)
