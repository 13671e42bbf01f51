"""Validates the selectors in access reviews and converts them to selector strings.

Source of the semantics: pkg/apis/authorization/validation, pkg/registry/authorization/util.
"""

from collections.abc import Callable, Sequence
from typing import Final

from kube.api.types.authorization_v1 import (
    FieldSelectorAttributes,
    LabelSelectorAttributes,
    ResourceAttributes,
)
from kube.api.validation.selectors import validate_key_and_values, validate_requirement
from kube.api.validation_base.field import Field
from kube.apimachinery import fields, labels
from kube.apimachinery.meta.v1 import FieldSelectorRequirement, LabelSelectorRequirement
from kube.base.concurrency.cost import charge_loop_work_budget

AnySelector = FieldSelectorAttributes | LabelSelectorAttributes
AnyRequirement = FieldSelectorRequirement | LabelSelectorRequirement

_COST_PER_VALUE: Final = 50
"""The estimated CPU cost of one selector value, charged to the event loop's work budget."""

_OPERATORS: Final = frozendict(
    {
        "In": labels.IN,
        "NotIn": labels.NOT_IN,
        "Exists": labels.EXISTS,
        "DoesNotExist": labels.DOES_NOT_EXIST,
    }
)


def validate_selectors(asked: ResourceAttributes, field: Field) -> None:
    for name, selector in (("fieldSelector", asked.field_selector), ("labelSelector", asked.label_selector)):
        if selector is not None:
            _validate_selector(selector, field.child(name))


def _validate_selector(selector: AnySelector, field: Field) -> None:
    requirements = field.child("requirements")
    asked: Sequence[AnyRequirement] = selector.requirements
    if selector.raw_selector and selector.requirements:
        field.child("rawSelector").report_invalid(
            selector.raw_selector, "may not specified at the same time as requirements"
        )
    if not selector.raw_selector and not selector.requirements:
        requirements.required(f"when {field} is specified, requirements or rawSelector is required")
    for at, requirement in requirements.iter_items(asked):
        charge_loop_work_budget(_COST_PER_VALUE * (1 + len(requirement.values)))
        if isinstance(requirement, FieldSelectorRequirement) and not requirement.key:
            at.child("key").required("must be specified")
        validate_requirement(requirement, at, any_operator=True)
        if isinstance(requirement, LabelSelectorRequirement):
            validate_key_and_values(requirement.key, requirement.values, at)


def selectors_to_strings(asked: ResourceAttributes) -> tuple[str, str, str]:
    """Returns an access review's (field selector, label selector, message about ignored terms)."""
    # Ignoring a term is safe: the selector then matches more objects, and so needs more permissions.
    of_fields, first = _selector_to_string(
        "fieldSelector", asked.field_selector, fields.parse_field_selector, _format_field_requirements
    )
    of_labels, second = _selector_to_string(
        "labelSelector", asked.label_selector, labels.parse_label_selector, _format_label_requirements
    )
    return of_fields, of_labels, "; ".join(filter(None, (first, second)))


def _selector_to_string(
    name: str,
    selector: AnySelector | None,
    parse: Callable[[str], object],
    read: Callable[[Sequence[AnyRequirement]], tuple[str, bool]],
) -> tuple[str, str]:
    """Returns the selector as a string, and a message if any part of it was ignored."""
    text, is_whole = "", True
    if selector is not None:
        charge_loop_work_budget(
            10 * len(selector.raw_selector)
            + _COST_PER_VALUE * sum(1 + len(each.values) for each in selector.requirements)
        )
    if selector is not None and selector.requirements:
        text, is_whole = read(selector.requirements)
    elif selector is not None:
        try:
            text = str(parse(selector.raw_selector))
        except ValueError:
            is_whole = False
    partly = "partially " if text else ""
    return text, "" if is_whole else f"spec.resourceAttributes.{name} {partly}ignored due to parse error"


def _format_field_requirements(requirements: Sequence[AnyRequirement]) -> tuple[str, bool]:
    """Returns the field selector string and whether it is complete. Only single-value In and NotIn
    requirements are supported.
    """
    known = tuple(
        fields.FieldRequirement(each.key, each.operator == "In", each.values[0])
        for each in requirements
        if each.operator in ("In", "NotIn") and len(each.values) == 1
    )
    return str(fields.FieldSelector(known)), len(known) == len(requirements)


def _format_label_requirements(requirements: Sequence[AnyRequirement]) -> tuple[str, bool]:
    known = []
    for each in requirements:
        try:
            known.append(labels.new_requirement(each.key, _OPERATORS.get(each.operator, ""), each.values))
        except labels.SelectorError:
            continue
    return str(labels.Selector(known)), len(known) == len(requirements)
