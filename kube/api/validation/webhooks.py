"""Validates admission webhook configurations. An update may keep stored values that violate newer rules.

Source of the semantics: pkg/apis/admissionregistration/validation, KEP-492, KEP-3716 (match conditions).
"""

from collections.abc import Sequence
from typing import Final

from kube.api.types import admissionregistration_v1 as admission
from kube.api.validation import admission_rules
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_SIDE_EFFECTS: Final = ("None", "NoneOnDryRun", "Some", "Unknown")
_NO_SIDE_EFFECTS: Final = ("None", "NoneOnDryRun")
_REINVOCATION_POLICIES: Final = ("IfNeeded", "Never")
_MAX_TIMEOUT: Final = 30

Configuration = admission.ValidatingWebhookConfiguration | admission.MutatingWebhookConfiguration
Webhook = admission.ValidatingWebhook | admission.MutatingWebhook


def validate_configuration(configuration: Configuration, field: Field) -> None:
    _validate_webhook_config(configuration, None, field)


def validate_configuration_update(new: Configuration, old: Configuration, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    _validate_webhook_config(new, old.webhooks, field)


def _validate_webhook_config(
    configuration: Configuration, stored: Sequence[Webhook] | None, field: Field
) -> None:
    validate_object_meta(
        configuration.metadata, False, names.name_is_dns_subdomain, field, any_finalizer=True
    )
    before = stored or ()
    pure = all(webhook.side_effects in _NO_SIDE_EFFECTS for webhook in before)
    known = all(
        not webhook.admission_review_versions
        or admission_rules.has_supported_review_version(webhook.admission_review_versions)
        for webhook in before
    )
    unique = len({webhook.name for webhook in before}) == len(before)
    webhooks: Sequence[Webhook] = configuration.webhooks
    conditions = [webhook.match_conditions for webhook in webhooks]
    same = stored is not None and conditions == [webhook.match_conditions for webhook in stored]
    seen: set[str] = set()
    for at, webhook in field.child("webhooks").iter_items(webhooks):
        _validate_webhook(webhook, pure, at)
        if not same:
            admission_rules.validate_match_conditions(webhook.match_conditions, at.child("matchConditions"))
        versions, versions_at = webhook.admission_review_versions, at.child("admissionReviewVersions")
        if versions:
            admission_rules.validate_review_versions(versions, versions_at, needs_known=known)
        else:
            versions_at.required(f"must specify one of {', '.join(admission_rules.REVIEW_VERSIONS)}")
        if unique and webhook.name and webhook.name in seen:
            at.child("name").duplicate(webhook.name)
        seen.add(webhook.name)


def _validate_webhook(webhook: Webhook, pure: bool, field: Field) -> None:
    validate_fully_qualified_name(webhook.name, field.child("name"))
    field.child("rules").validate_each(webhook.rules, admission_rules.validate_rule)
    field.check_enum_attributes(webhook, failure_policy=admission_rules.FAILURE_POLICIES)
    field.check_enum_attributes(webhook, match_policy=admission_rules.MATCH_POLICIES)
    allowed = _NO_SIDE_EFFECTS if pure else _SIDE_EFFECTS
    if webhook.side_effects is None:
        field.child("sideEffects").required(f"must specify one of {', '.join(allowed)}")
    field.check_enum_attributes(webhook, side_effects=allowed)
    seconds = webhook.timeout_seconds
    if seconds is not None and not 1 <= seconds <= _MAX_TIMEOUT:
        field.child("timeoutSeconds").report_invalid(
            seconds, "the timeout value must be between 1 and 30 seconds"
        )
    validate_label_selector(webhook.namespace_selector, field.child("namespaceSelector"))
    validate_label_selector(webhook.object_selector, field.child("objectSelector"))
    if isinstance(webhook, admission.MutatingWebhook):
        field.check_enum_attributes(webhook, reinvocation_policy=_REINVOCATION_POLICIES)
    admission_rules.validate_client_config(webhook.client_config, field.child("clientConfig"))


def validate_fully_qualified_name(name: str, field: Field) -> None:
    """Requires a domain name with at least three segments."""
    if not name:
        field.required()
    elif field.check_with_single_joined_error(name, names.check_dns1123_subdomain) and name.count(".") < 2:
        field.report_invalid(name, "should be a domain with at least three segments separated by dots")
