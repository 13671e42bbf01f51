"""Validates StorageVersionMigrations.

Source of the semantics: pkg/apis/storagemigration/validation, KEP-4192.
"""

import re
from collections.abc import Mapping
from typing import Final

from kube.api.types.storagemigration_v1 import StorageVersionMigration
from kube.api.validation.conditions import validate_conditions
from kube.api.validation.rules import KindValidators
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.meta.accessor import has_condition


def _validate_migration(migration: StorageVersionMigration, field: Field) -> None:
    validate_object_meta(migration.metadata, False, names.name_is_dns_subdomain, field)
    target, field = migration.spec.resource, field.child("spec", "resource")
    if not target.resource:
        field.child("resource").required("resource is required to be set")
    elif complaints := names.check_dns1035_label(target.resource):
        field.child("resource").report_invalid(target.resource, ",".join(complaints))
    if target.group and (complaints := names.check_dns1123_subdomain(target.group)):
        field.child("group").report_invalid(target.group, ",".join(complaints))


def _validate_update(new: StorageVersionMigration, old: StorageVersionMigration, field: Field) -> None:
    if new.spec != old.spec:  # earlier releases stored any spec
        _validate_migration(new, field)
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.check_immutable(new, old, "spec")


def _validate_status_update(new: StorageVersionMigration, old: StorageVersionMigration, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    version, at = new.status.resource_version, field.child("status", "resourceVersion")
    if version and not re.fullmatch("[1-9][0-9]*", version):
        at.report_invalid(version, f"resource version is not well formed: {version}")
    if old.status.resource_version:
        at.check_immutable(version, old.status.resource_version)
    conditions, at = new.status.conditions, field.child("status", "conditions")
    validate_conditions(conditions, at)
    if has_condition(conditions, "Succeeded") and has_condition(conditions, "Failed"):
        at.report_invalid(conditions, "Both success and failed conditions cannot be true at the same time")
    for outcome, name in (("Succeeded", "Success"), ("Failed", "Failed")):
        if has_condition(old.status.conditions, outcome) and not has_condition(conditions, outcome):
            at.report_invalid(conditions, f"{name} condition cannot be set to false once it is true")


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        StorageVersionMigration: KindValidators(
            _validate_migration, _validate_update, {"status": _validate_status_update}
        ),
    }
)
