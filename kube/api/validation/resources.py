"""Validates resource names, quantities, and the requests and limits of containers and pods.

Source of the semantics: pkg/apis/core/validation, the API page "Resource Management for Pods and Containers".
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from kube.api.helpers import resource_names
from kube.api.helpers.resources import container_limits, sum_container_requests
from kube.api.types.core_v1 import PodSpec, ResourceClaim, ResourceRequirements
from kube.api.validation import checks
from kube.api.validation_base.field import NEGATIVE, Field, passes_validation
from kube.apimachinery import names
from kube.apimachinery.quantity import NANO, Quantity, format_quantity, parse_quantity, quantity_format, value
from kube.base.cache import memoize

_CACHE_SIZE: Final = 8192

ResourceNameRule = Callable[[str, Field], None]


@memoize(_CACHE_SIZE)
def resource_name_errors(name: str) -> tuple[str, ...]:
    if complaints := names.check_label_key(name):
        return complaints
    if "/" not in name and not resource_names.is_standard_resource_name(name):
        return ("must be a standard resource type or fully qualified",)
    return ()


@memoize(_CACHE_SIZE)
def container_resource_name_errors(name: str) -> tuple[str, ...]:
    complaints = resource_name_errors(name)
    if "/" not in name:
        if not resource_names.is_standard_container_resource(name):
            return (*complaints, "must be a standard resource for containers")
    elif not resource_names.is_native_resource(name) and not resource_names.is_extended_resource_name(name):
        return (*complaints, "doesn't follow extended resource name standard")
    return complaints


def validate_resource_name(name: str, field: Field) -> None:
    field.report_invalid(name, *resource_name_errors(name), named=True)


def validate_container_resource_name(name: str, field: Field) -> None:
    field.report_invalid(name, *container_resource_name_errors(name), named=True)


def _validate_pod_resource_name(name: str, field: Field) -> None:
    if complaints := resource_name_errors(name):
        field.report_invalid(name, *complaints, named=True)
    elif not resource_names.is_pod_level_resource(name):
        field.add_not_supported_error(name, resource_names.POD_LEVEL_RESOURCES)


@memoize(_CACHE_SIZE)
def _quantity_errors(name: str, quantity: Quantity) -> tuple[str, ...]:
    amount = parse_quantity(quantity)
    negative = (NEGATIVE,) if amount < 0 else ()
    return (
        (*negative, checks.NOT_INTEGER)
        if amount % NANO and resource_names.is_integer_resource(name)
        else negative
    )


def validate_resource_quantity(name: str, quantity: Quantity, field: Field) -> None:
    """Requires a non-negative quantity, which must be an integer for countable resources."""
    if complaints := _quantity_errors(name, quantity):
        field.report_invalid(quantity, *complaints)


def validate_positive_quantity(quantity: Quantity, field: Field) -> bool:
    """Reports an error and returns False unless the quantity is positive."""
    if parse_quantity(quantity) > 0:
        return True
    field.report_invalid(quantity, checks.NOT_POSITIVE)
    return False


def validate_quantity_not_negative(quantity: Quantity, field: Field) -> bool:
    """Reports an error and returns False if the quantity, rounded to an integer, is negative."""
    if value(quantity) >= 0:
        return True
    field.report_invalid(value(quantity), "must be a valid resource quantity")
    return False


def validate_container_resources(
    requirements: ResourceRequirements, claim_names: Collection[str], field: Field
) -> None:
    limits, requests = requirements.limits, requirements.requests
    if (limits or requests) and not _are_requirements_valid(tuple(limits.items()), tuple(requests.items())):
        _validate_requirements(requirements, validate_container_resource_name, field)
    if requirements.claims:
        _validate_claims(requirements.claims, claim_names, field.child("claims"))


@memoize(4096)
def _are_requirements_valid(
    limits: tuple[tuple[str, Quantity], ...], requests: tuple[tuple[str, Quantity], ...]
) -> bool:
    """Returns whether the requests and limits are valid. Cached, because most containers share a few combinations."""
    requirements = ResourceRequirements(limits=dict(limits), requests=dict(requests))
    return passes_validation(_validate_requirements, requirements, validate_container_resource_name)


def _validate_requirements(
    requirements: ResourceRequirements, name_rule: ResourceNameRule, field: Field
) -> None:
    limits, requests = requirements.limits, requirements.requests
    limits_path, requests_path = field.child("limits"), field.child("requests")
    for name, quantity in limits.items():
        name_rule(name, limits_path.key(name))
        validate_resource_quantity(name, quantity, limits_path.key(name))
        _validate_huge_pages(name, quantity, limits_path)
    for name, quantity in requests.items():
        name_rule(name, requests_path.key(name))
        validate_resource_quantity(name, quantity, requests_path.key(name))
        if name in limits:
            _validate_request_against_limit(name, quantity, limits[name], requests_path)
        _validate_huge_pages(name, quantity, requests_path)
        if name not in limits and not resource_names.is_overcommit_allowed(name):
            limits_path.required("Limit must be set for non overcommitable resources")
    if "cpu" in limits or "memory" in limits or "cpu" in requests or "memory" in requests:
        return
    if any(map(resource_names.is_huge_page_resource, limits)) or any(
        map(resource_names.is_huge_page_resource, requests)
    ):
        field.forbidden("HugePages require cpu or memory")


def _validate_huge_pages(name: str, quantity: Quantity, field: Field) -> None:
    if resource_names.is_huge_page_resource(name) and not resource_names.is_whole_number_of_huge_pages(
        name, quantity
    ):
        field.key(name).report_invalid(quantity, f"{quantity} is not positive integer multiple of {name}")


def _validate_request_against_limit(name: str, quantity: Quantity, limit: Quantity, field: Field) -> None:
    amount, most = parse_quantity(quantity), parse_quantity(limit)
    if amount == most:
        return
    if not resource_names.is_overcommit_allowed(name):
        field.report_invalid(quantity, f"must be equal to {name} limit of {limit}")
    elif amount > most:
        field.report_invalid(quantity, f"must be less than or equal to {name} limit of {limit}")


def _validate_claims(claims: Sequence[ResourceClaim], claim_names: Collection[str], field: Field) -> None:
    seen: set[str] = set()
    for at, claim in field.iter_items(claims):
        if not claim.name:
            at.required()
            continue
        _validate_claim(claim, seen, at)
        if claim.name not in claim_names:
            detail = "must be one of the names in pod.spec.resourceClaims"
            known = f": {', '.join(sorted(claim_names))}" if claim_names else " which is empty"
            at.not_found(claim.name, detail + known)


def _validate_claim(claim: ResourceClaim, seen: set[str], field: Field) -> None:
    """Validates a container's reference to a ResourceClaim. The container may name either the whole claim or
    individual requests, each only once.
    """
    if claim.name in seen:
        field.duplicate(claim.name)
        return
    key = claim.name
    if claim.request:
        field.child("request").check(claim.request, names.check_dns1123_label)
        key = f"{claim.name}/{claim.request}"
    if key in seen:
        field.duplicate(key)
    elif not claim.request and any(other.startswith(f"{claim.name}/") for other in seen):
        field.duplicate(claim.name)
    seen.add(key)


def validate_pod_level_resources(spec: PodSpec, claim_names: Collection[str], field: Field) -> None:
    """Validates pod-level resources against the resources of the containers (KEP-2837)."""
    stated = spec.resources
    if stated is None:
        return
    if spec.os is not None and spec.os.name == "windows":
        field.forbidden("may not be set for a windows pod")
        return
    if stated.claims:
        field.child("claims").forbidden("claims may not be set for Resources at pod-level")
    _validate_requirements(stated, _validate_pod_resource_name, field)
    if stated.claims:
        _validate_claims(stated.claims, claim_names, field.child("claims"))
    pages = {
        name: amount
        for name, amount in container_limits(spec).items()
        if resource_names.is_huge_page_resource(name)
    }
    _validate_pod_covers_container_sum(
        spec, "requests", sum_container_requests(spec), field.child("requests")
    )
    _validate_pod_covers_container_sum(spec, "limits", pages, field.child("limits"))
    for container_field, container in field.child("containers").iter_items(spec.containers):
        for name, limit in container.resources.limits.items():
            most = stated.limits.get(name)
            if most is not None and parse_quantity(limit) > parse_quantity(most):
                at = container_field.key(name).child("limits")
                at.report_invalid(limit, f"must be less than or equal to pod limits of {most}")


def _validate_pod_covers_container_sum(
    spec: PodSpec, what: str, amounts: Mapping[str, int], field: Field
) -> None:
    """Checks that the pod-level requests or limits are at least ``amounts``, the totals of the containers.
    ``what`` is "requests" or "limits".
    """
    stated: Mapping[str, Quantity] = getattr(spec.resources, what)
    if what == "requests" and "1.34" not in field.features:  # 1.33 treats a missing request as zero
        stated = {**dict.fromkeys(amounts, Quantity("0")), **stated}
    containers = (*spec.containers, *spec.init_containers)
    for name, amount in amounts.items():
        if name in stated and amount > parse_quantity(stated[name]):
            first = next(each for each in containers if name in getattr(each.resources, what))
            total = format_quantity(amount, quantity_format(getattr(first.resources, what)[name]))
            detail = f"must be greater than or equal to aggregate container {what} of {total}"
            field.key(name).report_invalid(stated[name], detail)
