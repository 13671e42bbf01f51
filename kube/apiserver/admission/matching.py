"""Matches requests against the rules and selectors of a webhook or policy.

Source of the semantics: k8s.io/apiserver/pkg/admission/plugin/webhook/predicates and plugin/policy/matching.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from msgspec import Struct

from kube.api.helpers.reviews import REVIEWS
from kube.api.releases.features import EnabledFeatureGates
from kube.api.resources import Resource
from kube.api.types.admissionregistration_v1 import NamedRuleWithOperations, RuleWithOperations
from kube.apimachinery.errors import internal_error
from kube.apimachinery.labels import EVERYTHING, Selector, SelectorError, from_label_selector
from kube.apimachinery.meta.v1 import LabelSelector
from kube.apiserver.admission.attributes import AdmissionAttributes
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import CachedObjectReader
from kube.apiserver.admission.versions import EquivalentConverter

Rule = RuleWithOperations | NamedRuleWithOperations


class MatchCriteria(Struct, frozen=True):
    """The conditions under which a webhook, a policy or a binding applies to a request."""

    rules: Sequence[Rule]
    any_version: bool
    """Whether a rule for another version of the same resource also matches (matchPolicy Equivalent)."""
    namespace_selector: Selector
    object_selector: Selector
    excluded: Sequence[Rule] = ()
    """Requests that match any of these rules are excluded."""
    error: str = ""
    """The error message if a selector is malformed, otherwise ""."""


def match_criteria_from_rules(
    rules: Sequence[Rule],
    match_policy: str | None,
    namespaces: LabelSelector | None,
    objects: LabelSelector | None,
    excluded: Sequence[Rule] = (),
) -> MatchCriteria:
    """Builds the match criteria of a webhook, policy or binding. An absent selector matches everything."""
    selectors, error = [EVERYTHING, EVERYTHING], ""
    for index, selector in enumerate((namespaces, objects)):
        try:
            selectors[index] = from_label_selector(selector or LabelSelector())
        except SelectorError as found:
            error = error or str(found)
    return MatchCriteria(rules, match_policy != "Exact", selectors[0], selectors[1], excluded, error)


def is_exempt_from_webhooks(attributes: AdmissionAttributes, features: EnabledFeatureGates) -> bool:
    is_review = (attributes.resource.group, attributes.resource.plural) in REVIEWS
    return is_review and "ExcludeAdmissionWebhookVirtualResources" in features


def find_matching_resource(
    criteria: MatchCriteria,
    attributes: AdmissionAttributes,
    equivalents: Callable[[Resource], Sequence[Resource]],
) -> Resource | None:
    """Returns the version of the requested resource that the rules match, or None. The requested version is
    tried first.
    """

    def find_match(rules: Sequence[Rule]) -> Resource | None:
        requested = attributes.resource
        if any(rule_matches_request(rule, attributes, requested) for rule in rules):
            return requested
        others = equivalents(requested) if criteria.any_version and rules else ()
        return next(
            (
                resource
                for rule in rules
                for resource in others
                if rule_matches_request(rule, attributes, resource)
            ),
            None,
        )

    return None if find_match(criteria.excluded) is not None else find_match(criteria.rules)


def rule_matches_request(rule: Rule, attributes: AdmissionAttributes, resource: Resource) -> bool:
    """Returns whether the admission rule matches the request. The rule is compared with ``resource``, which
    may differ from the resource that was requested.
    """
    return (
        _contains_or_wildcard(rule.operations, attributes.operation)
        and _contains_or_wildcard(rule.api_groups, resource.group)
        and _contains_or_wildcard(rule.api_versions, resource.version)
        and _in_scope(rule.scope, resource.gvr == ("", "v1", "namespaces") or not attributes.namespace)
        and any(
            _matches_resource_pattern(text, resource.plural, attributes.subresource)
            for text in rule.resources
        )
        and (not (names := getattr(rule, "resource_names", ())) or attributes.name in names)
    )


def _contains_or_wildcard(items: Sequence[str], wanted: str) -> bool:
    return wanted in items or "*" in items


def _in_scope(scope: str | None, cluster_wide: bool) -> bool:
    if scope is None or scope == "*":
        return True
    return scope == ("Cluster" if cluster_wide else "Namespaced")


def _matches_resource_pattern(text: str, plural: str, subresource: str) -> bool:
    """Returns whether a pattern such as `pods`, `pods/status` or `*/scale` matches the resource and subresource."""
    resource, _, sub = text.partition("/")
    return resource in ("*", plural) and sub in ("*", subresource)


class AdmissionRequestMatcher:
    """Matches requests against ``MatchCriteria``, looking up namespaces in the server's watch cache."""

    def __init__(self, namespaces: CachedObjectReader, versions: EquivalentConverter) -> None:
        self._namespaces = namespaces
        self._versions = versions

    async def match_resource(
        self, criteria: MatchCriteria, ctx: AdmissionContext, attributes: AdmissionAttributes
    ) -> Resource | None:
        """Returns the version of the resource to send to the webhook or policy, or None if the request does
        not match.

        Raises ApiError: 404 if the namespace does not exist, or 500 if a selector is malformed.
        """
        resource = find_matching_resource(criteria, attributes, self._versions.equivalent_resources)
        if resource is None or not matches_object_selector(
            criteria.object_selector, ctx.object, ctx.old_object
        ):
            return None
        if not await self._matches_namespace(criteria.namespace_selector, ctx, attributes):
            return None
        # A malformed selector fails only the requests that match everything else.
        if criteria.error:
            raise internal_error(criteria.error)
        return resource

    async def get_namespace(self, name: str) -> Any:
        """Returns the Namespace. Raises ApiError (404) if it does not exist."""
        return await self._namespaces.get_or_raise_not_found("", name)

    async def _matches_namespace(
        self, selector: Selector, ctx: AdmissionContext, attributes: AdmissionAttributes
    ) -> bool:
        """Returns whether the request's namespace matches the selector. A Namespace object is matched by its
        own labels. Other cluster-scoped objects always match.
        """
        if selector.empty or not attributes.namespace:
            return True
        resource = attributes.resource
        is_written = attributes.operation in ("CREATE", "UPDATE") and not attributes.subresource
        if (resource.group, resource.plural) == ("", "namespaces") and is_written:
            return selector.matches(ctx.object.metadata.labels)
        return selector.matches((await self.get_namespace(attributes.namespace)).metadata.labels)


def matches_object_selector(selector: Selector, *objects: Any) -> bool:
    return selector.empty or any(selector.matches(_get_labels(obj)) for obj in objects if obj is not None)


def _get_labels(obj: Any) -> Mapping[str, str]:
    metadata = getattr(obj, "metadata", None)
    return {} if metadata is None else metadata.labels
