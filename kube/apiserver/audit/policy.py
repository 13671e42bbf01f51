"""Audit policies: the first rule that matches a request decides how much of it is logged.

Source of the semantics: audit.k8s.io/v1 and its validation; k8s.io/apiserver/pkg/audit/policy; the page "Auditing".
"""

from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec import Struct, field

from kube.api.validation_base.field import Field, collect_errors
from kube.apimachinery.config_files import ConfigFile
from kube.apimachinery.names import check_dns1123_subdomain
from kube.apiserver.authorization.interface import Attributes

NONE: Final = "None"
METADATA: Final = "Metadata"
REQUEST: Final = "Request"
RESPONSE: Final = "RequestResponse"
LEVELS: Final = (NONE, METADATA, REQUEST, RESPONSE)

RECEIVED: Final = "RequestReceived"
STARTED: Final = "ResponseStarted"
COMPLETE: Final = "ResponseComplete"
PANIC: Final = "Panic"
STAGES: Final = (RECEIVED, STARTED, COMPLETE, PANIC)

KIND: Final = "Policy"
API_VERSION: Final = "audit.k8s.io/v1"


class GroupResources(Struct, frozen=True, rename="camel"):
    group: str = ""
    resources: tuple[str, ...] = ()
    resource_names: tuple[str, ...] = ()


class PolicyRule(Struct, frozen=True, rename="camel"):
    """An audit policy rule. An empty list field matches everything."""

    level: str = ""
    users: tuple[str, ...] = ()
    user_groups: tuple[str, ...] = ()
    verbs: tuple[str, ...] = ()
    resources: tuple[GroupResources, ...] = ()
    namespaces: tuple[str, ...] = ()
    non_resource_urls: tuple[str, ...] = field(default=(), name="nonResourceURLs")
    omit_stages: tuple[str, ...] = ()
    omit_managed_fields: bool | None = None


class Policy(Struct, frozen=True, rename="camel"):
    """A parsed audit policy (audit.k8s.io). Don't construct it directly; pass the policy file in the
    ``audit`` setting of ``Cluster``.
    """

    kind: str = ""
    api_version: str = ""
    rules: tuple[PolicyRule, ...] = ()
    omit_stages: tuple[str, ...] = ()
    omit_managed_fields: bool = False

    def find_rule(self, attributes: Attributes) -> PolicyRule | None:
        """Returns the first matching rule merged with the policy-wide settings, or None if the request is not
        logged.
        """
        for rule in self.rules:
            if _rule_matches(rule, attributes):
                if rule.level == NONE:
                    return None
                omit = rule.omit_managed_fields
                return msgspec.structs.replace(
                    rule,
                    omit_stages=(*self.omit_stages, *rule.omit_stages),
                    omit_managed_fields=self.omit_managed_fields if omit is None else omit,
                )
        return None


def load_policy(data: bytes, source: str = "") -> Policy:
    """Parses an audit policy from YAML or JSON. Raises ConfigurationError."""
    file = ConfigFile(data, source, lenient=True)
    policy = file.decode_versioned_config(Policy, KIND, (API_VERSION,))
    if not policy.rules:
        raise file.error_at(("rules",), "loaded illegal policy with 0 rules")
    file.raise_for_errors(collect_errors(_validate_policy, policy))
    return policy


def _rule_matches(rule: PolicyRule, attributes: Attributes) -> bool:
    user = attributes.user
    if rule.users and user.username not in rule.users:
        return False
    if rule.user_groups and not set(rule.user_groups) & set(user.groups):
        return False
    if rule.verbs and attributes.verb not in rule.verbs:
        return False
    if rule.namespaces or rule.resources:
        return attributes.resource_request and _matches_resource(rule, attributes)
    if rule.non_resource_urls:
        return not attributes.resource_request and any(
            url in ("*", attributes.path)
            or (url.endswith("*") and attributes.path.startswith(url.rstrip("*")))
            for url in rule.non_resource_urls
        )
    return True


def _matches_resource(rule: PolicyRule, attributes: Attributes) -> bool:
    if rule.namespaces and attributes.namespace not in rule.namespaces:
        return False
    if not rule.resources:
        return True
    resource, subresource = attributes.resource, attributes.subresource
    wanted = {"*", f"{resource}/{subresource}" if subresource else resource, f"{resource}/*"}
    if subresource:
        wanted.add(f"*/{subresource}")
    return any(
        each.group in ("*", attributes.api_group)
        and (
            not each.resources
            or (
                (not each.resource_names or attributes.name in each.resource_names)
                and not wanted.isdisjoint(each.resources)
            )
        )
        for each in rule.resources
    )


def _validate_policy(policy: Policy, field: Field) -> None:
    _validate_stages(policy.omit_stages, field.child("omitStages"))
    for where, rule in field.child("rules").iter_items(policy.rules):
        where.child("level").require_one_of(rule.level, LEVELS)
        urls = where.child("nonResourceURLs")
        for at, url in urls.iter_items(rule.non_resource_urls):
            if url != "*" and not url.startswith("/"):
                at.report_invalid(url, "non-resource URL rules must begin with a '/' character")
            if "*" in url[:-1]:
                at.report_invalid(
                    url, "non-resource URL wildcards '*' must be the final character of the rule"
                )
        for each in rule.resources:
            if each.group not in ("", "*"):
                where.child("resources", "group").check(each.group, check_dns1123_subdomain)
            if each.resource_names and not each.resources:
                why = "using resourceNames requires at least one resource"
                where.child("resources", "resourceNames").report_invalid(each.resource_names, why)
        _validate_stages(rule.omit_stages, where.child("omitStages"))
        if rule.non_resource_urls and (rule.resources or rule.namespaces):
            why = "rules cannot apply to both regular resources and non-resource URLs"
            urls.report_invalid(rule.non_resource_urls, why)


def _validate_stages(stages: Sequence[str], field: Field) -> None:
    for where, stage in field.iter_items(stages):
        if stage not in STAGES:
            where.report_invalid(stage, f"allowed stages are {','.join(STAGES)}")
