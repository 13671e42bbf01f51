"""Validates CRDs. Their versions are validated in ``kube.api.apiextensions.version_rules``.

Source of the semantics: apiextensions-apiserver's pkg/apis/apiextensions/validation; KEP-95, KEP-598.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kube.api.apiextensions.approval import API_APPROVED_ANNOTATION, get_approval_status
from kube.api.apiextensions.conditions import get_conversion_webhook_ca_bundle
from kube.api.apiextensions.version_rules import validate_fields_common_to_versions, validate_versions
from kube.api.types import apiextensions_v1
from kube.api.validation.admission_rules import (
    validate_client_config,
    validate_kind,
    validate_review_versions,
)
from kube.api.validation.rules import KindValidators
from kube.api.validation_base.ca_bundle import ca_bundle_error
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.meta.accessor import has_condition
from kube.apimachinery.names import Complaints

_SCOPES: Final = ("Cluster", "Namespaced")
_STRATEGIES: Final = ("None", "Webhook")
_WEBHOOK_ONLY_MESSAGE: Final = "should not be set when strategy is not set to Webhook"


def validate_crd(crd: apiextensions_v1.CustomResourceDefinition, field: Field) -> None:
    wanted = f"{crd.spec.names.plural}.{crd.spec.group}"

    def check_name(name: str, prefix: bool) -> Complaints:
        complaints = names.name_is_dns_subdomain(name, prefix)
        return complaints if name == wanted else (*complaints, 'must be spec.names.plural+"."+spec.group')

    validate_object_meta(crd.metadata, False, check_name, field, any_finalizer=True)
    _validate_spec(crd.spec, field.child("spec"))
    _validate_status(crd, field.child("status"))
    _validate_api_approved_annotation(crd, field)
    _forbid_preserve_unknown_fields(crd.spec, field.child("spec", "preserveUnknownFields"))


def validate_crd_update(
    new: apiextensions_v1.CustomResourceDefinition,
    old: apiextensions_v1.CustomResourceDefinition,
    field: Field,
) -> None:
    """Validates a CRD update. Fields that determine how objects are stored become immutable once the CRD is
    established.
    """
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    _validate_spec(new.spec, field.child("spec"), old.spec.versions)
    if has_condition(old.status.conditions, "Established"):
        field.child("spec").check_immutable(new.spec, old.spec, "scope")
        field.child("spec", "names").check_immutable(new.spec.names, old.spec.names, "kind")
        _validate_ca_bundle(new, old, field.child("spec", "conversion", "webhookClientConfig", "caBundle"))
    field.child("spec").check_immutable(new.spec, old.spec, "group")
    field.child("spec", "names").check_immutable(new.spec.names, old.spec.names, "plural")
    _validate_status(new, field.child("status"))
    if get_approval_status(new)[0] != get_approval_status(old)[0]:
        _validate_api_approved_annotation(new, field)
    if not old.spec.preserve_unknown_fields:
        _forbid_preserve_unknown_fields(new.spec, field.child("spec", "preserveUnknownFields"))


def validate_crd_status_update(
    new: apiextensions_v1.CustomResourceDefinition,
    old: apiextensions_v1.CustomResourceDefinition,
    field: Field,
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    _validate_names(new.status.accepted_names, field.child("status", "acceptedNames"))


def _validate_ca_bundle(
    new: apiextensions_v1.CustomResourceDefinition,
    old: apiextensions_v1.CustomResourceDefinition,
    field: Field,
) -> None:
    """Rejects an invalid CA bundle on an established CRD, unless the old bundle was invalid too."""
    bundle, before = get_conversion_webhook_ca_bundle(new), get_conversion_webhook_ca_bundle(old)
    if bundle != before and (why := ca_bundle_error(bundle)) and not ca_bundle_error(before):
        field.report_invalid(bundle, why)


def _validate_status(crd: apiextensions_v1.CustomResourceDefinition, field: Field) -> None:
    """Validates a CRD's status. Every stored version must still be listed in the spec."""
    _validate_names(crd.status.accepted_names, field.child("acceptedNames"))
    stored, at = crd.status.stored_versions, field.child("storedVersions")
    if not stored:
        at.report_invalid(stored, "must have at least one stored version")
        return
    versions = {version.name: version.storage for version in crd.spec.versions}
    for name, is_storage in versions.items():
        if is_storage and name not in stored:
            at.report_invalid(stored, f"must have the storage version {name}")
    for i, name in enumerate(stored):
        if name not in versions:
            at.index(i).report_invalid(
                name,
                f"missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions "
                f"until a storage migration ensures no data remains persisted in {name} and removes {name} from "
                "status.storedVersions",
            )


