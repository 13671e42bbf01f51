"""Validates Namespaces and their status and finalize subresources.

Source of the semantics: pkg/apis/core/validation; the API page "Namespaces".
"""

from kube.api.types.core_v1 import Namespace
from kube.api.validation_base import metadata
from kube.api.validation_base.field import Field
from kube.apimachinery import names


def _validate_finalizer(finalizer: str, field: Field) -> None:
    field.check(finalizer, names.check_label_key)
    metadata.validate_kube_finalizer_name(finalizer, field)


def validate_namespace(namespace: Namespace, field: Field) -> None:
    metadata.validate_object_meta(namespace.metadata, False, names.name_is_dns_label, field)
    for finalizer in namespace.spec.finalizers:
        _validate_finalizer(finalizer, field.child("spec", "finalizers"))


def validate_namespace_status_update(new: Namespace, old: Namespace, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    deleted = new.metadata.deletion_timestamp is not None
    phase, state = ("Terminating", "not empty") if deleted else ("Active", "empty")
    if new.status.phase != phase:
        at = field.child("status", "Phase")
        at.report_invalid(new.status.phase, f"may only be '{phase}' if `deletionTimestamp` is {state}")


def validate_namespace_finalize_update(new: Namespace, old: Namespace, field: Field) -> None:
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("spec", "finalizers").validate_each(new.spec.finalizers, _validate_finalizer)
