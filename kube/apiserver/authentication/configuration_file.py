"""Reads and validates an AuthenticationConfiguration. Error messages match upstream's pkg/apis/apiserver/validation."""

from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit

from kube.api.validation.domain_path import validate_domain_prefixed_path
from kube.api.validation_base.field import Field, collect_errors
from kube.apimachinery.config_files import ConfigFile, ConfigurationError
from kube.apimachinery.field import aggregate_error_messages
from kube.apiserver.authentication import configuration as authentication
from kube.apiserver.authentication.claims import CLAIMS, USER, compile_expression
from kube.base.wire import pem
from kube.cel.environment import Program
from kube.cel.errors import CompileError
from kube.cel.syntax import tree
from kube.cel.types import BOOL

_BOTH_SET_MESSAGE: Final = "claim and expression can't both be set"
_NEITHER_SET_MESSAGE: Final = "claim or expression is required"
_EXPRESSION_CONFLICT_MESSAGE: Final = "may not be specified when expression is set"
_RESERVED_DOMAINS: Final = (".kubernetes.io", ".k8s.io")


def load_configuration(
    data: bytes, issuer: str = "", source: str = ""
) -> authentication.AuthenticationConfiguration:
    """Parses the configuration from YAML or JSON. ``issuer`` is the service account token issuer, which the
    file must not reuse. Raises ConfigurationError if the file is invalid.
    """
    file = ConfigFile(data, source)
    found = file.decode_versioned_config(
        authentication.AuthenticationConfiguration, authentication.KIND, authentication.VERSIONS
    )
    file.raise_for_errors(collect_errors(partial(_validate_fields, issuer), found))
    return found


def validate_configuration(
    configuration: authentication.AuthenticationConfiguration, issuer: str = ""
) -> None:
    """Validates a configuration built from flags. Raises ConfigurationError listing all errors."""
    if errors := collect_errors(partial(_validate_fields, issuer), configuration):
        raise ConfigurationError(f"invalid authentication configuration: {aggregate_error_messages(errors)}")


def _validate_fields(
    issuer: str, configuration: authentication.AuthenticationConfiguration, field: Field
) -> None:
    seen: set[str] = set()
    for where, each in field.child("jwt").iter_items(configuration.jwt):
        _validate_authenticator(each, where)
        where.child("issuer", "url").check_unique(each.issuer.url, seen)
        if each.issuer.url == issuer:
            why = f"URL must not overlap with disallowed issuers: [{issuer}]"
            where.child("issuer", "url").report_invalid(issuer, why)
    anonymous = configuration.anonymous
    if anonymous is not None and anonymous.conditions and not anonymous.enabled:
        why = "enabled should be set to true when conditions are defined"
        field.child("anonymous", "conditions").report_invalid(anonymous.conditions, why)


def _validate_authenticator(config: authentication.JWTAuthenticator, field: Field) -> None:
    _validate_issuer(config.issuer, field.child("issuer"))
    programs = [
        _validate_rule(rule, where)
        for where, rule in field.child("claimValidationRules").iter_items(config.claim_validation_rules)
    ]
    _validate_mappings(config.claim_mappings, field.child("claimMappings"), programs)
    for where, rule in field.child("userValidationRules").iter_items(config.user_validation_rules):
        _compile_and_validate(rule.expression, where.child("expression"), USER, is_rule=True)


def _validate_issuer(issuer: authentication.Issuer, field: Field) -> None:
    url, discovery, audiences = (field.child(name) for name in ("url", "discoveryURL", "audiences"))
    if issuer.url:
        _validate_url(issuer.url, url)
    else:
        url.required()
    if issuer.discovery_url:
        if issuer.discovery_url.rstrip("/") == issuer.url.rstrip("/"):
            discovery.report_invalid(issuer.discovery_url, "discoveryURL must be different from URL")
        _validate_url(issuer.discovery_url, discovery)
    if not issuer.audiences:
        audiences.required(f"at least one {audiences} is required")
    for number, audience in enumerate(issuer.audiences):
        if not audience:
            audiences.index(number).required()
        elif audience in issuer.audiences[:number]:
            audiences.index(number).duplicate(audience)
    allowed = ("MatchAny",) if len(issuer.audiences) > 1 else ("", "MatchAny")
    if issuer.audience_match_policy not in allowed:
        many = "MatchAny for multiple audiences"
        why = f"audienceMatchPolicy must be {many if len(allowed) == 1 else 'empty or MatchAny for single audience'}"
        field.child("audienceMatchPolicy").report_invalid(issuer.audience_match_policy, why)
    if issuer.certificate_authority:
        try:
            pem.normalize_certificates(issuer.certificate_authority.encode())
        except pem.PEMError as error:
            field.child("certificateAuthority").report_invalid("<omitted>", str(error))


