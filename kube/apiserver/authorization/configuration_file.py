"""Reads and validates an AuthorizationConfiguration. Error messages match upstream's.

Source of the semantics: apiserver.config.k8s.io/v1; k8s.io/apiserver/pkg/apis/apiserver/validation; KEP-3221.
"""

from pathlib import Path
from typing import Final

from msgspec import Struct, field

from kube.api.validation_base.field import Field, collect_errors
from kube.apimachinery.config_files import ConfigFile, ZeroIsUnset
from kube.apimachinery.names import check_dns1123_subdomain
from kube.apimachinery.time import Duration, canonical_duration, duration_seconds
from kube.apiserver.authorization.match_conditions import compile_condition
from kube.apiserver.authorization.options import MODES
from kube.cel.errors import CompileError
from kube.cel.types import BOOL

KIND: Final = "AuthorizationConfiguration"
VERSIONS: Final = tuple(f"apiserver.config.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
WEBHOOK: Final = "Webhook"
DENY: Final = "Deny"

_KUBECONFIG: Final = "KubeConfigFile"
_IN_CLUSTER: Final = "InClusterConfig"
_MAX_SECONDS: Final = 30
_MAX_CONDITIONS: Final = 64


class _ConfigSection(Struct, frozen=True, kw_only=True, rename="camel"):
    """The base class of all sections of the configuration file."""


class ConnectionInfo(_ConfigSection, frozen=True):
    type: str = ""
    kube_config_file: str | None = None


class MatchCondition(_ConfigSection, frozen=True):
    expression: str = ""


class AuthorizationWebhook(_ConfigSection, frozen=True):
    timeout: Duration = Duration("0s")
    authorized_ttl: ZeroIsUnset[Duration] = field(default=Duration("5m0s"), name="authorizedTTL")
    unauthorized_ttl: ZeroIsUnset[Duration] = field(default=Duration("30s"), name="unauthorizedTTL")
    cache_authorized_requests: bool = True
    cache_unauthorized_requests: bool = True
    subject_access_review_version: str = ""
    match_condition_subject_access_review_version: str = ""
    failure_policy: str = ""
    connection_info: ConnectionInfo = ConnectionInfo()
    match_conditions: tuple[MatchCondition, ...] = ()


class AuthorizerConfiguration(_ConfigSection, frozen=True):
    type: str = ""
    name: str = ""
    webhook: AuthorizationWebhook | None = None


class AuthorizationConfiguration(_ConfigSection, frozen=True):
    api_version: str = ""
    kind: str = ""
    authorizers: tuple[AuthorizerConfiguration, ...] = ()


def load_configuration(data: bytes, source: str = "") -> AuthorizationConfiguration:
    """Parses the configuration from YAML or JSON. Raises ConfigurationError if it is invalid."""
    file = ConfigFile(data, source)
    found = file.decode_versioned_config(AuthorizationConfiguration, KIND, VERSIONS)
    try:
        errors = collect_errors(_validate_configuration, found)
    except ValueError as error:  # a duration that can't be parsed
        raise file.error_at(("authorizers",), str(error)) from None
    file.raise_for_errors(errors)
    for index, each in enumerate(found.authorizers):
        if each.type != WEBHOOK and each.name != each.type.lower():
            why = f"expected name {each.type.lower()} for authorizer {each.type} instead of {each.name}"
            raise file.error_at(("authorizers", index, "name"), why)
    return found


def _validate_configuration(configuration: AuthorizationConfiguration, field: Field) -> None:
    authorizers, names, types = field.child("authorizers"), set[str](), set[str]()
    if not configuration.authorizers:
        authorizers.required("at least one authorization mode must be defined")
    for where, each in authorizers.iter_items(configuration.authorizers):
        if each.type not in MODES:
            where.child("type").require_one_of(each.type, MODES)
            continue
        if each.type in types and each.type != WEBHOOK:
            where.child("type").duplicate(each.type)
            continue
        types.add(each.type)
        if each.name in names:
            where.child("name").duplicate(each.name)
        elif not each.name:
            where.child("name").required()
        elif faults := tuple(check_dns1123_subdomain(each.name)):
            where.child("name").report_invalid(each.name, f"authorizer name is invalid: {', '.join(faults)}")
        names.add(each.name)
        if each.type != WEBHOOK:
            if each.webhook is not None:
                where.child("webhook").report_invalid("non-null", "may only be specified when type=Webhook")
        elif each.webhook is None:
            where.child("webhook").required("required when type=Webhook")
        else:
            _validate_webhook(each.webhook, where)


def _validate_webhook(webhook: AuthorizationWebhook, field: Field) -> None:
    """Validates an authorizer's webhook settings. To match upstream's messages, ``field`` is the path of the
    authorizer, not of its webhook.
    """
    timeout = duration_seconds(webhook.timeout)
    if not timeout:
        field.child("timeout").required()
    elif not 0 < timeout <= _MAX_SECONDS:
        field.child("timeout").report_invalid(canonical_duration(webhook.timeout), "must be > 0s and <= 30s")
    for name, kept in (
        ("authorizedTTL", webhook.authorized_ttl),
        ("unauthorizedTTL", webhook.unauthorized_ttl),
    ):
        if duration_seconds(kept) < 0:
            field.child(name).report_invalid(canonical_duration(kept), "must be > 0s")
    field.child("subjectAccessReviewVersion").require_one_of(
        webhook.subject_access_review_version, ("v1", "v1beta1")
    )
    version = field.child("matchConditionSubjectAccessReviewVersion")
    if webhook.match_condition_subject_access_review_version:
        version.require_one_of(webhook.match_condition_subject_access_review_version, ("v1",))
    elif webhook.match_conditions:
        version.required("required if match conditions are specified")
    field.child("failurePolicy").require_one_of(webhook.failure_policy, ("NoOpinion", DENY))
    _validate_connection(webhook.connection_info, field.child("connectionInfo"))
    _validate_conditions(webhook.match_conditions, field.child("matchConditions"))


def _validate_connection(info: ConnectionInfo, field: Field) -> None:
    path, where = info.kube_config_file, field.child("kubeConfigFile")
    if info.type == _IN_CLUSTER:
        field.child("type").report_invalid(info.type, "is not allowed for kube-apiserver")
    elif info.type != _KUBECONFIG:
        field.child("type").require_one_of(info.type, (_IN_CLUSTER, _KUBECONFIG))
    elif not path:
        where.required()
    elif not Path(path).is_absolute():
        where.report_invalid(path, "must be an absolute path")
    elif not Path(path).exists():
        where.report_invalid(path, f"error loading file: stat {path}: no such file or directory")
    elif not Path(path).is_file():
        where.report_invalid(path, "must be a regular file")


def _validate_conditions(conditions: tuple[MatchCondition, ...], field: Field) -> None:
    if len(conditions) > _MAX_CONDITIONS:
        field.add_too_many_error(len(conditions), _MAX_CONDITIONS)
        return
    seen: set[str] = set()
    for where, condition in field.iter_items(conditions):
        source, expression = condition.expression, where.child("expression")
        if not source.strip():
            expression.required()
        elif source in seen:
            expression.duplicate(source)
        else:
            _validate_expression(source, expression)
        seen.add(source)


def _validate_expression(source: str, field: Field) -> None:
    try:
        program = compile_condition(source)
    except CompileError as error:
        field.report_invalid(source, f"compilation failed: {error}")
        return
    if program.result_type != BOOL:
        field.report_invalid(source, f"must evaluate to bool but got {program.result_type}")
