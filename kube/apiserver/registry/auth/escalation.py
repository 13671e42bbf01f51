"""Prevents privilege escalation: before a role or binding is written, checks that the user holds every
permission it grants.

Source of the semantics: pkg/registry/rbac (escalation_check.go, the policybased storages),
k8s.io/component-helpers auth/rbac/validation; the page "Using RBAC Authorization" (privilege escalation
prevention).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.resources import Resource
from kube.api.types.rbac_v1 import ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding
from kube.apimachinery.errors import ApiError, forbidden, not_found, with_error_source
from kube.apimachinery.gofmt import quote, quote_all
from kube.apimachinery.meta.accessor import only_changes_gc_fields
from kube.apimachinery.version import GroupResource
from kube.apiserver.authentication.interface import MASTERS
from kube.apiserver.authorization.interface import (
    Attributes,
    Authorizer,
    Decision,
    retry_while_authorization_pending,
)
from kube.apiserver.authorization.rbac import GROUP, RbacPolicy
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy

ALL: Final = "*"
_CLUSTER_ADMIN_RULES: Final = (
    PolicyRule(verbs=(ALL,), api_groups=(ALL,), resources=(ALL,)),
    PolicyRule(verbs=(ALL,), non_resource_urls=(ALL,)),
)

AnyRole = Role | ClusterRole
AnyBinding = RoleBinding | ClusterRoleBinding


class EscalationGuard:
    """Checks RBAC writes for escalation. ``rules`` provides users' permissions, and ``authorizer`` checks the
    ``escalate`` and ``bind`` verbs.
    """

    def __init__(self, authorizer: Authorizer, rules: RbacPolicy) -> None:
        self._authorizer = authorizer
        self._rules = rules

    async def confirm_no_escalation(
        self, ctx: RequestContext, obj: AnyRole | AnyBinding, roles: Mapping[str, RegistryStore]
    ) -> None:
        """Raises ApiError 403 if the user lacks a permission being granted, or 404 if the referenced role
        does not exist.
        """
        if MASTERS in ctx.user.groups:
            return
        if isinstance(obj, Role | ClusterRole):
            await self._check_role_escalation(ctx, obj)
        else:
            await self._check_binding_escalation(
                ctx, obj, roles["Role" if obj.role_ref.kind == "Role" else "ClusterRole"]
            )

    async def _check_role_escalation(self, ctx: RequestContext, role: AnyRole) -> None:
        if await self._is_authorized(ctx, "escalate", ctx.resource.plural, ctx.name):
            return
        self._require_user_has_permissions(ctx, role.metadata.name, role.rules)
        aggregates = isinstance(role, ClusterRole) and role.aggregation_rule is not None
        if aggregates and self._find_missing_rules(ctx, _CLUSTER_ADMIN_RULES):
            why = "must have cluster-admin privileges to use the aggregationRule"
            raise self._forbidden_error(ctx, role.metadata.name, why)

    async def _check_binding_escalation(
        self, ctx: RequestContext, binding: AnyBinding, roles: RegistryStore
    ) -> None:
        name = binding.role_ref.name
        if await self._is_authorized(ctx, "bind", roles.resource.plural, name):
            return
        namespace = ctx.namespace if roles.resource.namespaced else ""
        try:
            role: AnyRole = (await roles.get(replace(ctx, namespace=namespace, name=name))).object
        except ApiError as error:
            if error.code != 404:
                raise
            # To match upstream, the error names "rolebindings" or "clusterrolebindings", although it is the
            # role that is missing.
            raise not_found(GroupResource(GROUP, ctx.resource.plural), name) from None
        self._require_user_has_permissions(ctx, binding.metadata.name, role.rules)

    async def _is_authorized(self, ctx: RequestContext, verb: str, plural: str, name: str) -> bool:
        asked = Attributes(
            user=ctx.user,
            verb=verb,
            namespace=ctx.namespace,
            api_group=GROUP,
            api_version=ALL,
            resource=plural,
            name=name,
        )
        verdict = await retry_while_authorization_pending(lambda: self._authorizer.authorize(asked))
        return verdict.decision is Decision.ALLOW

    def _require_user_has_permissions(
        self, ctx: RequestContext, name: str, rules: Sequence[PolicyRule]
    ) -> None:
        missing = self._find_missing_rules(ctx, rules)
        if missing:
            user = ctx.user
            why = (
                f"user {quote(user.username)} (groups={quote_all(user.groups)}) is attempting to grant RBAC "
                "permissions not currently held:\n"
                + "\n".join(sorted({format_rule(rule) for rule in missing}))
            )
            raise with_error_source(self._forbidden_error(ctx, name, why), "escalation")

    def _find_missing_rules(self, ctx: RequestContext, rules: Sequence[PolicyRule]) -> list[PolicyRule]:
        held = self._rules.rules_for(ctx.user, ctx.namespace)
        owned = [
            PolicyRule(verbs=verbs, api_groups=groups, resources=resources, resource_names=names)
            for verbs, groups, resources, names in held.resources
        ]
        owned += [PolicyRule(verbs=verbs, non_resource_urls=urls) for verbs, urls in held.paths]
        return compact_rules(find_uncovered_rules(owned, rules))

    @staticmethod
    def _forbidden_error(ctx: RequestContext, name: str, why: str) -> ApiError:
        return forbidden(GroupResource(GROUP, ctx.resource.plural), name, why)


# -- rule comparison


def find_uncovered_rules(owned: Sequence[PolicyRule], wanted: Iterable[PolicyRule]) -> list[PolicyRule]:
    """Splits the wanted rules into single permissions, and returns those that no owned rule covers."""
    return [
        piece
        for rule in wanted
        for piece in _break_down_rule(rule)
        if not any(_rule_covers(each, piece) for each in owned)
    ]


def _break_down_rule(rule: PolicyRule) -> Iterator[PolicyRule]:
    for group in rule.api_groups:
        for resource in rule.resources:
            for verb in rule.verbs:
                piece = PolicyRule(verbs=(verb,), api_groups=(group,), resources=(resource,))
                if not rule.resource_names:
                    yield piece
                for name in rule.resource_names:
                    yield replace(piece, resource_names=(name,))
    for url in rule.non_resource_urls:
        for verb in rule.verbs:
            yield PolicyRule(verbs=(verb,), non_resource_urls=(url,))


def _rule_covers(rule: PolicyRule, piece: PolicyRule) -> bool:
    if ALL not in rule.verbs and piece.verbs[0] not in rule.verbs:
        return False
    if piece.non_resource_urls:
        return any(_path_covers(url, piece.non_resource_urls[0]) for url in rule.non_resource_urls)
    if ALL not in rule.api_groups and piece.api_groups[0] not in rule.api_groups:
        return False
    if not _resource_covers(rule.resources, piece.resources[0]):
        return False
    if not rule.resource_names:
        return True
    return bool(piece.resource_names) and piece.resource_names[0] in rule.resource_names


def _resource_covers(resources: Sequence[str], wanted: str) -> bool:
    if ALL in resources or wanted in resources:
        return True
    _, slash, subresource = wanted.partition("/")
    return bool(slash) and f"*/{subresource}" in resources


def _path_covers(url: str, wanted: str) -> bool:
    if url in (ALL, wanted):
        return True
    return url.endswith(ALL) and wanted.startswith(url[:-1])


def compact_rules(pieces: Iterable[PolicyRule]) -> list[PolicyRule]:
    """Merges rules that differ only in their verbs."""
    found: dict[tuple[tuple[str, ...], ...], PolicyRule] = {}
    for piece in pieces:
        key = (piece.api_groups, piece.resources, piece.resource_names, piece.non_resource_urls)
        held = found.get(key)
        found[key] = piece if held is None else replace(held, verbs=held.verbs + piece.verbs)
    return list(found.values())


def format_rule(rule: PolicyRule) -> str:
    """Formats a rule on one line: ``{APIGroups:["apps"], Resources:["deployments"], Verbs:["get"
    "list"]}``.
    """
    fields = (
        ("APIGroups", rule.api_groups),
        ("Resources", rule.resources),
        ("NonResourceURLs", rule.non_resource_urls),
        ("ResourceNames", rule.resource_names),
        ("Verbs", rule.verbs),
    )
    return "{" + ", ".join(f"{name}:{quote_all(values)}" for name, values in fields if values) + "}"


class EscalationCheckStrategy(RegistryStrategy):
    """The strategy for roles and bindings, which checks for escalation. ``roles`` maps Role and ClusterRole
    to their stores.
    """

    def __init__(
        self, resource: Resource, guard: EscalationGuard, roles: Mapping[str, RegistryStore]
    ) -> None:
        super().__init__(resource)
        self._guard = guard
        self._roles = roles

    async def check_permissions(self, ctx: RequestContext, new: Any, old: Any) -> None:
        if old is None or not only_changes_gc_fields(new, old):
            await self._guard.confirm_no_escalation(ctx, new, self._roles)
