"""Validates label selectors, node selectors and topology selector terms.

Source of the semantics: k8s.io/apimachinery/pkg/apis/meta/v1/validation and pkg/apis/core/validation.
"""

from collections.abc import Sequence
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_labels
from kube.apimachinery import names
from kube.apimachinery.meta.v1 import FieldSelectorRequirement, LabelSelector, LabelSelectorRequirement

_VALUES_REQUIRED_MESSAGE: Final = "must be specified when `operator` is 'In' or 'NotIn'"
_VALUES_FORBIDDEN_MESSAGE: Final = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
_NOT_AN_OPERATOR: Final = "not a valid selector operator"


def validate_label_selector(selector: LabelSelector | None, field: Field) -> None:
    if selector is None:
        return
    if selector.match_labels:
        validate_labels(selector.match_labels, field.child("matchLabels"))
    for at, requirement in field.child("matchExpressions").iter_items(selector.match_expressions):
        validate_requirement(requirement, at)
        validate_key_and_values(requirement.key, requirement.values, at)


def validate_requirement(
    requirement: LabelSelectorRequirement | FieldSelectorRequirement | v1.NodeSelectorRequirement,
    field: Field,
    *,
    any_operator: bool = False,
) -> None:
    """Checks that the values suit the operator. ``any_operator`` accepts unknown operators from newer clients."""
    match requirement.operator:
        case "In" | "NotIn":
            if not requirement.values:
                field.child("values").required(_VALUES_REQUIRED_MESSAGE)
        case "Exists" | "DoesNotExist":
            if requirement.values:
                field.child("values").forbidden(_VALUES_FORBIDDEN_MESSAGE)
        case _:
            if not any_operator:
                field.child("operator").report_invalid(requirement.operator, _NOT_AN_OPERATOR, named=True)


def validate_key_and_values(key: str, values: Sequence[str], field: Field) -> None:
    field.child("key").check(key, names.check_label_key)
    field.child("values").validate_each_item(values, names.check_label_value)


def validate_node_selector(selector: v1.NodeSelector, field: Field) -> None:
    terms = field.child("nodeSelectorTerms")
    if not selector.node_selector_terms:
        terms.required("must have at least one node selector term")
    terms.validate_each(selector.node_selector_terms, validate_node_selector_term)


def validate_node_selector_term(term: v1.NodeSelectorTerm, field: Field, any_value: bool = False) -> None:
    """Validates a node selector term. Pass ``any_value`` for a preferred term, where invalid label values are
    allowed.
    """
    for at, requirement in field.child("matchExpressions").iter_items(term.match_expressions):
        _validate_expression(requirement, at, any_value)
    field.child("matchFields").validate_each(term.match_fields, _validate_field)


def _validate_expression(requirement: v1.NodeSelectorRequirement, field: Field, any_value: bool) -> None:
    if requirement.operator not in ("Gt", "Lt"):
        validate_requirement(requirement, field)
    elif len(requirement.values) != 1:
        field.child("values").required("must be specified single value when `operator` is 'Lt' or 'Gt'")
    validate_key_and_values(requirement.key, () if any_value else requirement.values, field)


def _validate_field(requirement: v1.NodeSelectorRequirement, field: Field) -> None:
    if requirement.operator in ("In", "NotIn"):
        if len(requirement.values) != 1:
            detail = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
            field.child("values").required(detail)
    else:
        field.child("operator").report_invalid(requirement.operator, _NOT_AN_OPERATOR, named=True)
    if requirement.key != "metadata.name":
        field.child("key").report_invalid(requirement.key, "not a valid field selector key")
        return
    field.child("values").validate_each_item(requirement.values, names.name_is_dns_subdomain)


def validate_preferred_scheduling_terms(terms: Sequence[v1.PreferredSchedulingTerm], field: Field) -> None:
    for at, term in field.iter_items(terms):
        if not 1 <= term.weight <= 100:
            at.child("weight").report_invalid(term.weight, "must be in the range 1-100")
        validate_node_selector_term(term.preference, at.child("preference"), any_value=True)
