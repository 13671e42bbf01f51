"""Maps each webhook configuration and admission policy type to its validation rules."""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.types import admissionregistration_v1 as admission
from kube.api.validation import admission_policy, mutating_policy, webhooks
from kube.api.validation.rules import Create, KindValidators, make_update_validator_from_create
from kube.api.validation_base.field import Field


def _with_reserved_name_check(validate: Create) -> Create:
    """Wraps a create validator so that it also rejects the reserved name suffix ``.static.k8s.io``. Existing
    objects with that suffix can still be updated.
    """

    def validate_with_name(obj: Any, field: Field) -> None:
        validate(obj, field)
        name = obj.metadata.name
        if name.endswith(".static.k8s.io") and "ManifestBasedAdmissionControlConfig" in field.features:
            why = "are reserved for static manifest-based configurations and cannot be managed via the API"
            field.child("metadata", "name").report_invalid(name, f'names ending with ".static.k8s.io" {why}')

    return validate_with_name


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        admission.MutatingAdmissionPolicy: KindValidators(
            _with_reserved_name_check(mutating_policy.validate_policy), mutating_policy.validate_policy_update
        ),
        admission.MutatingAdmissionPolicyBinding: KindValidators(
            _with_reserved_name_check(mutating_policy.validate_binding),
            make_update_validator_from_create(mutating_policy.validate_binding, any_finalizer=True),
        ),
        admission.MutatingWebhookConfiguration: KindValidators(
            _with_reserved_name_check(webhooks.validate_configuration), webhooks.validate_configuration_update
        ),
        admission.ValidatingAdmissionPolicy: KindValidators(
            _with_reserved_name_check(admission_policy.validate_policy),
            admission_policy.validate_policy_update,
            {"status": admission_policy.validate_policy_status_update},
        ),
        admission.ValidatingAdmissionPolicyBinding: KindValidators(
            _with_reserved_name_check(admission_policy.validate_binding),
            make_update_validator_from_create(admission_policy.validate_binding, any_finalizer=True),
        ),
        admission.ValidatingWebhookConfiguration: KindValidators(
            _with_reserved_name_check(webhooks.validate_configuration), webhooks.validate_configuration_update
        ),
    }
)
