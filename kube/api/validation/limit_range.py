"""Validates LimitRanges.

Source of the semantics: pkg/apis/core/validation; the API page "Limit Ranges".
"""

from collections.abc import Mapping
from typing import Final

from kube.api.helpers.resource_names import STORAGE, is_overcommit_allowed
from kube.api.types.core_v1 import LimitRange, LimitRangeItem
from kube.api.validation import resources
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta
from kube.apimachinery import names
from kube.apimachinery.field import GoNamedString
from kube.apimachinery.quantity import NANO, Quantity, parse_quantity

_TYPES: Final = ("Pod", "Container", "PersistentVolumeClaim")
_FORBIDDEN_FOR_POD_TYPE_MESSAGE: Final = "may not be specified when `type` is 'Pod'"


def validate_limit_range(limit_range: LimitRange, field: Field) -> None:
    validate_object_meta(limit_range.metadata, True, names.name_is_dns_subdomain, field)
    seen: set[str] = set()
    for at, item in field.child("spec", "limits").iter_items(limit_range.spec.limits):
        kind = GoNamedString(item.type)
        _validate_type(kind, at.child("type"))
        at.child("type").check_unique(kind, seen)
        _validate_item(item, at)


def _validate_type(name: str, field: Field) -> None:
    if complaints := names.check_label_key(name):
        field.report_invalid(name, *complaints)
    elif "/" not in name and name not in _TYPES:
        field.report_invalid(name, "must be a standard limit type or fully qualified")


def _validate_resource_names(item: LimitRangeItem, quantities: Mapping[str, Quantity], field: Field) -> None:
    for name in quantities:
        if item.type in ("Pod", "Container"):
            resources.validate_container_resource_name(name, field.key(name))
        else:
            resources.validate_resource_name(name, field.key(name))


def _validate_item(item: LimitRangeItem, field: Field) -> None:
    default, default_request = item.default, item.default_request
    _validate_resource_names(item, item.max, field.child("max"))
    _validate_resource_names(item, item.min, field.child("min"))
    if item.type == "Pod":
        for name, given in (("default", default), ("defaultRequest", default_request)):
            if given:
                field.child(name).forbidden(_FORBIDDEN_FOR_POD_TYPE_MESSAGE)
        default = default_request = {}
    else:
        _validate_resource_names(item, default, field.child("default"))
        _validate_resource_names(item, default_request, field.child("defaultRequest"))
    if item.type == "PersistentVolumeClaim" and STORAGE not in item.min and STORAGE not in item.max:
        detail = "either minimum or maximum storage value is required, but neither was provided"
        field.child("limits").required(detail)
    ratios = item.max_limit_request_ratio
    _validate_resource_names(item, ratios, field.child("maxLimitRequestRatio"))
    for name in dict.fromkeys((*item.max, *item.min, *default, *default_request, *ratios)):
        _validate_min_default_max_order(item, name, field, default.get(name), default_request.get(name))
        if (ratio := ratios.get(name)) is not None:
            _validate_limit_request_ratio(item, name, ratio, field.child("maxLimitRequestRatio").key(name))
        limit, request = default.get(name), default_request.get(name)
        if limit is None or request is None or is_overcommit_allowed(name):
            continue
        if parse_quantity(limit) != parse_quantity(request):
            detail = f"default value {limit} must equal to defaultRequest value {request} in {name}"
            field.child("defaultRequest").key(name).report_invalid(request, detail)


def _validate_min_default_max_order(
    item: LimitRangeItem, name: str, field: Field, default: Quantity | None, default_request: Quantity | None
) -> None:
    """Checks that min <= default request <= default <= max."""
    least, most = item.min.get(name), item.max.get(name)
    minimum, maximum = (least, "min value"), (most, "max value")
    request = (default_request, "default request value")
    for wire, bad, (low, low_name), (high, high_name) in (
        ("min", least, minimum, maximum),
        ("defaultRequest", default_request, minimum, request),
        ("defaultRequest", default_request, request, maximum),
        ("defaultRequest", default_request, request, (default, "default limit value")),
        ("default", least, minimum, (default, "default value")),
        ("default", most, (default, "default value"), maximum),
    ):
        if low is not None and high is not None and parse_quantity(low) > parse_quantity(high):
            field.child(wire).key(name).report_invalid(
                bad, f"{low_name} {low} is greater than {high_name} {high}"
            )


def _validate_limit_request_ratio(item: LimitRangeItem, name: str, ratio: Quantity, field: Field) -> None:
    amount = parse_quantity(ratio)
    if amount < NANO:
        field.report_invalid(ratio, f"ratio {ratio} is less than 1")
    least, most = item.min.get(name), item.max.get(name)
    if least is None or most is None or parse_quantity(least) == 0:
        return
    bound = parse_quantity(most) / parse_quantity(least)
    if amount / NANO > bound:
        field.report_invalid(ratio, f"ratio {ratio} is greater than max/min = {bound:f}")
