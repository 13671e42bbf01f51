"""Defaults and validates a Service's ipFamilyPolicy and ipFamilies.

Source of the semantics: pkg/registry/core/service/storage/alloc.go (initIPFamilyFields); KEP-563.
"""

from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.services import CLUSTER_IP_NONE, EXTERNAL_NAME
from kube.api.releases.features import EnabledFeatureGates
from kube.api.types.core_v1 import ServiceSpec
from kube.api.validation.checks import is_ipv6
from kube.api.validation.service_ips import validate_cluster_ips
from kube.api.validation_base.field import Field
from kube.apimachinery.errors import invalid as invalid_object
from kube.apimachinery.field import FieldError, Path, invalid

IPV4: Final = "IPv4"
IPV6: Final = "IPv6"
SINGLE: Final = "SingleStack"
PREFER_DUAL: Final = "PreferDualStack"
REQUIRE_DUAL: Final = "RequireDualStack"
_SPEC: Final = Path("spec")
_POLICY: Final = _SPEC.child("ipFamilyPolicy")


def default_ip_families(
    spec: ServiceSpec,
    old: ServiceSpec | None,
    name: str,
    configured: tuple[str, ...],
    features: EnabledFeatureGates,
) -> ServiceSpec:
    """Returns the spec with ipFamilyPolicy and ipFamilies defaulted. ``configured`` lists the cluster's IP
    families, primary first.

    Raises ApiError (422).
    """
    if spec.type == EXTERNAL_NAME or (old is not None and _is_unchanged_prefer_dual_stack(spec, old)):
        return spec
    headless = spec.cluster_ip == CLUSTER_IP_NONE
    selectorless = headless and not spec.selector
    policy = spec.ip_family_policy
    if policy is None and old is not None:
        policy = old.ip_family_policy
    if policy is None:
        policy = REQUIRE_DUAL if selectorless else SINGLE
    spec = replace(spec, ip_family_policy=policy)
    errors = _cluster_ip_errors(spec, features)
    if errors and old is not None:
        # An address that was stored without StrictIPCIDRValidation stays valid.
        known = _cluster_ip_errors(old, features)
        errors = [each for each in errors if each not in known]
    if errors:
        raise invalid_object("Service", name, errors)
    changes: dict[str, Any] = _single_stack_downgrade_changes(spec, old, policy, errors)
    families = _infer_ip_families(replace(spec, **changes), configured, errors)
    if errors:
        raise invalid_object("Service", name, errors)
    if not selectorless:
        _check_families_configured(policy, families, configured, errors)
    if errors:
        raise invalid_object("Service", name, errors)
    families = families or configured[:1]
    if len(families) == 1 and policy != SINGLE and (selectorless or len(configured) == 2):
        families = (*families, IPV6 if families[0] == IPV4 else IPV4)
    return replace(spec, **{**changes, "ip_families": families})


def _is_unchanged_prefer_dual_stack(spec: ServiceSpec, old: ServiceSpec) -> bool:
    """Returns whether an update leaves the IP settings of a PreferDualStack Service unchanged. Such an update
    must not upgrade the Service to dual-stack.
    """
    return spec.ip_family_policy == PREFER_DUAL and all(
        getattr(spec, name) == getattr(old, name)
        for name in ("type", "ip_family_policy", "cluster_ips", "ip_families")
    )


def _single_stack_downgrade_changes(
    spec: ServiceSpec, old: ServiceSpec | None, policy: str, errors: list[FieldError]
) -> dict[str, Any]:
    """Returns the spec changes that remove the second cluster IP and IP family when a Service switches to
    SingleStack. A field that the client changed itself is left alone.
    """
    changes: dict[str, Any] = {}
    ips, families = spec.cluster_ips, spec.ip_families
    if policy != SINGLE:
        release = "must be 'SingleStack' to release the secondary {}"
        if old is not None and 0 < len(ips) < len(old.cluster_ips):
            errors.append(invalid(_POLICY, policy, release.format("cluster IP")))
        if old is not None and 0 < len(families) < len(old.ip_families):
            errors.append(invalid(_POLICY, policy, release.format("IP family")))
        return changes
    if old is not None and ips == old.cluster_ips and len(ips) > 1:
        changes["cluster_ips"] = ips = ips[:1]
    if old is not None and families == old.ip_families and len(families) > 1:
        changes["ip_families"] = families = families[:1]
    both = "must be 'RequireDualStack' or 'PreferDualStack' when multiple {} are specified"
    if len(ips) == 2:
        errors.append(invalid(_POLICY, policy, both.format("cluster IPs")))
    if len(families) == 2:
        errors.append(invalid(_POLICY, policy, both.format("IP families")))
    return changes


def _infer_ip_families(
    spec: ServiceSpec, configured: tuple[str, ...], errors: list[FieldError]
) -> tuple[str, ...]:
    """Returns spec.ipFamilies, extended with the families of the specified cluster IPs."""
    families = spec.ip_families
    for at, ip in enumerate(spec.cluster_ips):
        if ip == CLUSTER_IP_NONE:
            break
        if at < len(families):
            continue
        family = IPV6 if is_ipv6(ip) else IPV4
        if family not in configured:
            where = _SPEC.child("clusterIPs").index(at)
            errors.append(invalid(where, spec.cluster_ips, f"{family} is not configured on this cluster"))
        else:
            families = (*families, family)
    return families


def _check_families_configured(
    policy: str, families: tuple[str, ...], configured: tuple[str, ...], errors: list[FieldError]
) -> None:
    if policy == REQUIRE_DUAL and len(configured) < 2:
        why = "this cluster is not configured for dual-stack services"
        errors.append(invalid(_POLICY, policy, why))
    for at, family in enumerate(families):
        if family not in configured:
            where = _SPEC.child("ipFamilies").index(at)
            errors.append(invalid(where, family, "not configured on this cluster"))


def _cluster_ip_errors(spec: ServiceSpec, features: EnabledFeatureGates) -> list[FieldError]:
    field = Field(features=features)
    validate_cluster_ips(spec, field.child("spec"))
    return field.errors
