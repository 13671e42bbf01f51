"""ValidatingAdmissionPolicy: CEL expressions that every matching write must satisfy."""

import json
from collections.abc import Sequence
from functools import partial
from typing import Final

from kube.api.types.admissionregistration_v1 import (
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import StatusCause
from kube.apiserver.admission.attributes import build_attributes
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import GROUP, AdmissionDependencies
from kube.apiserver.admission.evaluation import choose_cel_executor
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, forbidden_error
from kube.apiserver.admission.policies.hooks import CompiledPolicyCache
from kube.apiserver.admission.policies.invocations import (
    MisconfiguredPolicy,
    PolicyInvocation,
    PolicyInvocationResolver,
)
from kube.apiserver.admission.policies.metrics import PolicyMetrics
from kube.apiserver.admission.policies.validator import (
    CompiledValidatingPolicy,
    Denial,
    PolicyValidationOutcome,
)
from kube.apiserver.admission.versions import EquivalentConverter, VersionedAdmissionRequest
from kube.base.concurrency.offload import offload

_STATUS_CODE_BY_REASON: Final = frozendict(
    {"Forbidden": 403, "Unauthorized": 401, "RequestEntityTooLarge": 413}
)
_FAILURE_ANNOTATION: Final = "validation.policy.admission.k8s.io/validation_failure"
_MAX_ANNOTATION_LENGTH: Final = 10 * 1024
_MAX_AUDITED_FAILURES: Final = 50
"""The maximum number of failures listed in the audit event of one request."""


class ValidatingPolicyDispatcher:
    def __init__(self, parts: AdmissionDependencies) -> None:
        self._bindings = CachedObjectReader(parts.stores[GROUP, "validatingadmissionpolicybindings"])
        self._hooks = CompiledPolicyCache(CompiledValidatingPolicy)
        self._versions = EquivalentConverter(parts.registry, parts.authorizer)
        self._invocations = PolicyInvocationResolver(parts, self._versions)
        self._metrics = PolicyMetrics(parts.metrics, "validating", "enforcement_action")
        self._clock = parts.clock

    async def validate(self, ctx: AdmissionContext, policies: Sequence[ValidatingAdmissionPolicy]) -> None:
        """Raises the ApiError of the first policy that denies the request."""
        hooks = await offload(
            partial(self._hooks.get_policies_with_bindings, policies, await self._bindings.list())
        )
        subject = build_attributes(ctx)
        invocations = await self._invocations.resolve_invocations(ctx, subject, hooks)
        if not invocations:
            return
        namespace = await self._invocations.get_namespace_object(subject)
        versions: dict[tuple[str, str, str], VersionedAdmissionRequest] = {}
        denials: list[tuple[PolicyInvocation | MisconfiguredPolicy, Denial]] = []
        audited: list[dict[str, object]] = []
        annotations: dict[str, list[str]] = {}
        for each in invocations:
            if isinstance(each, MisconfiguredPolicy):
                denials.append((each, Denial(each.why)))
                continue
            resource = each.row
            versioned = versions[resource.gvr] = versions.get(
                resource.gvr
            ) or await self._versions.convert_request(ctx, subject, resource)
            values = {**versioned.cel_variables, "namespaceObject": namespace, "params": each.params}
            validator: CompiledValidatingPolicy = each.hook.compiled
            run = choose_cel_executor(asks=validator.uses_authorizer)
            start = self._clock.monotonic()
            outcome: PolicyValidationOutcome = await run(partial(validator.validate, values))
            self._record_metrics(each, outcome, self._clock.monotonic() - start)
            if "Deny" in each.binding.spec.validation_actions:
                denials += ((each, denial) for denial in outcome.denials)
            if "Audit" in each.binding.spec.validation_actions:
                audited += (_audit_failure_record(each.binding, denial) for denial in outcome.denials)
            if "Warn" in each.binding.spec.validation_actions:
                _warn_about_denials(ctx, each, outcome.denials)
            denials += ((each, fault) for fault in outcome.faults)
            for key, value in outcome.annotations:
                known = annotations.setdefault(f"{each.hook.policy.metadata.name}/{key}", [])
                if value not in known:
                    known.append(value[:_MAX_ANNOTATION_LENGTH])
        for key, texts in annotations.items():
            ctx.annotate(key, ", ".join(texts))
        if audited:
            ctx.annotate(
                _FAILURE_ANNOTATION, json.dumps(audited[:_MAX_AUDITED_FAILURES], separators=(",", ":"))
            )
        if denials:
            raise _denial_error(ctx, *denials[0])

    def _record_metrics(
        self, invocation: PolicyInvocation, outcome: PolicyValidationOutcome, seconds: float
    ) -> None:
        """Records metrics for failed validations only, as upstream does. A failure is counted once for each
        of the binding's validationActions.
        """
        names = (invocation.hook.policy.metadata.name, invocation.binding.metadata.name)
        for denial in outcome.denials:
            for action in invocation.binding.spec.validation_actions:
                self._metrics.observe(*names, seconds, denial.message, action.lower())
        for fault in outcome.faults:
            self._metrics.observe(*names, seconds, fault.message, "deny")


def _warn_about_denials(
    ctx: AdmissionContext, invocation: PolicyInvocation, denials: Sequence[Denial]
) -> None:
    policy, binding = invocation.hook.policy.metadata.name, invocation.binding.metadata.name
    for denial in denials:
        ctx.warn(
            f"Validation failed for ValidatingAdmissionPolicy '{policy}' with binding '{binding}': {denial.message}"
        )


def _audit_failure_record(binding: ValidatingAdmissionPolicyBinding, denial: Denial) -> dict[str, object]:
    return {
        "message": denial.message,
        "policy": binding.spec.policy_name,
        "binding": binding.metadata.name,
        "expressionIndex": denial.index,
        "validationActions": binding.spec.validation_actions,
    }


def _denial_error(
    ctx: AdmissionContext, source: PolicyInvocation | MisconfiguredPolicy, denial: Denial
) -> ApiError:
    where = f"ValidatingAdmissionPolicy '{source.hook.policy.metadata.name}'"
    if source.binding is not None:
        where += f" with binding '{source.binding.metadata.name}'"
    message = f"{where} denied request: {denial.message}"
    error = forbidden_error(ctx, message).with_causes(StatusCause(message=message))
    reason = denial.reason or "Invalid"
    return ApiError(_STATUS_CODE_BY_REASON.get(reason, 422), reason, error.message, error.details)
