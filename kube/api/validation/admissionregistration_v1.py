"""Maps each webhook configuration and admission policy type to its validation rules."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.types import admissionregistration_v1 as admission
from kube.api.validation import admission_policy, mutating_policy, webhooks
from kube.api.validation.rules import KindValidators, make_update_validator_from_create

RULES: Final[Mapping[type, KindValidators]] = {
    admission.MutatingAdmissionPolicy: KindValidators(
        mutating_policy.validate_policy, mutating_policy.validate_policy_update
    ),
    admission.MutatingAdmissionPolicyBinding: KindValidators(
        mutating_policy.validate_binding,
        make_update_validator_from_create(mutating_policy.validate_binding, any_finalizer=True),
    ),
    admission.MutatingWebhookConfiguration: KindValidators(
        webhooks.validate_configuration, webhooks.validate_configuration_update
    ),
    admission.ValidatingAdmissionPolicy: KindValidators(
        admission_policy.validate_policy,
        admission_policy.validate_policy_update,
        {"status": admission_policy.validate_policy_status_update},
    ),
    admission.ValidatingAdmissionPolicyBinding: KindValidators(
        admission_policy.validate_binding,
        make_update_validator_from_create(admission_policy.validate_binding, any_finalizer=True),
    ),
    admission.ValidatingWebhookConfiguration: KindValidators(
        webhooks.validate_configuration, webhooks.validate_configuration_update
    ),
}
