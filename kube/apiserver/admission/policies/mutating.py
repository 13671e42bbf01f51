"""MutatingAdmissionPolicy: CEL expressions that mutate objects before they are stored."""

from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.admissionregistration_v1 import MutatingAdmissionPolicy
from kube.api.validation_base.equality import semantic_equal
from kube.apimachinery.errors import ApiError, internal_error
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import StatusCause
from kube.apimachinery.serializer import DecodeError, encode
from kube.apiserver.admission.attributes import AdmissionAttributes, build_attributes, request_body_resource
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import GROUP, AdmissionDependencies
from kube.apiserver.admission.evaluation import ExpressionError, choose_cel_executor
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, forbidden_error
from kube.apiserver.admission.policies.hooks import CompiledPolicyCache
from kube.apiserver.admission.policies.invocations import (
    MisconfiguredPolicy,
    PolicyInvocation,
    PolicyInvocationResolver,
)
from kube.apiserver.admission.policies.metrics import PolicyMetrics
from kube.apiserver.admission.policies.mutator import CompiledMutatingPolicy
from kube.apiserver.admission.reinvocation import get_plugin_reinvocation_state
from kube.apiserver.admission.versions import EquivalentConverter
from kube.base.concurrency.offload import offload

PLUGIN: Final = "MutatingAdmissionPolicy"


class MutatingPolicyDispatcher:
    def __init__(self, parts: AdmissionDependencies) -> None:
        self._bindings = CachedObjectReader(parts.stores[GROUP, "mutatingadmissionpolicybindings"])
        self._hooks = CompiledPolicyCache(CompiledMutatingPolicy)
        self._versions = EquivalentConverter(parts.registry, parts.authorizer)
        self._invocations = PolicyInvocationResolver(parts, self._versions)
        self._metrics = PolicyMetrics(parts.metrics, "mutating")
        self._clock = parts.clock

    async def admit(self, ctx: AdmissionContext, policies: Sequence[MutatingAdmissionPolicy]) -> Any:
        """Raises ApiError if a policy with failurePolicy Fail cannot be applied."""
        hooks = await offload(
            partial(self._hooks.get_policies_with_bindings, policies, await self._bindings.list())
        )
        subject = build_attributes(ctx)
        invocations = await self._invocations.resolve_invocations(ctx, subject, hooks)
        if not invocations:
            return ctx.object
        calls = get_plugin_reinvocation_state(ctx, PLUGIN)
        calls.begin_admission_pass(ctx.object)
        namespace = await self._invocations.get_namespace_object(subject)
        faults: list[tuple[PolicyInvocation | MisconfiguredPolicy, str, str]] = []
        is_patched = False
        for each in invocations:
            if isinstance(each, MisconfiguredPolicy):
                faults.append((each, each.why, ""))
                continue
            name = _invocation_key(each)
            if not calls.should_call_plugin(name):
                continue
            before = ctx.object
            start = self._clock.monotonic()
            ctx, found = await self._apply_policy(ctx, subject, each, namespace)
            if found is None:
                continue
            names = (each.hook.policy.metadata.name, each.binding.metadata.name)
            self._metrics.observe(*names, self._clock.monotonic() - start, next(iter(found), ""))
            if each.hook.policy.spec.failure_policy != "Ignore":
                faults += ((each, why, "Invalid") for why in found)
            changed = not semantic_equal(before, ctx.object)
            calls.record_call(
                name, changed=changed, again=each.hook.policy.spec.reinvocation_policy == "IfNeeded"
            )
            is_patched |= ctx.object is not None and len(found) < len(each.hook.compiled.mutations)
        # A policy can be reinvoked because of its own patch. A webhook cannot.
        if is_patched:
            calls.require_reinvocation()
            calls.reinvocation.is_wanted = True
        calls.last = ctx.object
        if faults:
            raise _denial_error(ctx, faults)
        return ctx.object

    async def _apply_policy(
        self,
        ctx: AdmissionContext,
        subject: AdmissionAttributes,
        invocation: PolicyInvocation,
        namespace: Any,
    ) -> tuple[AdmissionContext, list[str] | None]:
        """Applies all mutations of a policy. Returns the context with the mutated object, and a list of
        errors. The list is None if the match conditions exclude the request.
        """
        mutator: CompiledMutatingPolicy = invocation.hook.compiled
        resource, faults, run = invocation.row, [], choose_cel_executor(asks=mutator.uses_authorizer)
        schema = request_body_resource(resource, ctx.subresource).objects.merge_schema
        for index in range(len(mutator.mutations)):
            versioned = await self._versions.convert_request(ctx, subject, resource)
            values = {**versioned.cel_variables, "namespaceObject": namespace, "params": invocation.params}
            try:
                if not index and not await run(partial(mutator.matches, values)):
                    return ctx, None
                if versioned.object is None:
                    continue
                tree = await run(partial(mutator.apply_mutation, index, values, schema))
            except ExpressionError as error:
                faults.append(str(error))
                continue
            if tree is not values["object"]:
                try:
                    new = await self._versions.decode_mutated_object(versioned, encode(tree), strict=True)
                except DecodeError as error:
                    raise internal_error(error) from None
                ctx = replace(ctx, object=new)
        return ctx, faults


def _invocation_key(invocation: PolicyInvocation) -> str:
    meta = (invocation.params or {}).get("metadata", {})
    names = (invocation.hook.policy.metadata.name, invocation.binding.metadata.name)
    return "/".join((*names, meta.get("namespace", ""), meta.get("name", "")))


def _denial_error(
    ctx: AdmissionContext, faults: Sequence[tuple[PolicyInvocation | MisconfiguredPolicy, str, str]]
) -> ApiError:
    """Returns a 403 error with the first failure as its message and all failures as causes."""
    messages = [_denial_message(source, why) for source, why, _ in faults]
    error = forbidden_error(ctx, "").with_causes(*(StatusCause(message=message) for message in messages))
    return ApiError(error.code, faults[0][2] or error.reason, messages[0], error.details)


def _denial_message(source: PolicyInvocation | MisconfiguredPolicy, why: str) -> str:
    policy = source.hook.policy.metadata.name
    if source.binding is None:
        return f"policy {quote(policy)} denied request: {why}"
    return f"policy '{policy}' with binding '{source.binding.metadata.name}' denied request: {why}"
