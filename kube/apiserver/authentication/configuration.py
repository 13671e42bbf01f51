"""The AuthenticationConfiguration types: trusted JWT issuers and how their claims map to users.

Source of the semantics: apiserver.config.k8s.io/v1; KEP-3331.
"""

from typing import Final

from msgspec import Struct, field

KIND: Final = "AuthenticationConfiguration"
VERSIONS: Final = tuple(f"apiserver.config.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))


class _ConfigSection(Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True):
    """The base class of all sections of the configuration file."""


class Issuer(_ConfigSection, frozen=True):
    url: str = ""
    discovery_url: str = field(default="", name="discoveryURL")
    certificate_authority: str = ""
    audiences: tuple[str, ...] = ()
    audience_match_policy: str = ""
    egress_selector_type: str = ""


class ClaimOrExpression(_ConfigSection, frozen=True):
    """Where a username, UID or group list comes from: a JWT claim with an optional prefix, or a CEL expression."""

    claim: str = ""
    prefix: str | None = None
    expression: str = ""


class ExtraMapping(_ConfigSection, frozen=True):
    key: str = ""
    value_expression: str = ""


class ClaimMappings(_ConfigSection, frozen=True):
    username: ClaimOrExpression = ClaimOrExpression()
    groups: ClaimOrExpression = ClaimOrExpression()
    uid: ClaimOrExpression = ClaimOrExpression()
    extra: tuple[ExtraMapping, ...] = ()


class ClaimOrUserValidationRule(_ConfigSection, frozen=True):
    """A validation rule: either a claim must have a required value, or a CEL expression must be true."""

    claim: str = ""
    required_value: str = ""
    expression: str = ""
    message: str = ""


class JWTAuthenticator(_ConfigSection, frozen=True):
    issuer: Issuer = Issuer()
    claim_validation_rules: tuple[ClaimOrUserValidationRule, ...] = ()
    claim_mappings: ClaimMappings = ClaimMappings()
    user_validation_rules: tuple[ClaimOrUserValidationRule, ...] = ()


class AnonymousCondition(_ConfigSection, frozen=True):
    path: str


class AnonymousAuthConfig(_ConfigSection, frozen=True):
    """Anonymous access settings. If enabled without conditions, anonymous requests are accepted for every path."""

    enabled: bool = False
    conditions: tuple[AnonymousCondition, ...] = ()


ALLOW_ANONYMOUS: Final = AnonymousAuthConfig(enabled=True)
NO_ONE: Final = AnonymousAuthConfig(enabled=False)
"""Rejects anonymous requests, like ``--anonymous-auth=false``."""


class AuthenticationConfiguration(_ConfigSection, frozen=True):
    """A parsed AuthenticationConfiguration file, which configures JWT issuers and anonymous access."""

    api_version: str = VERSIONS[0]
    kind: str = KIND
    jwt: tuple[JWTAuthenticator, ...] = ()
    anonymous: AnonymousAuthConfig | None = None
    """If None, the ``--anonymous-auth`` flag applies, which defaults to true."""
