"""Validates FlowSchemas and PriorityLevelConfigurations.

Source of the semantics: pkg/apis/flowcontrol/validation, KEP-1040 (priority and fairness; shuffle sharding).
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from kube.api.types import flowcontrol_v1
from kube.api.validation.rules import KindValidators, make_update_validator_from_create
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

EXEMPT: Final = "exempt"
MAX_PRECEDENCE: Final = 10_000
MAX_QUEUES: Final = 10_000_000
MAX_HASH_BITS: Final = 60
_METHODS: Final = ("ByNamespace", "ByUser")
_VERBS: Final = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")
_NAMESPACE: Final = "each member of this list must be '*' or a DNS-1123 label; "


def validate_flow_schema(schema: flowcontrol_v1.FlowSchema, field: Field) -> None:
    validate_object_meta(schema.metadata, False, names.name_is_dns_subdomain, field)
    _validate_schema_spec(schema.spec, schema.metadata.name, field.child("spec"))
    _validate_conditions(schema.status.conditions, field.child("status", "conditions"))


def validate_status_update(
    new: flowcontrol_v1.FlowSchema | flowcontrol_v1.PriorityLevelConfiguration,
    old: flowcontrol_v1.FlowSchema | flowcontrol_v1.PriorityLevelConfiguration,
    field: Field,
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_conditions(new.status.conditions, field.child("status", "conditions"))


def _validate_conditions(conditions: Iterable[Any], field: Field) -> None:
    seen: set[str] = set()
    for condition_field, condition in field.iter_items(conditions):
        at = condition_field.child("type")
        at.check_unique(condition.type, seen)
        if not condition.type:
            at.required()


def _validate_schema_spec(spec: flowcontrol_v1.FlowSchemaSpec, name: str, field: Field) -> None:
    precedence, at = spec.matching_precedence, field.child("matchingPrecedence")
    if precedence <= 0:
        at.report_invalid(precedence, "must be a positive value")
    if precedence > MAX_PRECEDENCE:
        at.report_invalid(precedence, f"must not be greater than {MAX_PRECEDENCE}")
    if precedence == 1 and name != EXEMPT:
        at.report_invalid(precedence, "only the schema named 'exempt' may have matchingPrecedence 1")
    method = spec.distinguisher_method
    if method is not None and method.type not in _METHODS:
        field.child("distinguisherMethod", "type").add_not_supported_error(method, _METHODS)
    level, at = spec.priority_level_configuration.name, field.child("priorityLevelConfiguration", "name")
    at.check_required(level, names.name_is_dns_subdomain, "must reference a priority level")
    field.child("rules").validate_each(spec.rules, _validate_policy_rules)


def _validate_policy_rules(rules: flowcontrol_v1.PolicyRulesWithSubjects, field: Field) -> None:
    at = field.child("subjects")
    if not rules.subjects:
        at.required("subjects must contain at least one value")
    at.validate_each(rules.subjects, _validate_subject)
    if not rules.resource_rules and not rules.non_resource_rules:
        field.required("at least one of resourceRules and nonResourceRules has to be non-empty")
    field.child("resourceRules").validate_each(rules.resource_rules, _validate_resource_rule)
    field.child("nonResourceRules").validate_each(rules.non_resource_rules, _validate_non_resource_rule)


def _validate_subject(subject: flowcontrol_v1.Subject, field: Field) -> None:
    """Requires that only the field matching the subject's kind is set."""
    fields: dict[str, tuple[str, Any]] = {
        "ServiceAccount": ("serviceAccount", subject.service_account),
        "User": ("user", subject.user),
        "Group": ("group", subject.group),
    }
    if subject.kind not in fields:
        field.child("kind").add_not_supported_error(subject.kind, ("Group", "ServiceAccount", "User"))
        return
    name, given = fields[subject.kind]
    at = field.child(name)
    if given is None:
        at.required(f"{name} is required when subject kind is '{subject.kind}'")
    elif isinstance(given, flowcontrol_v1.ServiceAccountSubject):
        _validate_service_account(given, at)
    elif not given.name:
        at.child("name").required()
    for kind, (other, value) in fields.items():
        if kind != subject.kind and value is not None:
            field.child(other).forbidden(f"{other} is forbidden when subject kind is not '{kind}'")


def _validate_service_account(account: flowcontrol_v1.ServiceAccountSubject, field: Field) -> None:
    at = field.child("name")
    if not account.name:
        at.required()
    elif account.name != "*":
        at.check(account.name, names.name_is_dns_subdomain)
    at = field.child("namespace")
    at.check_required(
        account.namespace, names.name_is_dns_label, "must specify namespace for service account"
    )


def _validate_wildcard_list(values: Sequence[str], missing: str, others: str, field: Field) -> bool:
    """Rejects an empty list, or a list that combines ``*`` with other values. Returns True if the caller
    still has to validate the items.
    """
    if not values:
        field.required(missing)
        return False
    if "*" not in values:
        return True
    if len(values) > 1:
        field.report_invalid(values, f"if '*' is present, must not specify other {others}")
    return False


def _validate_verbs(verbs: Sequence[str], field: Field) -> None:
    missing = "verbs must contain at least one value"
    if _validate_wildcard_list(verbs, missing, "verbs", field) and not set(verbs).issubset(_VERBS):
        field.add_not_supported_error(verbs, _VERBS)


