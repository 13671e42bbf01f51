"""Defaults of webhook configurations and admission policies.

Source of the semantics: pkg/apis/admissionregistration/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types import admissionregistration_v1 as admission
from kube.apimachinery.meta.v1 import LabelSelector

WEBHOOK_TIMEOUT: Final = 10
"""The default webhook timeout, in seconds."""
_MATCH_ALL_SELECTOR: Final = LabelSelector()
_RULE: Final = make_field_defaulter(scope="*")
_WEBHOOK: Final = frozendict(
    {
        "failure_policy": "Fail",
        "match_policy": "Equivalent",
        "namespace_selector": _MATCH_ALL_SELECTOR,
        "object_selector": _MATCH_ALL_SELECTOR,
        "timeout_seconds": WEBHOOK_TIMEOUT,
        "rules": _RULE,
        "client_config": make_field_defaulter(service=make_field_defaulter(port=443)),
    }
)
_MATCH_RESOURCES_DEFAULTER: Final = make_field_defaulter(
    match_policy="Equivalent",
    namespace_selector=_MATCH_ALL_SELECTOR,
    object_selector=_MATCH_ALL_SELECTOR,
    resource_rules=_RULE,
    exclude_resource_rules=_RULE,
)
_POLICY: Final = make_field_defaulter(
    spec=make_field_defaulter(failure_policy="Fail", match_constraints=_MATCH_RESOURCES_DEFAULTER)
)
_BINDING: Final = make_field_defaulter(spec=make_field_defaulter(match_resources=_MATCH_RESOURCES_DEFAULTER))

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        admission.MutatingAdmissionPolicy: _POLICY,
        admission.MutatingAdmissionPolicyBinding: _BINDING,
        admission.MutatingWebhookConfiguration: make_field_defaulter(
            webhooks=make_field_defaulter(**_WEBHOOK, reinvocation_policy="Never")
        ),
        admission.ValidatingAdmissionPolicy: _POLICY,
        admission.ValidatingAdmissionPolicyBinding: _BINDING,
        admission.ValidatingWebhookConfiguration: make_field_defaulter(
            webhooks=make_field_defaulter(**_WEBHOOK)
        ),
    }
)
