"""Defaults of webhook configurations and admission policies.

Source of the semantics: pkg/apis/admissionregistration/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, field_defaults
from kube.api.types import admissionregistration_v1 as admission
from kube.apimachinery.meta.v1 import LabelSelector

WEBHOOK_TIMEOUT: Final = 10
"""The default webhook timeout, in seconds."""
_EVERYTHING: Final = LabelSelector()
_RULE: Final = field_defaults(scope="*")
_WEBHOOK: Final = {
    "failure_policy": "Fail",
    "match_policy": "Equivalent",
    "namespace_selector": _EVERYTHING,
    "object_selector": _EVERYTHING,
    "timeout_seconds": WEBHOOK_TIMEOUT,
    "rules": _RULE,
    "client_config": field_defaults(service=field_defaults(port=443)),
}
_MATCH: Final = field_defaults(
    match_policy="Equivalent",
    namespace_selector=_EVERYTHING,
    object_selector=_EVERYTHING,
    resource_rules=_RULE,
    exclude_resource_rules=_RULE,
)
_POLICY: Final = field_defaults(spec=field_defaults(failure_policy="Fail", match_constraints=_MATCH))
_BINDING: Final = field_defaults(spec=field_defaults(match_resources=_MATCH))

DEFAULTS: Final[Mapping[type, Default]] = {
    admission.MutatingAdmissionPolicy: _POLICY,
    admission.MutatingAdmissionPolicyBinding: _BINDING,
    admission.MutatingWebhookConfiguration: field_defaults(
        webhooks=field_defaults(**_WEBHOOK, reinvocation_policy="Never")
    ),
    admission.ValidatingAdmissionPolicy: _POLICY,
    admission.ValidatingAdmissionPolicyBinding: _BINDING,
    admission.ValidatingWebhookConfiguration: field_defaults(webhooks=field_defaults(**_WEBHOOK)),
}
