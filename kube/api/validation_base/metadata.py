"""Validates ObjectMeta: names, labels, annotations, owner references, finalizers and immutable fields.

Source of the semantics: k8s.io/apimachinery/pkg/api/validation (objectmeta.go).
"""

from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import Final

from kube.api.validation_base.field import COST_PER_ITEM, Field, passes_validation
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ManagedFieldsEntry, ObjectMeta, OwnerReference
from kube.apimachinery.names import NameCheck
from kube.base.cache import memoize, memoize_recent_calls
from kube.base.concurrency.cost import charge_loop_work_budget

TOTAL_ANNOTATIONS_SIZE: Final = 256 * 1024
"""The maximum total size of all keys and values, in bytes."""
_FIELD_MANAGER_MAX: Final = 128
_SUBRESOURCE_MAX: Final = 256
_ORPHAN: Final = "orphan"
_FOREGROUND: Final = "foregroundDeletion"
_STANDARD_FINALIZERS: Final = frozenset(("kubernetes", _ORPHAN, _FOREGROUND))
_get_checked_entry_fields: Final = attrgetter("operation", "fields_type", "manager", "subresource")


def validate_labels(labels: Mapping[str, str], field: Field) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(labels))
    for key, value in labels.items():
        if complaints := names.check_label_key(key):
            field.report_invalid(key, *complaints)
        if complaints := names.check_label_value(value):
            field.report_invalid(value, *complaints)


def validate_annotations(annotations: Mapping[str, str], field: Field) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(annotations))
    size = 0
    for key, value in annotations.items():
        if complaints := names.check_label_key(key.lower()):
            field.report_invalid(key, *complaints)
        size += len(key) + (len(value) if value.isascii() else len(value.encode(errors="surrogatepass")))
    if size > TOTAL_ANNOTATIONS_SIZE:
        field.too_long(TOTAL_ANNOTATIONS_SIZE)


def validate_owner_references(references: Sequence[OwnerReference], field: Field) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(references))
    controller = ""
    for reference in references:
        _validate_owner_reference(reference, field)
        if reference.controller:
            current = f"{reference.kind}/{reference.name}"
            if controller:
                detail = (
                    'Only one reference can have Controller set to true. Found "true" in references for'
                    f" {controller} and {current}"
                )
                field.report_invalid(references, detail)
            else:
                controller = current


def _validate_owner_reference(reference: OwnerReference, field: Field) -> None:
    group, _, version = reference.api_version.rpartition("/")
    for name, value, given, detail in (
        ("apiVersion", version, reference.api_version, "version must not be empty"),
        ("kind", reference.kind, reference.kind, "must not be empty"),
        ("name", reference.name, reference.name, "must not be empty"),
        ("uid", reference.uid, reference.uid, "must not be empty"),
    ):
        if not value:
            field.child(name).report_invalid(given, detail)
    if (group, version, reference.kind) == ("", "v1", "Event"):
        field.report_invalid(reference, "/v1, Kind=Event is disallowed from being an owner")


def validate_finalizers(finalizers: Sequence[str], field: Field) -> None:
    for finalizer in finalizers:
        if complaints := names.check_label_key(finalizer):
            field.report_invalid(finalizer, *complaints)
    if _ORPHAN in finalizers and _FOREGROUND in finalizers:
        field.report_invalid(finalizers, f"finalizer {_ORPHAN} and {_FOREGROUND} cannot be both set")


def validate_kube_finalizer_name(finalizer: str, field: Field) -> None:
    """A finalizer without a domain prefix must be one of the standard Kubernetes finalizers."""
    if "/" not in finalizer and finalizer not in _STANDARD_FINALIZERS:
        field.report_invalid(finalizer, "name is neither a standard finalizer name nor is it fully qualified")


def validate_managed_fields(entries: Sequence[ManagedFieldsEntry], field: Field) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(entries))
    for index, values in enumerate(map(_get_checked_entry_fields, entries)):
        if not _is_valid_entry(values):
            _validate_entry(*values, field.index(index))


@memoize(1024)
def _is_valid_entry(values: tuple[str, str, str, str]) -> bool:
    return passes_validation(_validate_entry, *values)


def _validate_entry(operation: str, fields_type: str, manager: str, subresource: str, field: Field) -> None:
    if operation not in ("Apply", "Update"):
        field.child("operation").report_invalid(operation, "must be `Apply` or `Update`")
    if fields_type and fields_type != "FieldsV1":
        field.child("fieldsType").report_invalid(fields_type, "must be `FieldsV1`")
    validate_field_manager(manager, field.child("manager"))
    field.child("subresource").check_max_bytes(subresource, _SUBRESOURCE_MAX)


def validate_field_manager(manager: str, field: Field) -> None:
    if names.exceeds_utf8_byte_limit(manager, _FIELD_MANAGER_MAX):
        field.too_long(_FIELD_MANAGER_MAX)
    if manager.isprintable():
        return
    position = 0
    for char in manager:
        if not char.isprintable():
            field.report_invalid(manager, f"invalid character U+{ord(char):04X} (at position {position})")
        position += len(char.encode(errors="surrogatepass"))


def _validate_labels_and_annotations(meta: ObjectMeta, field: Field) -> None:
    labels, annotations = meta.labels, meta.annotations
    if not _are_labels_valid(labels, annotations):
        validate_labels(labels, field.child("labels"))
        validate_annotations(annotations, field.child("annotations"))


@memoize_recent_calls
def _are_labels_valid(labels: Mapping[str, str], annotations: Mapping[str, str]) -> bool:
    """Returns whether the labels and annotations are valid. The result is cached, because the pods of one
    template have equal labels.
    """
    return passes_validation(validate_labels, labels) and passes_validation(validate_annotations, annotations)


