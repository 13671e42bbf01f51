"""Validates the settings that webhooks and admission policies share: the requests that they match, and a
webhook's address.

Source of the semantics: pkg/apis/admissionregistration/validation, k8s.io/apiserver/pkg/util/webhook (validation.go).
"""

from collections.abc import Sequence
from typing import Final

from kube.api.types import admissionregistration_v1, apiextensions_v1
from kube.api.validation.admission_expressions import ExpressionValidator
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.url import UrlError, parse_url
from kube.cel.types import BOOL

REVIEW_VERSIONS: Final = ("v1", "v1beta1")
"""The versions of AdmissionReview and ConversionReview that the server can write."""
FAILURE_POLICIES: Final = ("Fail", "Ignore")
MATCH_POLICIES: Final = ("Equivalent", "Exact")
MAX_MATCH_CONDITIONS: Final = 64
_OPERATIONS: Final = ("*", "CONNECT", "CREATE", "DELETE", "UPDATE")
_SCOPES: Final = ("*", "Cluster", "Namespaced")
_URL_FORMAT_HINT: Final = "; desired format: https://host[/path]"


def validate_rule(
    rule: admissionregistration_v1.RuleWithOperations | admissionregistration_v1.NamedRuleWithOperations,
    field: Field,
) -> None:
    at = field.child("operations")
    _validate_wildcard(rule.operations, "operations", at)
    for operation_field, operation in at.iter_items(rule.operations):
        operation_field.check_enum(operation, _OPERATIONS)
    _validate_wildcard(rule.api_groups, "API groups", field.child("apiGroups"))
    at = field.child("apiVersions")
    _validate_wildcard(rule.api_versions, "API versions", at)
    for version_field, version in at.iter_items(rule.api_versions):
        if not version:
            version_field.required()
    _validate_resources(rule.resources, field.child("resources"))
    field.check_enum_attributes(rule, scope=_SCOPES)


def _validate_wildcard(values: Sequence[str], others: str, field: Field) -> None:
    if not values:
        field.required()
    if len(values) > 1 and "*" in values:
        field.report_invalid(values, f"if '*' is present, must not specify other {others}")


def _validate_resources(resources: Sequence[str], field: Field) -> None:
    """Validates a list of resources (``pods``, ``pods/log``, ``*/scale``), rejecting entries that a wildcard
    already covers.
    """
    if not resources:
        field.required()
    whole: set[str] = set()
    everywhere: set[str] = set()
    plain = False
    for at, text in field.iter_items(resources):
        if not text:
            at.required()
            continue
        resource, slash, subresource = text.partition("/")
        if not slash:
            plain = text != "*"
            continue
        if resource in whole:
            at.report_invalid(text, f"if '{resource}/*' is present, must not specify {text}")
        if subresource in everywhere:
            at.report_invalid(text, f"if '*/{subresource}' is present, must not specify {text}")
        if subresource == "*":
            whole.add(resource)
        if resource == "*":
            everywhere.add(subresource)
    if len(resources) > 1 and "*/*" in resources:
        field.report_invalid(resources, "if '*/*' is present, must not specify other resources")
    if plain and "*" in resources:
        field.report_invalid(
            resources, "if '*' is present, must not specify other resources without subresources"
        )


def validate_named_rule(rule: admissionregistration_v1.NamedRuleWithOperations, field: Field) -> None:
    for i, name in enumerate(rule.resource_names):
        at = field.child("resourceNames").index(i)
        at.check(name, names.check_path_segment_name)
        if name in rule.resource_names[:i]:
            at.duplicate(name)
    validate_rule(rule, field)


def validate_match_conditions(
    conditions: Sequence[admissionregistration_v1.MatchCondition], field: Field, *, params: bool = False
) -> None:
    """Checks that match conditions have unique names and valid expressions. With `params`, they may read the
    policy's parameters.
    """
    expressions = ExpressionValidator(params=params)
    field.check_max_items(conditions, MAX_MATCH_CONDITIONS)
    seen: set[str] = set()
    for condition_field, condition in field.iter_items(conditions):
        at = condition_field.child("name")
        source, source_field = condition.expression.strip(), condition_field.child("expression")
        if source:
            expressions.check(source, (BOOL,), source_field)
        else:
            source_field.required()
        if not condition.name:
            at.required()
            continue
        at.check(condition.name, names.check_label_key)
        at.check_unique(condition.name, seen)


def has_supported_review_version(versions: Sequence[str]) -> bool:
    return any(version in REVIEW_VERSIONS for version in versions)


def validate_review_versions(versions: Sequence[str], field: Field, *, needs_known: bool = True) -> None:
    for i, version in enumerate(versions):
        if version in versions[:i]:
            field.index(i).report_invalid(version, "duplicate version")
        else:
            field.index(i).check(version, names.check_dns1035_label)
    if needs_known and not has_supported_review_version(versions):
        field.report_invalid(versions, f"must include at least one of {', '.join(REVIEW_VERSIONS)}")


def validate_kind(kind: str, field: Field) -> None:
    if kind:
        prefix = "may have mixed case, but should otherwise match: "
        field.check_with_single_joined_error(
            kind, lambda text: names.check_dns1035_label(text.lower()), prefix
        )


def validate_client_config(
    config: admissionregistration_v1.WebhookClientConfig | apiextensions_v1.WebhookClientConfig, field: Field
) -> None:
    if config.url is not None and config.service is None:
        _validate_url(config.url, field.child("url"))
    elif config.url is None and config.service is not None:
        _validate_service(config.service, field.child("service"))
    else:
        field.required("exactly one of url or service is required")


def _validate_url(text: str, field: Field) -> None:
    try:
        url = parse_url(text)
    except UrlError as error:
        field.required(f"url must be a valid URL: {error}{_URL_FORMAT_HINT}")
        return
    if url.scheme != "https":
        field.report_invalid(url.scheme, f"'https' is the only allowed URL scheme{_URL_FORMAT_HINT}")
    if not url.host:
        field.report_invalid(url.host, f"host must be specified{_URL_FORMAT_HINT}")
    if url.user is not None:
        field.report_invalid(":".join(url.user), "user information is not permitted in the URL")
    if url.fragment:
        field.report_invalid(url.fragment, "fragments are not permitted in the URL")
    if url.query:
        field.report_invalid(url.query, "query parameters are not permitted in the URL")


def _validate_service(
    service: admissionregistration_v1.ServiceReference | apiextensions_v1.ServiceReference, field: Field
) -> None:
    if not service.namespace:  # Kubernetes swaps "name" and "namespace" in these two errors
        field.child("name").required()
    if not service.name:
        field.child("namespace").required()
    port = 443 if service.port is None else service.port
    field.child("port").check_with_single_joined_error(port, names.check_port_number, "port is not valid: ")
    if service.path and service.path != "/":
        _validate_url_path(service.path, field.child("path"))


def _validate_url_path(text: str, field: Field) -> None:
    if text == "//":
        field.report_invalid(text, "segment[0] may not be empty")
        return
    if not text.startswith("/"):
        field.report_invalid(text, "must start with a '/'")
    for i, segment in enumerate(text[1:].removesuffix("/").split("/")):
        if not segment:
            field.report_invalid(text, f"segment[{i}] may not be empty")
            continue
        for complaint in names.check_dns1123_subdomain(segment):
            field.report_invalid(text, f"segment[{i}]: {complaint}")