def _validate_api_approved_annotation(crd: apiextensions_v1.CustomResourceDefinition, field: Field) -> None:
    """Checks that a CRD in a protected Kubernetes API group has a valid approval annotation."""
    state, text = get_approval_status(crd)
    at = field.child("metadata", "annotations").key(API_APPROVED_ANNOTATION)
    if state == "MissingAnnotation":
        at.required(text)
    elif state == "InvalidAnnotation":
        at.report_invalid(crd.metadata.annotations[API_APPROVED_ANNOTATION], text)


def _forbid_preserve_unknown_fields(
    spec: apiextensions_v1.CustomResourceDefinitionSpec, field: Field
) -> None:
    if spec.preserve_unknown_fields:
        detail = "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead"
        field.report_invalid(True, detail)


def _validate_spec(
    spec: apiextensions_v1.CustomResourceDefinitionSpec,
    field: Field,
    known: Sequence[apiextensions_v1.CustomResourceDefinitionVersion] = (),
) -> None:
    """Validates a CRD's spec. On an update, ``known`` is the old CRD's ``spec.versions``."""
    at = field.child("group")
    if not spec.group:
        at.required()
    elif (
        at.check_with_single_joined_error(spec.group, names.check_dns1123_subdomain) and "." not in spec.group
    ):
        at.report_invalid(spec.group, "should be a domain with at least one dot")
    field.child("scope").require_one_of(spec.scope, _SCOPES, named=False)
    validate_versions(spec.versions, field.child("versions"), known)
    # Kubernetes also validates the first version's name as the legacy field spec.version.
    if spec.versions and spec.versions[0].name:
        field.child("version").check_with_single_joined_error(
            spec.versions[0].name, names.check_dns1035_label
        )
    field.child("names").require_attributes(spec.names, "plural", "singular", "kind", "list_kind")
    _validate_names(spec.names, field.child("names"))
    validate_fields_common_to_versions(spec.versions, field, known)
    if spec.conversion is not None:
        at = field.child("conversion")
        if spec.preserve_unknown_fields and spec.conversion.strategy != "None":
            detail = "must be None if spec.preserveUnknownFields is true"
            at.child("strategy").report_invalid(spec.conversion.strategy, detail)
        _validate_conversion(spec.conversion, at)


def _validate_names(given: apiextensions_v1.CustomResourceDefinitionNames, field: Field) -> None:
    for at, name in field.iter_attribute_paths_and_values(given, "plural", "singular"):
        if name:
            at.check_with_single_joined_error(name, names.check_dns1035_label)
    for at, name in field.iter_attribute_paths_and_values(given, "kind", "list_kind"):
        validate_kind(name, at)
    for wire, listed in (("shortNames", given.short_names), ("categories", given.categories)):
        for at, name in field.child(wire).iter_items(listed):
            at.check_with_single_joined_error(name, names.check_dns1035_label)
        if wire == "shortNames" and given.kind and given.kind == given.list_kind:
            field.child("listKind").report_invalid(given.list_kind, "kind and listKind may not be the same")


def _validate_conversion(conversion: apiextensions_v1.CustomResourceConversion, field: Field) -> None:
    field.child("strategy").require_one_of(conversion.strategy, _STRATEGIES, named=False)
    webhook = conversion.webhook
    client, versions = field.child("webhookClientConfig"), field.child("conversionReviewVersions")
    if conversion.strategy == "Webhook":
        config = None if webhook is None else webhook.client_config
        if config is None:
            client.required("required when strategy is set to Webhook")
        else:
            validate_client_config(config, client)
        if webhook is None or not webhook.conversion_review_versions:
            versions.required()
        else:
            validate_review_versions(webhook.conversion_review_versions, versions)
        return
    if webhook is not None and webhook.client_config is not None:
        client.forbidden(_WEBHOOK_ONLY_MESSAGE)
    if webhook is not None and webhook.conversion_review_versions:
        versions.forbidden(_WEBHOOK_ONLY_MESSAGE)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        apiextensions_v1.CustomResourceDefinition: KindValidators(
            validate_crd,
            validate_crd_update,
            {"status": validate_crd_status_update},
        ),
    }
)
