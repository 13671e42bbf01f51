"""Builds the default roles and bindings from the `policy` and `controller_policy` tables, and reconciles
stored copies.

Source of the semantics: "Using RBAC Authorization", sections "Auto-reconciliation" and "Aggregated
ClusterRoles".
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import Final

from msgspec.structs import replace

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.rbac_v1 import (
    AggregationRule,
    ClusterRole,
    ClusterRoleBinding,
    PolicyRule,
    Role,
    RoleBinding,
    RoleRef,
    Subject,
)
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apiserver.authorization import gang_policy, policy
from kube.apiserver.authorization.binding_policy import CLUSTER_BINDINGS, NAMESPACE_BINDINGS, NAMESPACE_ROLES
from kube.apiserver.authorization.controller_policy import CONTROLLERS
from kube.apiserver.authorization.rbac import GROUP, AnyBinding, AnyRole

CONTROLLER_PREFIX: Final = "system:controller:"
CONTROLLER_NAMESPACE: Final = "kube-system"

LABELS: Final[Mapping[str, str]] = frozendict({"kubernetes.io/bootstrapping": "rbac-defaults"})
AUTO_UPDATE: Final = "rbac.authorization.kubernetes.io/autoupdate"
"""Setting this annotation to `false` stops the server from reconciling a default role or binding."""
_ANNOTATIONS: Final[Mapping[str, str]] = frozendict({AUTO_UPDATE: "true"})

_Rules = Mapping[str, tuple[PolicyRule, ...]]


def default_rbac_objects(
    has_gangs: bool = False, *, aggregated: bool = True, features: EnabledFeatureGates = LATEST
) -> tuple[AnyRole | AnyBinding, ...]:
    """Returns all default roles and bindings in upstream's order: ClusterRoles first, RoleBindings last.

    Set ``has_gangs`` if the cluster serves the PodGroup API. Set ``aggregated=False`` to get admin, edit and
    view without rules.
    """
    objects = _build_default_rbac_objects(has_gangs)
    if "KubeletFineGrainedAuthz" not in features:
        objects = tuple(
            replace(each, rules=tuple(rule for rule in each.rules if "nodes/configz" not in rule.resources))
            if isinstance(each, ClusterRole) and each.metadata.name == "system:kubelet-api-admin"
            else each
            for each in objects
        )
    if aggregated:
        return objects
    return tuple(
        replace(each, rules=()) if isinstance(each, ClusterRole) and each.aggregation_rule else each
        for each in objects
    )


@cache
def _build_default_rbac_objects(has_gangs: bool) -> tuple[AnyRole | AnyBinding, ...]:
    rules, controllers = policy.RULES, CONTROLLERS
    if has_gangs:
        rules = {name: (*given, *gang_policy.RULES.get(name, ())) for name, given in policy.RULES.items()}
        more = gang_policy.CONTROLLERS
        controllers = {**CONTROLLERS, **{name: (*CONTROLLERS.get(name, ()), *more[name]) for name in more}}
    return (
        *_build_cluster_roles(rules, controllers),
        *_build_cluster_role_bindings(controllers),
        *_build_roles(),
        *_build_role_bindings(),
    )


def aggregate_rules(role: ClusterRole, roles: Iterable[ClusterRole]) -> tuple[PolicyRule, ...]:
    """Returns the deduplicated rules of all roles that an aggregated role's selectors match."""
    if role.aggregation_rule is None:
        return role.rules
    selectors = role.aggregation_rule.cluster_role_selectors
    rules: list[PolicyRule] = []
    for other in sorted(roles, key=lambda other: other.metadata.name):
        if other.metadata.name != role.metadata.name and any(
            _selector_matches(selector, other.metadata.labels) for selector in selectors
        ):
            rules += [rule for rule in other.rules if rule not in rules]
    return tuple(rules)


def _selector_matches(selector: LabelSelector, labels: Mapping[str, str]) -> bool:
    """Returns whether the labels match the selector. Only matchLabels is supported, which is enough for the
    default roles.
    """
    return not selector.match_expressions and selector.match_labels.items() <= labels.items()


