"""Builds the SubjectAccessReview spec that is sent to webhooks and evaluated by match conditions.

Source of the semantics: plugin/pkg/authorizer/webhook (Authorize, resourceAttributesFrom).
"""

from typing import Any, Final

from kube.apimachinery import fields, labels
from kube.apiserver.authorization.interface import Attributes

_OPERATORS: Final = frozendict(
    {
        labels.IN: "In",
        labels.EQUALS: "In",
        labels.DOUBLE_EQUALS: "In",
        labels.NOT_IN: "NotIn",
        labels.NOT_EQUALS: "NotIn",
        labels.EXISTS: "Exists",
        labels.DOES_NOT_EXIST: "DoesNotExist",
    }
)
"""Maps label selector operators to their names in a SubjectAccessReview."""


def build_access_review_for_cel(attributes: Attributes) -> dict[str, Any]:
    """Returns the SubjectAccessReview spec for CEL expressions. Fields are included even if they are empty strings."""
    user = attributes.user
    spec: dict[str, Any] = {
        "user": user.username,
        "uid": user.uid,
        "groups": list(user.groups),
        "extra": {key: list(values) for key, values in user.extra.items()},
    }
    if not attributes.resource_request:
        spec["nonResourceAttributes"] = {"path": attributes.path, "verb": attributes.verb}
        return spec
    spec["resourceAttributes"] = {
        "namespace": attributes.namespace,
        "verb": attributes.verb,
        "group": attributes.api_group,
        "version": attributes.api_version,
        "resource": attributes.resource,
        "subresource": attributes.subresource,
        "name": attributes.name,
        **_selector_attributes(attributes),
    }
    return spec


def build_access_review_for_webhook(attributes: Attributes) -> dict[str, Any]:
    """Returns the spec to send to a webhook, with empty fields omitted."""
    spec = build_access_review_for_cel(attributes)
    for name in ("resourceAttributes", "nonResourceAttributes"):
        if name in spec:
            spec[name] = {key: value for key, value in spec[name].items() if value}
    return {name: value for name, value in spec.items() if value}


def _selector_attributes(attributes: Attributes) -> dict[str, Any]:
    """Returns the request's selectors. An invalid selector is omitted here, and rejected after
    authorization.
    """
    found = {
        "fieldSelector": _field_requirements(attributes.field_selector),
        "labelSelector": _label_requirements(attributes.label_selector),
    }
    return {name: {"requirements": requirements} for name, requirements in found.items() if requirements}


def _field_requirements(text: str) -> list[dict[str, Any]]:
    try:
        found = fields.parse_field_selector(text).requirements if text else ()
    except fields.FieldSelectorError:
        return []
    return [
        {"key": each.field, "operator": "In" if each.equal else "NotIn", "values": [each.value]}
        for each in found
    ]


def _label_requirements(text: str) -> list[dict[str, Any]]:
    try:
        found = labels.parse_label_selector(text).requirements if text else ()
    except labels.SelectorError:
        return []
    made = []
    for each in found:
        # Dropping a requirement is safe, because the webhook must then approve access to more objects.
        if each.operator in _OPERATORS:
            requirement: dict[str, Any] = {"key": each.key, "operator": _OPERATORS[each.operator]}
            made.append(requirement | ({"values": list(each.values)} if each.values else {}))
    return made
