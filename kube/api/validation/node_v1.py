"""Validates RuntimeClasses.

Source of the semantics: pkg/apis/node/validation, KEP-585, KEP-688 (overhead).
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import ResourceRequirements
from kube.api.types.node_v1 import RuntimeClass, Scheduling
from kube.api.validation.resources import validate_container_resources
from kube.api.validation.rules import KindValidators, chain_create_and_update_validators
from kube.api.validation.scheduling import validate_tolerations
from kube.api.validation_base import metadata
from kube.api.validation_base.field import Field
from kube.apimachinery import names


def validate_runtime_class(runtime_class: RuntimeClass, field: Field) -> None:
    metadata.validate_object_meta(
        runtime_class.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True
    )
    field.child("handler").check_required(runtime_class.handler, names.name_is_dns_label)
    if runtime_class.overhead is not None:
        limits = ResourceRequirements(limits=runtime_class.overhead.pod_fixed)
        validate_container_resources(limits, (), field.child("overhead"))
    if runtime_class.scheduling is not None:
        _validate_scheduling(runtime_class.scheduling, field.child("scheduling"))


def _validate_scheduling(scheduling: Scheduling, field: Field) -> None:
    metadata.validate_labels(scheduling.node_selector, field.child("nodeSelector"))
    tolerations, at = scheduling.tolerations, field.child("tolerations")
    validate_tolerations(tolerations, at)
    seen = set()
    for place, toleration in at.iter_items(tolerations):
        key = (toleration.key, toleration.operator, toleration.value, toleration.effect)
        if key in seen:
            place.duplicate(toleration)
        seen.add(key)


def validate_runtime_class_update(new: RuntimeClass, old: RuntimeClass, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    field.check_immutable(new, old, "handler")


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        RuntimeClass: KindValidators(
            validate_runtime_class,
            chain_create_and_update_validators(validate_runtime_class, validate_runtime_class_update),
        )
    }
)