def reconcile(existing: AnyRole | AnyBinding, expected: AnyRole | AnyBinding) -> AnyRole | AnyBinding | None:
    """Returns `existing` plus any rules or subjects it lacks from `expected`, or None if nothing is missing.

    An administrator's additions are kept, and an object annotated `autoupdate: false` is left unchanged.
    roleRef is immutable, so the caller must recreate a binding whose roleRef differs.
    """
    meta = existing.metadata
    if meta.annotations.get(AUTO_UPDATE) == "false":
        return None
    labels = {**expected.metadata.labels, **meta.labels}
    annotations = {**expected.metadata.annotations, **meta.annotations}
    same_meta = labels == meta.labels and annotations == meta.annotations
    metadata = meta if same_meta else replace(meta, labels=labels, annotations=annotations)
    if isinstance(existing, Role | ClusterRole) and isinstance(expected, Role | ClusterRole):
        missing_rules = tuple(rule for rule in expected.rules if rule not in existing.rules)
        if isinstance(existing, ClusterRole) and existing.aggregation_rule is not None:
            missing_rules = ()
        if same_meta and not missing_rules:
            return None
        return replace(existing, metadata=metadata, rules=(*existing.rules, *missing_rules))
    if isinstance(existing, Role | ClusterRole) or isinstance(expected, Role | ClusterRole):
        raise TypeError(f"{existing.kind} {meta.name} cannot become a {expected.kind}")
    if existing.role_ref != expected.role_ref:
        return replace(expected, metadata=replace(expected.metadata, labels=labels, annotations=annotations))
    missing = tuple(subject for subject in expected.subjects if subject not in existing.subjects)
    if same_meta and not missing:
        return None
    return replace(existing, metadata=metadata, subjects=(*existing.subjects, *missing))


def _build_cluster_roles(rules: _Rules, controllers: _Rules) -> tuple[ClusterRole, ...]:
    roles = [_build_cluster_role(name, given) for name, given in rules.items()]
    roles += [_build_cluster_role(CONTROLLER_PREFIX + name, given) for name, given in controllers.items()]
    for name in reversed(policy.AGGREGATED):
        # The order matters: `view` is aggregated into `edit`, and `edit` into `admin`.
        selector = LabelSelector(match_labels={policy.AGGREGATE_LABEL + name: "true"})
        role = replace(
            _build_cluster_role(name, ()),
            aggregation_rule=AggregationRule(cluster_role_selectors=(selector,)),
        )
        roles.insert(0, replace(role, rules=aggregate_rules(role, roles)))
    return tuple(roles)


def _build_cluster_role(name: str, rules: tuple[PolicyRule, ...]) -> ClusterRole:
    labels = dict(LABELS)
    if (target := policy.AGGREGATES_TO.get(name)) is not None:
        labels[policy.AGGREGATE_LABEL + target] = "true"
    return ClusterRole(
        metadata=ObjectMeta(name=name, labels=labels, annotations=dict(_ANNOTATIONS)), rules=rules
    )


def _build_cluster_role_bindings(controllers: Iterable[str]) -> Iterator[ClusterRoleBinding]:
    subjects = dict(CLUSTER_BINDINGS)
    for name in controllers:
        subjects[CONTROLLER_PREFIX + name] = ((CONTROLLER_NAMESPACE, name),)
    for name, who in subjects.items():
        yield ClusterRoleBinding(
            metadata=_build_metadata(name),
            role_ref=RoleRef(api_group=GROUP, kind="ClusterRole", name=name),
            subjects=tuple(_build_subject(*pair) for pair in who),
        )


def _build_roles() -> Iterator[Role]:
    for (namespace, name), rules in NAMESPACE_ROLES.items():
        yield Role(metadata=_build_metadata(name, namespace), rules=rules)


def _build_role_bindings() -> Iterator[RoleBinding]:
    for (namespace, name), (role, who) in NAMESPACE_BINDINGS.items():
        yield RoleBinding(
            metadata=_build_metadata(name, namespace),
            role_ref=RoleRef(api_group=GROUP, kind="Role", name=role),
            subjects=tuple(_build_subject(*pair) for pair in who),
        )


def _build_metadata(name: str, namespace: str = "") -> ObjectMeta:
    return ObjectMeta(name=name, namespace=namespace, labels=dict(LABELS), annotations=dict(_ANNOTATIONS))


def _build_subject(kind: str, name: str) -> Subject:
    """Builds an RBAC subject. If `kind` is neither "User" nor "Group", the subject is a ServiceAccount and
    `kind` is its namespace.
    """
    if kind in ("User", "Group"):
        return Subject(api_group=GROUP, kind=kind, name=name)
    return Subject(kind="ServiceAccount", name=name, namespace=kind)
