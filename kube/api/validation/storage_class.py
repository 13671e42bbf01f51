"""Validates StorageClasses and VolumeAttributesClasses.

Source of the semantics: pkg/apis/storage/validation, pkg/apis/core/validation (topology selectors), KEP-3751.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.types.core_v1 import TopologySelectorLabelRequirement, TopologySelectorTerm
from kube.api.types.storage_v1 import StorageClass, VolumeAttributesClass
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

MAX_PARAMETERS: Final = 512
MAX_PARAMETERS_SIZE: Final = 256 * 1024
"""The maximum total size of all keys and values, in bytes."""
_RECLAIM_POLICIES: Final = ("Delete", "Retain")
_BINDING_MODES: Final = ("Immediate", "WaitForFirstConsumer")


def validate_storage_class(storage_class: StorageClass, field: Field) -> None:
    validate_object_meta(storage_class.metadata, False, names.name_is_dns_subdomain, field)
    _validate_provisioner(storage_class.provisioner, field.child("provisioner"))
    _validate_parameters(storage_class.parameters, True, field.child("parameters"))
    policy = storage_class.reclaim_policy
    field.child("reclaimPolicy").check_enum(policy or None, _RECLAIM_POLICIES)
    field.check_enum_attributes(storage_class, volume_binding_mode=_BINDING_MODES)
    _validate_topologies(storage_class.allowed_topologies, field.child("allowedTopologies"))


def validate_storage_class_update(new: StorageClass, old: StorageClass, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.check_immutable(new, old, "parameters", "provisioner", "reclaim_policy", "volume_binding_mode")


def _validate_provisioner(provisioner: str, field: Field) -> None:
    if provisioner:
        field.check(provisioner.lower(), names.check_label_key)
    else:
        field.required()


def _validate_parameters(parameters: Mapping[str, str], may_be_empty: bool, field: Field) -> None:
    if len(parameters) > MAX_PARAMETERS:
        field.too_long(MAX_PARAMETERS)
        return
    size = 0
    for key, value in parameters.items():
        if not key:
            field.report_invalid(key, "field can not be empty.")
        size += len(key.encode()) + len(value.encode())
    if size > MAX_PARAMETERS_SIZE:
        field.too_long(MAX_PARAMETERS_SIZE)
    if not may_be_empty and not parameters:
        field.required("must contain at least one key/value pair")


def _validate_topologies(terms: Sequence[TopologySelectorTerm], field: Field) -> None:
    # `seen` starts with the empty term, because Kubernetes reports even the first empty term as a duplicate.
    seen: list[dict[str, frozenset[str]]] = [{}]
    for term_field, term in field.iter_items(terms):
        at = term_field.child("matchLabelExpressions")
        keys: dict[str, frozenset[str]] = {}
        for requirement_field, requirement in at.iter_items(term.match_label_expressions):
            _validate_requirement(requirement, requirement_field)
            if requirement.key in keys:
                requirement_field.child("key").duplicate(requirement.key)
            keys[requirement.key] = frozenset(requirement.values)
        if keys in seen:
            at.duplicate("")
        seen.append(keys)


def _validate_requirement(requirement: TopologySelectorLabelRequirement, field: Field) -> None:
    values, at = requirement.values, field.child("values")
    if not values:
        at.required()
    for i, value in enumerate(values):
        if value in values[:i]:
            at.index(i).duplicate(value)
    field.child("key").check(requirement.key, names.check_label_key)


def validate_attributes_class(attributes: VolumeAttributesClass, field: Field) -> None:
    validate_object_meta(attributes.metadata, False, names.name_is_dns_subdomain, field)
    _validate_provisioner(attributes.driver_name, field.child("driverName"))
    _validate_parameters(attributes.parameters, False, field.child("parameters"))


def validate_attributes_class_update(
    new: VolumeAttributesClass, old: VolumeAttributesClass, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    if new.driver_name != old.driver_name:
        field.child("driverName").forbidden("updates to driverName are forbidden.")
    if new.parameters != old.parameters:
        field.child("parameters").forbidden("updates to parameters are forbidden.")
    validate_attributes_class(new, field)
