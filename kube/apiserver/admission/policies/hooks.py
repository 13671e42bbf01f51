"""Pairs admission policies with their bindings, ordered by name."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from msgspec import Struct

from kube.api.types import admissionregistration_v1 as admission
from kube.apiserver.admission.matching import MatchCriteria, match_criteria_from_rules

Policy = admission.ValidatingAdmissionPolicy | admission.MutatingAdmissionPolicy
Binding = admission.ValidatingAdmissionPolicyBinding | admission.MutatingAdmissionPolicyBinding

_MATCH_ALL_RULES: Final = (
    admission.NamedRuleWithOperations(
        operations=("*",), api_groups=("*",), api_versions=("*",), resources=("*/*",), scope="*"
    ),
)


def build_match_criteria(match: admission.MatchResources | None) -> MatchCriteria:
    """Returns the match criteria of a policy or binding. An empty list of resource rules matches every
    resource.
    """
    match = match or admission.MatchResources()
    return match_criteria_from_rules(
        match.resource_rules or _MATCH_ALL_RULES,
        match.match_policy,
        match.namespace_selector,
        match.object_selector,
        match.exclude_resource_rules,
    )


class PolicyWithBindings[Compiled](Struct, frozen=True):
    policy: Any
    constraints: MatchCriteria
    compiled: Compiled
    bindings: tuple[tuple[Any, MatchCriteria], ...]


class CompiledPolicyCache[Compiled]:
    """Pairs policies with their bindings, and caches the compiled policies."""

    def __init__(self, compiler: Callable[[Any], Compiled]) -> None:
        self._compile = compiler
        self._seen: tuple[Sequence[Policy], Sequence[Binding]] | None = None
        self._by_name: dict[str, tuple[list[Binding], PolicyWithBindings[Compiled]]] = {}
        self._hooks: tuple[PolicyWithBindings[Compiled], ...] = ()

    def get_policies_with_bindings(
        self, policies: Sequence[Policy], bindings: Sequence[Binding]
    ) -> tuple[PolicyWithBindings[Compiled], ...]:
        """Returns the policies that have a binding. The result is cached for as long as the caller passes the
        same two list objects.
        """
        if self._seen is None or self._seen[0] is not policies or self._seen[1] is not bindings:
            bound: dict[str, list[Binding]] = {}
            for binding in bindings:
                bound.setdefault(binding.spec.policy_name, []).append(binding)
            self._by_name = {
                policy.metadata.name: (own, self._build_if_changed(policy, own))
                for policy in policies
                if (own := bound.get(policy.metadata.name))
            }
            self._hooks = tuple(hook for _, hook in self._by_name.values())
            self._seen = (policies, bindings)
        return self._hooks

    def _build_if_changed(self, policy: Policy, bindings: list[Binding]) -> PolicyWithBindings[Compiled]:
        known_bindings, known = self._by_name.get(policy.metadata.name, (None, None))
        if known is None or known.policy is not policy:
            compiled = self._compile(policy)
        elif known_bindings == bindings:
            return known
        else:
            compiled = known.compiled
        return PolicyWithBindings(
            policy,
            build_match_criteria(policy.spec.match_constraints),
            compiled,
            tuple((each, build_match_criteria(each.spec.match_resources)) for each in bindings),
        )
