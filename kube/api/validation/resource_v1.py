"""Maps each resource.k8s.io/v1 (DRA) type to its validation rules."""

from collections.abc import Mapping
from typing import Final

from kube.api.helpers.resource_names import is_extended_resource_name
from kube.api.types import resource_v1
from kube.api.validation import device_fields, resource_claim, resource_slice
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.device_selectors import MAX_SELECTORS, validate_selector
from kube.api.validation.rules import KindValidators, make_update_validator_from_create
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_MAX_CONDITIONS: Final = 8


def validate_device_class(device_class: resource_v1.DeviceClass, field: Field) -> None:
    validate_object_meta(device_class.metadata, False, names.check_subdomain_unless_prefix, field)
    spec, at = device_class.spec, field.child("spec")

    def validate_config(value: resource_v1.DeviceClassConfiguration, place: Field) -> None:
        device_fields.validate_opaque_configuration(value.opaque, place)

    device_fields.validate_list(spec.selectors, at.child("selectors"), validate_selector, most=MAX_SELECTORS)
    device_fields.validate_list(
        spec.config, at.child("config"), validate_config, most=device_fields.MAX_CONFIGURATIONS
    )
    resource = spec.extended_resource_name
    if resource is not None and not is_extended_resource_name(resource):
        at.child("extendedResourceName").report_invalid(resource, "must be a valid extended resource name")


def validate_taint_rule(rule: resource_v1.DeviceTaintRule, field: Field) -> None:
    validate_object_meta(rule.metadata, False, names.name_is_dns_subdomain, field)
    selector, at = rule.spec.device_selector, field.child("spec", "deviceSelector")
    if selector is not None:
        if selector.driver is not None:
            device_fields.validate_driver(selector.driver, at.child("driver"))
        if selector.pool is not None:
            device_fields.validate_pool_name(selector.pool, at.child("pool"))
        if selector.device is not None:
            at.child("device").check(selector.device, names.check_dns1123_label)
    resource_slice.validate_taint(rule.spec.taint, field.child("spec", "taint"))


def validate_taint_rule_status(
    new: resource_v1.DeviceTaintRule, old: resource_v1.DeviceTaintRule, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    conditions, at = new.status.conditions, field.child("status", "conditions")
    validate_conditions(conditions, at)
    at.check_max_items(conditions, _MAX_CONDITIONS)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        resource_v1.DeviceClass: KindValidators(
            validate_device_class, make_update_validator_from_create(validate_device_class)
        ),
        resource_v1.DeviceTaintRule: KindValidators(
            validate_taint_rule,
            make_update_validator_from_create(validate_taint_rule),
            {"status": validate_taint_rule_status},
        ),
        resource_v1.ResourceClaim: KindValidators(
            resource_claim.validate_claim,
            resource_claim.validate_update,
            {"status": resource_claim.validate_claim_status_update},
        ),
        resource_v1.ResourceClaimTemplate: KindValidators(
            resource_claim.validate_template, resource_claim.validate_update
        ),
        resource_v1.ResourceSlice: KindValidators(
            resource_slice.validate_slice, resource_slice.validate_slice_update
        ),
    }
)
