"""Fills in aggregated ClusterRoles, such as ``admin``, ``edit`` and ``view``, with the rules of the roles
that they select (pkg/controller/clusterroleaggregation).
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.rbac_v1 import ClusterRole, PolicyRule
from kube.apimachinery import labels
from kube.controllers.framework.interface import Environment, Result, Watch

_AGGREGATED_ROLES_INDEX: Final = "clusterrole-aggregation/aggregated"


def _index_aggregated_roles(role: ClusterRole) -> tuple[str, ...]:
    return () if role.aggregation_rule is None else ("",)


def _depends_on(aggregated: ClusterRole, other: ClusterRole | None) -> bool:
    assert aggregated.aggregation_rule is not None
    if other is None:
        return False
    return other.metadata.name == aggregated.metadata.name or any(
        labels.matches_if_selector_is_valid(selector, other.metadata.labels)
        for selector in aggregated.aggregation_rule.cluster_role_selectors
    )


def aggregate_rules(role: ClusterRole, roles: Iterable[ClusterRole]) -> tuple[PolicyRule, ...]:
    """Returns the deduplicated rules of the selected roles, ordered by selector and then by role name. Raises
    SelectorError.
    """
    if role.aggregation_rule is None:
        return role.rules
    others = sorted(
        (other for other in roles if other.metadata.name != role.metadata.name),
        key=lambda other: other.metadata.name,
    )
    selectors = map(labels.from_label_selector, role.aggregation_rule.cluster_role_selectors)
    rules = [
        rule
        for selector in selectors
        for other in others
        if selector.matches(other.metadata.labels)
        for rule in other.rules
    ]
    return tuple(dict.fromkeys(rules))


class ClusterRoleAggregationController:
    """Work queue keys are the names of aggregated ClusterRoles."""

    name = "clusterrole-aggregation"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._roles = environment.listers.lister(ClusterRole)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(
                ClusterRole,
                self._queue_keys_for_role_change,
                indexes={_AGGREGATED_ROLES_INDEX: _index_aggregated_roles},
            ),
        )

    def _queue_keys_for_role_change(self, old: ClusterRole | None, new: ClusterRole | None) -> Iterable[str]:
        if (
            old is not None
            and new is not None
            and (old.rules, old.aggregation_rule, old.metadata.labels)
            == (new.rules, new.aggregation_rule, new.metadata.labels)
        ):
            return ()
        aggregated = self._roles.by_index(_AGGREGATED_ROLES_INDEX, "")
        return [role.metadata.name for role in aggregated if _depends_on(role, old) or _depends_on(role, new)]

    async def reconcile(self, key: str) -> Result:
        role = self._roles.get("", key)
        if role is None:
            return Result()
        rules = aggregate_rules(role, self._roles)
        if rules != role.rules:
            await self._client.update(replace(role, rules=rules))
        return Result()