def _validate_url(url: str, field: Field) -> None:
    try:
        parts = urlsplit(url)
    except ValueError as error:
        field.report_invalid(url, str(error))
        return
    faults = {
        "URL scheme must be https": parts.scheme != "https",
        "URL must not contain a username or password": "@" in parts.netloc,
        "URL must not contain a query": parts.query,
        "URL must not contain a fragment": parts.fragment,
    }
    for why, is_so in faults.items():
        if is_so:
            field.report_invalid(url, why)


def _validate_rule(rule: authentication.ClaimOrUserValidationRule, field: Field) -> Program | None:
    if rule.claim and rule.expression:
        field.report_invalid(rule.claim, _BOTH_SET_MESSAGE)
    elif rule.claim:
        if rule.message:
            field.child("message").report_invalid(rule.message, "may not be specified when claim is set")
    elif rule.expression:
        if rule.required_value:
            field.child("requiredValue").report_invalid(rule.required_value, _EXPRESSION_CONFLICT_MESSAGE)
        return _compile_and_validate(rule.expression, field.child("expression"), CLAIMS, is_rule=True)
    else:
        field.required(_NEITHER_SET_MESSAGE)
    return None


def _validate_mappings(
    mappings: authentication.ClaimMappings, field: Field, programs: list[Program | None]
) -> None:
    """Validates claimMappings. ``programs`` holds the compiled claim validation rules."""
    name = _validate_claim_or_expression(mappings.username, field.child("username"))
    if not (mappings.username.claim or mappings.username.expression):
        field.child("username").required(_NEITHER_SET_MESSAGE)
    _validate_claim_or_expression(mappings.groups, field.child("groups"))
    _validate_claim_or_expression(mappings.uid, field.child("uid"), prefixed=False)
    seen: set[str] = set()
    for where, extra in field.child("extra").iter_items(mappings.extra):
        key = where.child("key")
        validate_domain_prefixed_path(extra.key, key)
        if extra.key != extra.key.lower():
            key.report_invalid(extra.key, "must be lowercase")
        if f".{extra.key.partition('/')[0]}".endswith(_RESERVED_DOMAINS):
            why = "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use"
            key.report_invalid(extra.key, why)
        key.check_unique(extra.key, seen)
        programs.append(_compile_and_validate(extra.value_expression, where.child("valueExpression"), CLAIMS))
    if _uses_claim(name, "email") and not any(
        _uses_claim(program, "email_verified") for program in (name, *programs)
    ):
        why = (
            "claims.email_verified must be used in claimMappings.username.expression or "
            "claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is used "
            "in claimMappings.username.expression"
        )
        field.child("username", "expression").report_invalid(mappings.username.expression, why)


def _validate_claim_or_expression(
    mapped: authentication.ClaimOrExpression, field: Field, *, prefixed: bool = True
) -> Program | None:
    if mapped.claim and mapped.expression:
        field.report_invalid("", _BOTH_SET_MESSAGE)
    elif mapped.expression:
        if mapped.prefix is not None:
            field.child("prefix").report_invalid(mapped.prefix, _EXPRESSION_CONFLICT_MESSAGE)
        return _compile_and_validate(mapped.expression, field.child("expression"), CLAIMS)
    elif mapped.claim and mapped.prefix is None and prefixed:
        why = "prefix is required when claim is set. It can be set to an empty string to disable prefixing"
        field.child("prefix").required(why)
    return None


def _compile_and_validate(
    source: str, field: Field, variable: str, *, is_rule: bool = False
) -> Program | None:
    if not source:
        field.required()
        return None
    try:
        program = compile_expression(source, variable)
    except CompileError as error:
        field.report_invalid(source, f"compilation failed: {error}")
        return None
    if is_rule and program.result_type != BOOL:
        field.report_invalid(source, "must evaluate to bool")
    return program


def _uses_claim(program: Program | None, claim: str) -> bool:
    """Whether an expression reads ``claims.CLAIM`` or ``claims.?CLAIM``."""
    return program is not None and _ast_node_reads_claim(program.tree, claim)


def _ast_node_reads_claim(part: Any, claim: str) -> bool:
    if isinstance(part, tree.Select) and part.field == claim and _is_claims_variable(part.operand):
        return True
    if (
        isinstance(part, tree.FunctionCall)
        and part.function == "_?._"
        and _is_claims_variable(part.arguments[0])
    ):
        return isinstance(part.arguments[1], tree.Literal) and part.arguments[1].value == claim
    if isinstance(part, list | tuple):
        return any(_ast_node_reads_claim(each, claim) for each in part)
    names = getattr(part, "__slots__", ()) if isinstance(part, tree.Node | tree.LiteralKeyValue) else ()
    return any(_ast_node_reads_claim(getattr(part, name), claim) for name in names)


def _is_claims_variable(node: tree.Node) -> bool:
    return isinstance(node, tree.Identifier) and node.name == CLAIMS