def _validate_metadata_lists(meta: ObjectMeta, any_finalizer: bool, field: Field) -> None:
    if meta.owner_references:
        validate_owner_references(meta.owner_references, field.child("ownerReferences"))
    if meta.finalizers:
        validate_finalizers(meta.finalizers, field.child("finalizers"))
    _validate_managers_and_finalizers(meta, any_finalizer, field)


@memoize_recent_calls
def _are_metadata_lists_valid(
    owners: tuple[OwnerReference, ...],
    finalizers: tuple[str, ...],
    managed_fields: tuple[ManagedFieldsEntry, ...],
    any_finalizer: bool,
) -> bool:
    """Returns whether the owner references, finalizers and managed fields are valid. The result is cached,
    because objects created together often have the same values.
    """
    meta = ObjectMeta(owner_references=owners, finalizers=finalizers, managed_fields=managed_fields)
    return passes_validation(_validate_metadata_lists, meta, any_finalizer)


def _validate_managers_and_finalizers(meta: ObjectMeta, any_finalizer: bool, field: Field) -> None:
    if meta.managed_fields:
        validate_managed_fields(meta.managed_fields, field.child("managedFields"))
    if meta.finalizers and not any_finalizer:
        for at, finalizer in field.child("finalizers").iter_items(meta.finalizers):
            validate_kube_finalizer_name(finalizer, at)


def validate_object_meta(
    meta: ObjectMeta,
    namespaced: bool,
    name_check: NameCheck,
    field: Field,
    *,
    any_finalizer: bool = False,
) -> None:
    """Validates the metadata of a new object, whose name has already been generated if it has a generateName.

    ``name_check`` validates the name, e.g. ``names.name_is_dns_subdomain``. ``any_finalizer`` is True for the
    few kinds that accept non-standard finalizers without a domain prefix.
    """
    field = field.child("metadata")
    if meta.generate_name and (complaints := name_check(meta.generate_name, True)):
        field.child("generateName").report_invalid(meta.generate_name, *complaints)
    if not meta.name:
        field.child("name").required("name or generateName is required")
    elif complaints := name_check(meta.name, False):
        field.child("name").report_invalid(meta.name, *complaints)
    if namespaced:
        if not meta.namespace:
            field.child("namespace").required()
        elif complaints := names.name_is_dns_label(meta.namespace, False):
            field.child("namespace").report_invalid(meta.namespace, *complaints)
    elif meta.namespace:
        field.child("namespace").forbidden("not allowed on this type")
    if meta.generation < 0:
        field.child("generation").check_non_negative(meta.generation)
    if meta.labels or meta.annotations:
        _validate_labels_and_annotations(meta, field)
    if not _are_metadata_lists_valid(
        meta.owner_references, meta.finalizers, meta.managed_fields, any_finalizer
    ):
        _validate_metadata_lists(meta, any_finalizer, field)


_IMMUTABLE_FIELDS: Final = frozendict(
    {
        "name": "name",
        "namespace": "namespace",
        "uid": "uid",
        "creation_timestamp": "creationTimestamp",
        "deletion_timestamp": "deletionTimestamp",
        "deletion_grace_period_seconds": "deletionGracePeriodSeconds",
    }
)
_IMMUTABLE: Final = attrgetter(*_IMMUTABLE_FIELDS)


def validate_object_meta_update(
    new: ObjectMeta, old: ObjectMeta, field: Field, *, any_finalizer: bool = False
) -> None:
    """Validates the metadata of an update."""
    field = field.child("metadata")
    if old.deletion_timestamp is not None:
        _validate_no_new_finalizers(new.finalizers, old.finalizers, field.child("finalizers"))
    if not new.resource_version:
        field.child("resourceVersion").report_invalid("", "must be specified for an update")
    if new.generation < old.generation:
        field.child("generation").report_invalid(new.generation, "must not be decremented")
    values, before = _IMMUTABLE(new), _IMMUTABLE(old)
    if values != before:
        for name, value, old_value in zip(_IMMUTABLE_FIELDS.values(), values, before, strict=True):
            if value != old_value:
                field.child(name).check_immutable(value, old_value)
    # Check even unchanged labels and annotations. A Binding may have copied invalid ones to a stored pod.
    if new.labels or new.annotations:
        _validate_labels_and_annotations(new, field)
    if new.owner_references != old.owner_references:
        validate_owner_references(new.owner_references, field.child("ownerReferences"))
    _validate_managers_and_finalizers(new, any_finalizer, field)


def _validate_no_new_finalizers(new: Sequence[str], old: Sequence[str], field: Field) -> None:
    added = sorted(set(new).difference(old))
    if added:
        listed = ", ".join(map(quote, added))
        detail = f"no new finalizers can be added if the object is being deleted, found new finalizers []string{{{listed}}}"
        field.forbidden(detail)


def validate_template_metadata(meta: ObjectMeta, field: Field, uid: str = "uID") -> None:
    """Rejects all metadata except labels and annotations in a PVC or ResourceClaim template. ``uid`` is the
    name that errors use for the UID field, to match upstream's spelling.
    """
    validate_annotations(meta.annotations, field.child("annotations"))
    validate_labels(meta.labels, field.child("labels"))
    others = (name for name in meta.__struct_fields__ if name not in ("labels", "annotations"))
    for at, value in field.iter_attribute_paths_and_values(meta, *others):
        if value:
            (field.child(uid) if at.name == "uid" else at).forbidden("cannot be set")
