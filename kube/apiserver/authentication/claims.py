"""Maps the claims of a JWT to a user, using the issuer's configured mappings and validation rules.

Source of the semantics: plugin/pkg/authenticator/token/oidc (getUsername, getGroups, getUID, getExtra).
"""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.admission.types import USER_INFO
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.configuration import (
    ClaimOrExpression,
    ClaimOrUserValidationRule,
    JWTAuthenticator,
)
from kube.apiserver.authentication.interface import CREDENTIAL_ID, InvalidCredentialsError
from kube.base.cache import memoize
from kube.cel.environment import CelEnvironment, Program
from kube.cel.errors import EvaluationError
from kube.cel.types import DYN, STRING, map_of

CLAIMS: Final = "claims"
USER: Final = "user"
"""The names of the variables available to CEL expressions."""

Claims = Mapping[str, Any]

_CEL_VARIABLE_TYPES: Final = frozendict({CLAIMS: map_of(STRING, DYN), USER: USER_INFO})


@memoize(256)
def compile_expression(source: str, variable: str) -> Program:
    """Raises CompileError."""
    return CelEnvironment({variable: _CEL_VARIABLE_TYPES[variable]}).compile(source)


class ClaimMapper:
    """Maps JWT claims to a user. Raises InvalidCredentialsError if a claim is missing or violates a rule."""

    def __init__(self, config: JWTAuthenticator) -> None:
        self._mappings = config.claim_mappings
        self._claim_rules = config.claim_validation_rules
        self._user_rules = config.user_validation_rules

    def map_to_user(self, claims: Claims) -> UserInfo:
        mappings = self._mappings
        name = _resolve_claim_mapping(claims, mappings.username, "username")
        if not isinstance(name, str):
            raise _oidc_error(f'parse username claims "{mappings.username.claim}": not a string')
        if not name:
            raise _oidc_error("empty username via CEL expression is not allowed")
        if mappings.username.claim == "email" and claims.get("email_verified", True) is not True:
            raise _oidc_error("email not verified")
        groups = _to_string_tuple(_resolve_claim_mapping(claims, mappings.groups, "groups"), "group")
        uid = _resolve_claim_mapping(claims, mappings.uid, "uid") or ""
        if not isinstance(uid, str):
            raise _oidc_error(
                "error evaluating uid claim expression: uid claim expression must return a string"
            )
        extra: dict[str, tuple[str, ...]] = {}
        if isinstance(claims.get("jti"), str):
            extra[CREDENTIAL_ID] = (f"JTI={claims['jti']}",)
        for each in mappings.extra:
            if values := _to_string_tuple(
                _evaluate_expression(each.value_expression, CLAIMS, claims, "extra"), "extra"
            ):
                extra[each.key] = values
        user = UserInfo(
            username=(mappings.username.prefix or "") + name,
            uid=uid,
            groups=tuple((mappings.groups.prefix or "") + group for group in groups),
            extra=extra,
        )
        self._check_validation_rules(claims, user)
        return user

    def _check_validation_rules(self, claims: Claims, user: UserInfo) -> None:
        for rule in self._claim_rules:
            if rule.claim:
                _check_required_claim(claims, rule)
            else:
                _check_expression_rule(rule, CLAIMS, claims, "claim validation expression")
        seen = {
            "username": user.username,
            "uid": user.uid,
            "groups": list(user.groups),
            "extra": {key: list(values) for key, values in user.extra.items()},
        }
        for rule in self._user_rules:
            _check_expression_rule(rule, USER, seen, "user info validation rule")


def _resolve_claim_mapping(claims: Claims, mapped: ClaimOrExpression, what: str) -> Any:
    if mapped.expression:
        return _evaluate_expression(mapped.expression, CLAIMS, claims, what)
    if not mapped.claim:
        return None
    if mapped.claim not in claims and what != "groups":
        raise _oidc_error(f'parse {what} claims "{mapped.claim}": claim not present')
    return claims.get(mapped.claim)


def _evaluate_expression(source: str, variable: str, value: Any, what: str) -> Any:
    try:
        return compile_expression(source, variable).evaluate({variable: value})[0]
    except EvaluationError as error:
        raise _oidc_error(f"error evaluating {what} claim expression: {error}") from None


def _to_string_tuple(value: Any, what: str) -> tuple[str, ...]:
    """Converts a string or a list of strings to a tuple, dropping empty strings."""
    values = value if isinstance(value, list | tuple) else () if value is None else (value,)
    if not all(isinstance(each, str) for each in values):
        why = "expression must return a string or a list of strings"
        raise _oidc_error(f"error evaluating {what} claim expression: {why}")
    return tuple(each for each in values if each)


def _check_required_claim(claims: Claims, rule: ClaimOrUserValidationRule) -> None:
    if rule.claim not in claims:
        raise _oidc_error(f"required claim {rule.claim} not present in ID token")
    if (found := claims[rule.claim]) != rule.required_value:
        why = f"value does not match. Got = {found}, want = {rule.required_value}"
        raise _oidc_error(f"required claim {rule.claim} {why}")


def _check_expression_rule(rule: ClaimOrUserValidationRule, variable: str, value: Any, what: str) -> None:
    if _evaluate_expression(rule.expression, variable, value, what) is not True:
        why = f"validation expression '{rule.expression}' failed: {rule.message}"
        raise _oidc_error(f"error evaluating {what}: {why}")


def _oidc_error(why: str) -> InvalidCredentialsError:
    return InvalidCredentialsError(f"oidc: {why}")
