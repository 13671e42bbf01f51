"""Matches requests against FlowSchemas."""

from collections.abc import Sequence

from msgspec import Struct

from kube.api.types.flowcontrol_v1 import FlowSchema, NonResourcePolicyRule, ResourcePolicyRule, Subject


class RequestDigest(Struct, frozen=True, order=False):
    """The request attributes that FlowSchemas match on. `resource` includes the subresource. `path` is only
    set for non-resource requests.
    """

    user: str
    groups: tuple[str, ...]
    verb: str
    group: str = ""
    resource: str = ""
    namespace: str = ""
    path: str = ""


def flow_schema_matches(schema: FlowSchema, request: RequestDigest) -> bool:
    for rule in schema.spec.rules:
        if any(_matches_subject(subject, request) for subject in rule.subjects):
            if request.path:
                found = any(_matches_non_resource_rule(of, request) for of in rule.non_resource_rules)
            else:
                found = any(_matches_resource_rule(of, request) for of in rule.resource_rules)
            if found:
                return True
    return False


def _matches_subject(subject: Subject, request: RequestDigest) -> bool:
    if subject.user is not None:
        return subject.user.name in ("*", request.user)
    if subject.group is not None:
        return subject.group.name == "*" or subject.group.name in request.groups
    account = subject.service_account
    if account is None:
        return False
    prefix = f"system:serviceaccount:{account.namespace}:"
    return request.user.startswith(prefix) if account.name == "*" else request.user == prefix + account.name


def _matches_resource_rule(rule: ResourcePolicyRule, request: RequestDigest) -> bool:
    return (
        _contains_or_wildcard(rule.verbs, request.verb)
        and _contains_or_wildcard(rule.resources, request.resource)
        and _contains_or_wildcard(rule.api_groups, request.group)
        and (
            _contains_or_wildcard(rule.namespaces, request.namespace)
            if request.namespace
            else rule.cluster_scope
        )
    )


def _matches_non_resource_rule(rule: NonResourcePolicyRule, request: RequestDigest) -> bool:
    return _contains_or_wildcard(rule.verbs, request.verb) and any(
        url in ("*", request.path) or request.path.startswith(f"{url.removesuffix('*').removesuffix('/')}/")
        for url in rule.non_resource_urls
    )


def _contains_or_wildcard(allowed: Sequence[str], value: str) -> bool:
    return value in allowed or "*" in allowed
