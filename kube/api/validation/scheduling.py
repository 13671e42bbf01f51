"""Validates a pod's affinity, tolerations, topology spread constraints and scheduling gates.

Source of the semantics: pkg/apis/core/validation; KEP-3521 (gates), KEP-3633 (matchLabelKeys), KEP-5471 (Lt
and Gt).
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types import core_v1 as v1
from kube.api.validation import checks, selectors
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import LabelSelector

EFFECTS: Final = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_OPERATORS: Final = ("Equal", "Exists", "Lt", "Gt")
_WHEN_UNSATISFIABLE_VALUES: Final = ("DoNotSchedule", "ScheduleAnyway")
_NODE_POLICIES: Final = ("Honor", "Ignore")
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_INT64: Final = re.compile("0|-?[1-9][0-9]*", re.ASCII)


def validate_affinity(affinity: v1.Affinity, field: Field) -> None:
    node = affinity.node_affinity
    if node is not None:
        at = field.child("nodeAffinity")
        if node.required_during_scheduling_ignored_during_execution is not None:
            selector = node.required_during_scheduling_ignored_during_execution
            selectors.validate_node_selector(selector, at.child(_REQUIRED))
        terms = node.preferred_during_scheduling_ignored_during_execution
        selectors.validate_preferred_scheduling_terms(terms, at.child(_PREFERRED))
    if affinity.pod_affinity is not None:
        _validate_pod_affinity(affinity.pod_affinity, field.child("podAffinity"))
    if affinity.pod_anti_affinity is not None:
        _validate_pod_affinity(affinity.pod_anti_affinity, field.child("podAntiAffinity"))


def _validate_pod_affinity(affinity: v1.PodAffinity | v1.PodAntiAffinity, field: Field) -> None:
    at = field.child(_REQUIRED)
    for term_field, term in at.iter_items(affinity.required_during_scheduling_ignored_during_execution):
        _validate_pod_affinity_term(term, term_field)
    at = field.child(_PREFERRED)
    for weighted_field, weighted in at.iter_items(
        affinity.preferred_during_scheduling_ignored_during_execution
    ):
        if not 1 <= weighted.weight <= 100:
            weighted_field.child("weight").report_invalid(weighted.weight, "must be in the range 1-100")
        _validate_pod_affinity_term(weighted.pod_affinity_term, weighted_field.child("podAffinityTerm"))


def _validate_pod_affinity_term(term: v1.PodAffinityTerm, field: Field) -> None:
    selectors.validate_label_selector(term.label_selector, field.child("labelSelector"))
    selectors.validate_label_selector(term.namespace_selector, field.child("namespaceSelector"))
    for namespace in term.namespaces:
        field.child("namespace").check(namespace, names.name_is_dns_label)
    selector, match, mismatch = term.label_selector, term.match_label_keys, term.mismatch_label_keys
    _validate_label_keys(selector, match, mismatch, field)
    if not term.topology_key:
        field.child("topologyKey").required("can not be empty")
    field.child("topologyKey").check(term.topology_key, names.check_label_key)


def _validate_label_keys(
    selector: LabelSelector | None, match: Sequence[str], mismatch: Sequence[str], field: Field
) -> None:
    """Validates ``matchLabelKeys`` and ``mismatchLabelKeys`` against the label selector."""
    if not match and not mismatch:
        return
    _validate_keys(match, selector, field.child("matchLabelKeys"))
    _validate_keys(mismatch, selector, field.child("mismatchLabelKeys"))
    positions = {key: i for i, key in enumerate(match)}
    if selector is not None and positions:
        seen = set(selector.match_labels)
        for expression in selector.match_expressions:
            # The server has already added each key to the selector once. Only a second use is an error.
            if expression.key in positions and expression.key in seen:
                detail = "exists in both matchLabelKeys and labelSelector"
                field.index(positions[expression.key]).report_invalid(expression.key, detail)
            seen.add(expression.key)
    for key_field, key in field.child("matchLabelKeys").iter_items(match):
        if key in mismatch:
            key_field.report_invalid(key, "exists in both matchLabelKeys and mismatchLabelKeys")


def _validate_keys(keys: Sequence[str], selector: LabelSelector | None, field: Field) -> None:
    if keys and selector is None:
        field.forbidden("must not be specified when labelSelector is not set")
        return
    field.validate_each_item(keys, names.check_label_key)


def validate_topology_spread_constraints(
    constraints: Sequence[v1.TopologySpreadConstraint], field: Field
) -> None:
    last = {(each.topology_key, each.when_unsatisfiable): i for i, each in enumerate(constraints)}
    for i, constraint in enumerate(constraints):
        at = field.index(i)
        if constraint.max_skew <= 0:
            at.child("maxSkew").report_invalid(constraint.max_skew, checks.NOT_POSITIVE)
        if not constraint.topology_key:
            at.child("topologyKey").required("can not be empty")
        at.child("whenUnsatisfiable").check_enum(constraint.when_unsatisfiable, _WHEN_UNSATISFIABLE_VALUES)
        pair = (constraint.topology_key, constraint.when_unsatisfiable)
        if i < last[pair]:
            at.child("{topologyKey, whenUnsatisfiable}").duplicate(f"{{{pair[0]}, {pair[1]}}}")
        _validate_min_domains(constraint, at.child("minDomains"))
        at.check_enum_attributes(
            constraint, node_affinity_policy=_NODE_POLICIES, node_taints_policy=_NODE_POLICIES
        )
        if "MatchLabelKeysInPodTopologySpreadSelectorMerge" in field.features:
            _validate_label_keys(constraint.label_selector, constraint.match_label_keys, (), at)
        else:
            _validate_unmerged_label_keys(constraint, at.child("matchLabelKeys"))
        selectors.validate_label_selector(constraint.label_selector, at.child("labelSelector"))


def _validate_unmerged_label_keys(constraint: v1.TopologySpreadConstraint, field: Field) -> None:
    """The server has not added the keys to the selector, so any use of them there is an error."""
    keys, selector = constraint.match_label_keys, constraint.label_selector
    _validate_keys(keys, selector, field)
    used = {*selector.match_labels, *(each.key for each in selector.match_expressions)} if selector else ()
    for at, key in field.iter_items(keys):
        if key in used:
            at.report_invalid(key, "exists in both matchLabelKeys and labelSelector")


def _validate_min_domains(constraint: v1.TopologySpreadConstraint, field: Field) -> None:
    if constraint.min_domains is None:
        return
    if constraint.min_domains <= 0:
        field.report_invalid(constraint.min_domains, checks.NOT_POSITIVE)
    action = constraint.when_unsatisfiable
    if action != "DoNotSchedule":
        detail = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
        field.report_invalid(constraint.min_domains, detail)


def validate_tolerations(tolerations: Sequence[v1.Toleration], field: Field) -> None:
    for at, toleration in field.iter_items(tolerations):
        key, operator = toleration.key, toleration.operator
        if key:
            at.child("key").check(key, names.check_label_key)
        elif operator != "Exists":
            detail = (
                'operator must be Exists when `key` is empty, which means "match all values and all keys"'
            )
            at.child("operator").report_invalid(operator, detail)
        if toleration.toleration_seconds is not None and toleration.effect != "NoExecute":
            detail = "effect must be 'NoExecute' when `tolerationSeconds` is set"
            at.child("effect").report_invalid(toleration.effect, detail)
        if operator != "Exists" or toleration.value:
            _validate_operator(toleration, at.child("operator"))
        at.child("effect").check_enum(toleration.effect or None, EFFECTS)


def _validate_operator(toleration: v1.Toleration, field: Field) -> None:
    value, compares = toleration.value, "TaintTolerationComparisonOperators" in field.features
    match toleration.operator:
        case "" | "Equal":
            if complaints := names.check_label_value(value):
                field.report_invalid(value, ";".join(complaints))
        case "Exists":
            field.report_invalid(value, "value must be empty when `operator` is 'Exists'")
        case "Lt" | "Gt" if compares:
            if not _INT64.fullmatch(value) or not -(2**63) <= int(value) < 2**63:
                field.report_invalid(value, "value must be a valid integer when `operator` is 'Lt' or 'Gt'")
        case _:
            names_all = toleration.operator in _OPERATORS and "1.35" in field.features
            field.add_not_supported_error(
                toleration.operator, _OPERATORS if compares or names_all else _OPERATORS[:2]
            )


def validate_only_added_tolerations(
    new: Sequence[v1.Toleration], old: Sequence[v1.Toleration], field: Field
) -> None:
    """Tolerations may be added. Existing ones may only change their ``tolerationSeconds``."""
    if new is old:
        return
    kept = {_without_toleration_seconds(toleration) for toleration in new}
    if any(_without_toleration_seconds(toleration) not in kept for toleration in old):
        field.forbidden("existing toleration can not be modified except its tolerationSeconds")
        return
    validate_tolerations(new, field)


def _without_toleration_seconds(toleration: v1.Toleration) -> v1.Toleration:
    return replace(toleration, toleration_seconds=None)


def validate_scheduling_gates(gates: Sequence[v1.PodSchedulingGate], field: Field) -> None:
    seen: set[str] = set()
    for at, gate in field.iter_items(gates):
        at.check(gate.name, names.check_label_key)
        at.check_unique(gate.name, seen)


def validate_only_deleted_scheduling_gates(
    new: Sequence[v1.PodSchedulingGate], old: Sequence[v1.PodSchedulingGate], field: Field
) -> None:
    known = {gate.name for gate in old}
    for at, gate in field.iter_items(new):
        if gate.name not in known:
            detail = f"only deletion is allowed, but found new scheduling gate '{gate.name}'"
            at.child("name").forbidden(detail)


def validate_node_selector_mutation(new: Mapping[str, str], old: Mapping[str, str], field: Field) -> None:
    """Only additions to the node selector of a gated pod are allowed."""
    if any(new.get(key) != value for key, value in old.items()):
        detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
        field.report_invalid(new, detail)


def validate_node_affinity_mutation(
    new: v1.NodeAffinity | None, old: v1.NodeAffinity | None, field: Field
) -> None:
    """The required node affinity terms of a gated pod may only become stricter."""
    before = old.required_during_scheduling_ignored_during_execution if old is not None else None
    if before is None:
        return
    after = new.required_during_scheduling_ignored_during_execution if new is not None else None
    old_terms = before.node_selector_terms
    new_terms = after.node_selector_terms if after is not None else ()
    at = field.child(_REQUIRED, "nodeSelectorTerms")
    if old_terms and len(old_terms) != len(new_terms):
        at.report_invalid(new_terms, "no additions/deletions to non-empty NodeSelectorTerms list are allowed")
        return
    for i, (new_term, old_term) in enumerate(zip(new_terms, old_terms, strict=False)):
        if not _only_appends_requirements(new_term, old_term):
            at.index(i).report_invalid(new_term, "only additions are allowed (no mutations or deletions)")


def _only_appends_requirements(new: v1.NodeSelectorTerm, old: v1.NodeSelectorTerm) -> bool:
    if not old.match_expressions and not old.match_fields:
        return not new.match_expressions and not new.match_fields
    return (
        new.match_expressions[: len(old.match_expressions)] == old.match_expressions
        and new.match_fields[: len(old.match_fields)] == old.match_fields
    )


class _Taint(Struct, frozen=True, rename="pascal"):
    """A taint, with the field names that upstream uses in error messages."""

    key: str
    value: str
    effect: str
    time_added: str | None


def validate_taints(taints: Sequence[v1.Taint], field: Field) -> None:
    seen: set[tuple[str, str]] = set()
    for at, taint in field.iter_items(taints):
        at.child("key").check(taint.key, names.check_label_key)
        if complaints := names.check_label_value(taint.value):
            at.child("value").report_invalid(taint.value, ";".join(complaints))
        at.child("effect").require_one_of(taint.effect, EFFECTS)
        if (taint.effect, taint.key) in seen:
            twin = _Taint(taint.key, taint.value, taint.effect, taint.time_added)
            at.duplicate(twin, "taints must be unique by key and effect pair")
        seen.add((taint.effect, taint.key))