def _validate_resource_rule(rule: flowcontrol_v1.ResourcePolicyRule, field: Field) -> None:
    _validate_verbs(rule.verbs, field.child("verbs"))
    missing = "resource rules must supply at least one api group"
    _validate_wildcard_list(rule.api_groups, missing, "api groups", field.child("apiGroups"))
    missing = "resource rules must supply at least one resource"
    _validate_wildcard_list(rule.resources, missing, "resources", field.child("resources"))
    if rule.cluster_scope and not rule.namespaces:
        return
    at = field.child("namespaces")
    missing = "resource rules that are not cluster scoped must supply at least one namespace"
    if _validate_wildcard_list(rule.namespaces, missing, "namespaces", at):
        for namespace_field, namespace in at.iter_items(rule.namespaces):
            for complaint in names.name_is_dns_label(namespace, False):
                namespace_field.report_invalid(namespace, f"{_NAMESPACE}{complaint}")


def _validate_non_resource_rule(rule: flowcontrol_v1.NonResourcePolicyRule, field: Field) -> None:
    _validate_verbs(rule.verbs, field.child("verbs"))
    at = field.child("nonResourceURLs")
    missing = "nonResourceURLs must contain at least one value"
    if _validate_wildcard_list(rule.non_resource_urls, missing, "non-resource URLs", at):
        for url_field, url in at.iter_items(rule.non_resource_urls):
            if fault := _non_resource_url_error(url):
                url_field.report_invalid(url, fault)


def _non_resource_url_error(url: str) -> str:
    if not url:
        return "must not be empty"
    if not url.startswith("/"):
        return "must start with slash"
    if " " in url:
        return "must not contain white-space"
    if "//" in url:
        return "must not contain double slash"
    if url.count("*") > 1 or ("*" in url and not url.endswith("/*")):
        return "wildcard can only do suffix matching"
    return ""


def validate_priority_level(level: flowcontrol_v1.PriorityLevelConfiguration, field: Field) -> None:
    validate_object_meta(level.metadata, False, names.name_is_dns_subdomain, field)
    spec, at = level.spec, field.child("spec", "type")
    if (level.metadata.name == EXEMPT) != (spec.type == "Exempt"):
        at.report_invalid(spec.type, "must be 'Exempt' if and only if `name` is 'exempt'")
    match spec.type:
        case "Exempt":
            if spec.limited is not None:
                field.child("spec", "limited").forbidden("must be nil if the type is not Limited")
            if spec.exempt is not None:
                _validate_shares(spec.exempt, field.child("spec", "exempt"))
        case "Limited":
            if spec.exempt is not None:
                field.child("spec", "exempt").forbidden("must be nil if the type is Limited")
            if spec.limited is None:
                field.child("spec", "limited").required("must not be empty when type is Limited")
            else:
                _validate_limited_level(spec.limited, field.child("spec", "limited"))
        case _:
            at.add_not_supported_error(spec.type, ("Exempt", "Limited"))
    _validate_conditions(level.status.conditions, field.child("status", "conditions"))


def _validate_shares(
    level: flowcontrol_v1.LimitedPriorityLevelConfiguration | flowcontrol_v1.ExemptPriorityLevelConfiguration,
    field: Field,
) -> None:
    shares = level.nominal_concurrency_shares
    if shares is not None and shares < 0:
        field.child("nominalConcurrencyShares").report_invalid(shares, "must be a non-negative integer")
    lendable = level.lendable_percent
    if lendable is not None and not 0 <= lendable <= 100:
        field.child("lendablePercent").report_invalid(lendable, "must be between 0 and 100, inclusive")


def _validate_limited_level(limited: flowcontrol_v1.LimitedPriorityLevelConfiguration, field: Field) -> None:
    _validate_shares(limited, field)
    _validate_limit_response(limited.limit_response, field.child("limitResponse"))
    borrowed = limited.borrowing_limit_percent
    if borrowed is not None and borrowed < 0:
        field.child("borrowingLimitPercent").report_invalid(
            borrowed, "if specified, must be a non-negative integer"
        )


def _validate_limit_response(response: flowcontrol_v1.LimitResponse, field: Field) -> None:
    at = field.child("queuing")
    match response.type:
        case "Reject":
            if response.queuing is not None:
                at.forbidden("must be nil if limited.limitResponse.type is not Limited")
        case "Queue":
            if response.queuing is None:
                at.required("must not be empty if limited.limitResponse.type is Limited")
            else:
                _validate_queuing(response.queuing, at)
        case _:
            field.child("type").add_not_supported_error(response.type, ("Queue", "Reject"))


def _validate_queuing(queuing: flowcontrol_v1.QueuingConfiguration, field: Field) -> None:
    """Validates a queuing configuration. Shuffle sharding picks queues using a 60-bit hash, so ``handSize *
    log2(queues)`` must not exceed 60.
    """
    queues, hand = queuing.queues, queuing.hand_size
    if queuing.queue_length_limit <= 0:
        field.child("queueLengthLimit").report_invalid(queuing.queue_length_limit, "must be positive")
    if queues <= 0:
        field.child("queues").report_invalid(queues, "must be positive")
    elif queues > MAX_QUEUES:
        field.child("queues").report_invalid(queues, f"must not be greater than {MAX_QUEUES}")
    at = field.child("handSize")
    if hand <= 0:
        at.report_invalid(hand, "must be positive")
    elif hand > queues:
        at.report_invalid(hand, f"should not be greater than queues ({queues})")
    elif math.ceil(math.log2(queues) * hand) > MAX_HASH_BITS:
        detail = (
            f"required entropy bits of deckSize {queues} and handSize {hand} should not be greater than "
            f"{MAX_HASH_BITS}"
        )
        at.report_invalid(hand, detail)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        flowcontrol_v1.FlowSchema: KindValidators(
            validate_flow_schema,
            make_update_validator_from_create(validate_flow_schema),
            {"status": validate_status_update},
        ),
        flowcontrol_v1.PriorityLevelConfiguration: KindValidators(
            validate_priority_level,
            make_update_validator_from_create(validate_priority_level),
            {"status": validate_status_update},
        ),
    }
)
