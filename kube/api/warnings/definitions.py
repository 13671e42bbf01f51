"""Warnings for CRDs, webhook configurations and admission policies."""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.helpers.reviews import REVIEWS
from kube.api.types import admissionregistration_v1 as admission
from kube.api.types.apiextensions_v1 import CustomResourceDefinition, JSONSchemaProps
from kube.api.validation_base.field import Field
from kube.api.warnings.kinds import KindWarningChecks, build_warning_checks, use_check_on_create_and_update
from kube.apimachinery.gofmt import quote

_FORMATS: Final[Mapping[str, frozenset[str]]] = frozendict({
    "string": frozenset(
        (
            "bsonobjectid", "uri", "email", "hostname", "ipv4", "ipv6", "cidr", "mac", "uuid", "uuid3", "uuid4", "uuid5",
            "isbn", "isbn10", "isbn13", "creditcard", "ssn", "hexcolor", "rgbcolor", "byte", "password", "date",
            "duration", "datetime", "k8sshortname", "k8slongname",
        )
    ),
    "integer": frozenset(("int32", "int64")),
    "number": frozenset(("float", "double")),
})  # fmt: skip
"""The recognized formats for each schema type. String formats are listed without dashes."""
_UNSUPPORTED_SET_ITEM_WARNING: Final = "x-kubernetes-list-type: set for items of type {} is not supported by server-side apply or CEL validation rules"
_RESERVED_NAME_SUFFIX: Final = ".static.k8s.io"


def _collect_schemas(schema: JSONSchemaProps, found: list[JSONSchemaProps]) -> None:
    """Appends to ``found`` every nested schema, including this one, that has a format or a list type."""
    if schema.format or schema.x_kubernetes_list_type:
        found.append(schema)
    for schemas in (schema.all_of, schema.one_of, schema.any_of, schema.properties.values()):
        for part in schemas:
            _collect_schemas(part, found)
    for other in (schema.items, schema.not_, schema.additional_properties):
        if isinstance(other, JSONSchemaProps):
            _collect_schemas(other, found)


def _has_unknown_format(schema: JSONSchemaProps) -> bool:
    kind = schema.type or "string"
    name = schema.format.replace("-", "") if kind == "string" else schema.format
    return bool(schema.format) and name not in _FORMATS.get(kind, ())


def _collect_crd_schema_warnings(obj: CustomResourceDefinition) -> list[str]:
    found: list[JSONSchemaProps] = []
    for version in obj.spec.versions:
        if version.schema is not None and version.schema.open_api_v3_schema is not None:
            _collect_schemas(version.schema.open_api_v3_schema, found)
    in_sets = {
        each.items.type
        for each in found
        if each.x_kubernetes_list_type == "set" and isinstance(each.items, JSONSchemaProps)
    }
    return [
        *(f"unrecognized format {quote(each.format)}" for each in found if _has_unknown_format(each)),
        *(
            _UNSUPPORTED_SET_ITEM_WARNING.format(quote(kind))
            for kind in ("array", "object")
            if kind in in_sets
        ),
    ]


def _warn_about_crd(new: CustomResourceDefinition, field: Field) -> None:
    _warn_about_crd_update(new, None, field)


def _warn_about_crd_update(
    new: CustomResourceDefinition, old: CustomResourceDefinition | None, field: Field
) -> None:
    known = () if old is None else _collect_crd_schema_warnings(old)
    for text in _collect_crd_schema_warnings(new):
        if text not in known:
            field.warn(text, with_path=False)


def _warn_about_reserved_name(obj: Any, field: Field) -> None:
    if obj.metadata.name.endswith(_RESERVED_NAME_SUFFIX):
        text = "are reserved for static manifest-based configurations and cannot be managed via the API"
        field.child("metadata", "name").warn(f"names ending with {quote(_RESERVED_NAME_SUFFIX)} {text}")


def _warn_about_webhooks(obj: Any, field: Field) -> None:
    _warn_about_reserved_name(obj, field)
    for webhook_field, webhook in field.child("webhooks").iter_items(obj.webhooks):
        for at, rule in webhook_field.child("rules").iter_items(webhook.rules):
            if "*" not in rule.api_groups and "*" not in rule.resources:
                for group, plural in sorted(REVIEWS):
                    if group in rule.api_groups and plural in rule.resources:
                        at.warn(
                            f"{plural}.{group} is excluded from admission webhooks; this rule will have no effect"
                        )


_RESERVED_NAME_CHECKS: Final = use_check_on_create_and_update(_warn_about_reserved_name)

WARNINGS: Final[Mapping[type, KindWarningChecks]] = frozendict(
    {
        CustomResourceDefinition: build_warning_checks(_warn_about_crd, _warn_about_crd_update),
        admission.MutatingAdmissionPolicy: _RESERVED_NAME_CHECKS,
        admission.MutatingAdmissionPolicyBinding: _RESERVED_NAME_CHECKS,
        admission.MutatingWebhookConfiguration: use_check_on_create_and_update(_warn_about_webhooks),
        admission.ValidatingAdmissionPolicy: _RESERVED_NAME_CHECKS,
        admission.ValidatingAdmissionPolicyBinding: _RESERVED_NAME_CHECKS,
        admission.ValidatingWebhookConfiguration: use_check_on_create_and_update(_warn_about_webhooks),
    }
)
