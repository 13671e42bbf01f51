"""Determines which policies apply to a request, and with which parameters."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, json
from msgspec.structs import replace

from kube.api.resources import Resource
from kube.apimachinery.errors import ApiError
from kube.apimachinery.labels import SelectorError
from kube.apiserver.admission.attributes import AdmissionAttributes, to_raw_json
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.dynamic import AdmissionDependencies
from kube.apiserver.admission.matching import AdmissionRequestMatcher
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.admission.policies.hooks import Binding, PolicyWithBindings
from kube.apiserver.admission.policies.params import ParamResolver, PolicyConfigurationError
from kube.apiserver.admission.versions import EquivalentConverter

_EXCLUDED_API_GROUPS: Final = frozenset(("authentication.k8s.io", "authorization.k8s.io"))
"""The API groups of token and access reviews. Policies skip them, because rejecting them would break the cluster."""


class PolicyInvocation(Struct, frozen=True):
    """A policy to apply with one set of parameters."""

    hook: PolicyWithBindings[Any]
    binding: Any
    row: Resource
    """The requested resource, in the API version that the policy's rules matched."""
    params: Mapping[str, Any] | None


class MisconfiguredPolicy(Struct, frozen=True):
    """A policy that matches the request but cannot be applied, because it or its binding is misconfigured."""

    hook: PolicyWithBindings[Any]
    binding: Binding | None
    why: str


class PolicyInvocationResolver:
    def __init__(self, parts: AdmissionDependencies, versions: EquivalentConverter) -> None:
        self._matcher = AdmissionRequestMatcher(CachedObjectReader(parts.stores["", "namespaces"]), versions)
        self._params = ParamResolver(parts.registry)

    async def resolve_invocations(
        self, ctx: AdmissionContext, subject: AdmissionAttributes, hooks: Sequence[PolicyWithBindings[Any]]
    ) -> list[PolicyInvocation | MisconfiguredPolicy]:
        found: list[PolicyInvocation | MisconfiguredPolicy] = []
        if subject.resource.group in _EXCLUDED_API_GROUPS:
            return found
        for hook in hooks:
            binding = None
            try:
                resource = await self._matcher.match_resource(hook.constraints, ctx, subject)
                if resource is None:
                    continue
                if hook.policy.spec.param_kind is not None:
                    self._params.resource_for_kind(hook.policy.spec.param_kind)
            except (PolicyConfigurationError, ApiError) as error:
                found.append(MisconfiguredPolicy(hook, None, f"failed to configure policy: {error}"))
                continue
            for binding, constraints in hook.bindings:
                try:
                    if await self._matcher.match_resource(constraints, ctx, subject) is None:
                        continue
                    spec = binding.spec
                    params = await self._params.find_params(
                        hook.policy.spec.param_kind, spec.param_ref, subject.namespace
                    )
                except (PolicyConfigurationError, SelectorError, ApiError) as error:
                    found.append(MisconfiguredPolicy(hook, binding, f"failed to configure binding: {error}"))
                    continue
                found += (PolicyInvocation(hook, binding, resource, each) for each in params)
        return [
            each
            for each in found
            if isinstance(each, PolicyInvocation) or each.hook.policy.spec.failure_policy != "Ignore"
        ]

    async def get_namespace_object(self, subject: AdmissionAttributes) -> Any:
        """Returns the value of `namespaceObject`, which is null for cluster-scoped objects. Raises ApiError (404)."""
        if not subject.namespace or subject.kind == ("", "v1", "Namespace"):
            return None
        found = await self._matcher.get_namespace(subject.namespace)
        meta = replace(found.metadata, managed_fields=(), owner_references=(), self_link="")
        return json.decode(to_raw_json(replace(found, metadata=meta)))
