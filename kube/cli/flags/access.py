"""Converts the flags in ``add_access_options`` to ``Cluster`` arguments."""

from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

import click
from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.audit.log import LogOptions
from kube.apiserver.audit.options import AuditOptions, WebhookOptions
from kube.apiserver.audit.policy import load_policy
from kube.apiserver.authentication import token_file
from kube.apiserver.authentication.configuration import (
    ALLOW_ANONYMOUS,
    NO_ONE,
    AuthenticationConfiguration,
    ClaimMappings,
    ClaimOrExpression,
    ClaimOrUserValidationRule,
    Issuer,
    JWTAuthenticator,
)
from kube.apiserver.authentication.jwt import ALGORITHMS, SigningKey, VerifyingKey
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.authentication.public_keys import load_public_keys
from kube.apiserver.authentication.service_account_claims import DEFAULT_ISSUER
from kube.apiserver.authorization.options import AuthorizationOptions, WebhookAuthorization
from kube.apiserver.followed_file import make_file_poller
from kube.apiserver.tuning import Tuning
from kube.apiserver.webhook.review import ReviewWebhook
from kube.apiserver.webhook.target import Target
from kube.base.wire import pem
from kube.cli.errors import CommandError, error_with_path, warn
from kube.cli.flags.text import split_comma_list
from kube.client.errors import KubeconfigError
from kube.cluster import files
lazy from kube.apiserver.authentication import configuration_file

Flags = Mapping[str, Any]


def auth_settings_from_flags(flags: Flags, given: frozenset[str]) -> dict[str, Any]:
    """Converts the authentication, authorization and audit flags to ``Cluster`` arguments. ``given`` names
    the flags that were set explicitly. Raises click.UsageError or CommandError.
    """
    found: dict[str, Any] = {
        "authentication": _build_authentication_options(flags, given),
        "authorization": _build_authorization_options(flags, given),
    }
    if flags["audit-policy-file"] is not None and (
        flags["audit-log-path"] or flags["audit-webhook-config-file"]
    ):
        found["audit"] = _build_audit_options(flags)
    elif any(name.startswith("audit-") for name in given):
        warn(
            [
                "nothing is audited: give --audit-policy-file, and --audit-log-path or --audit-webhook-config-file"
            ]
        )
    if flags["token-auth-file"] is not None:
        found["tokens"] = _load_token_file(flags["token-auth-file"])
    try:
        found["tuning"] = Tuning(
            cors_allowed_origins=split_comma_list(flags["cors-allowed-origins"]),
            disable_http2_serving=flags["disable-http2-serving"],
        )
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    return found


def _build_authentication_options(flags: Flags, given: frozenset[str]) -> AuthenticationOptions:
    issuer, webhook = flags["service-account-issuer"] or DEFAULT_ISSUER, None
    if flags["authentication-token-webhook-config-file"] is not None:
        version = flags["authentication-token-webhook-version"]
        webhook = load_review_webhook(flags["authentication-token-webhook-config-file"], version)
    algorithms = ALGORITHMS
    if flags["authentication-config"] is None:
        algorithms = tuple(flags["oidc-signing-algs"].split(","))
        if unknown := [each for each in algorithms if each not in ALGORITHMS]:
            raise click.UsageError(f'--oidc-signing-algs: unsupported signing alg: "{unknown[0]}"')
    path: Path | None = flags["authentication-config"]
    return AuthenticationOptions(
        service_account_issuer=issuer,
        signing_key=_load_signing_key(flags["service-account-signing-key-file"]),
        other_keys=tuple(
            key for path in flags["service-account-key-file"] for key in _load_public_keys(path)
        ),
        max_token_seconds=_validate_max_token_seconds(flags["service-account-max-token-expiration"]),
        api_audiences=tuple(filter(None, (flags["api-audiences"] or "").split(","))),
        configuration=_load_authentication_config(flags, given, issuer),
        changes=None
        if path is None
        else make_file_poller(path, path.read_bytes(), partial(_parse_authentication_config, path, issuer)),
        webhook=webhook,
        webhook_seconds=flags["authentication-token-webhook-cache-ttl"],
        oidc_signing_algorithms=algorithms,
        client_ca=_load_ca_bundle("--client-ca-file", flags["client-ca-file"]),
    )


def _load_signing_key(path: Path | None) -> SigningKey | None:
    try:
        return None if path is None else SigningKey(pem.normalize_private_key(path.read_bytes()))
    except (OSError, ValueError) as error:
        raise CommandError(f"--service-account-signing-key-file {path}: {error}") from None


def _load_public_keys(path: Path) -> tuple[VerifyingKey, ...]:
    try:
        return load_public_keys(path.read_bytes())
    except (OSError, ValueError) as error:
        raise CommandError(f"--service-account-key-file {path}: {error}") from None


def _validate_max_token_seconds(seconds: float) -> int:
    if seconds and not 3600 <= seconds <= 2**32:
        raise click.UsageError(
            "the service-account-max-token-expiration must be between 1 hour and 2^32 seconds"
        )
    return int(seconds)


def _load_token_file(path: Path) -> dict[str, UserInfo]:
    """Reads a token file and returns the users by token. Raises CommandError."""
    try:
        users, warnings = token_file.parse_token_file(path.read_bytes(), str(path))
    except ConfigurationError as error:
        raise CommandError(str(error)) from None
    warn(warnings)
    return users


def _load_ca_bundle(flag: str, path: Path | None) -> bytes:
    try:
        return b"" if path is None else pem.normalize_certificates(path.read_bytes())
    except pem.PEMError as error:
        raise CommandError(f"{flag} {path}: {error}") from None


def _load_authentication_config(
    flags: Flags, given: frozenset[str], issuer: str
) -> AuthenticationConfiguration:
    path: Path | None = flags["authentication-config"]
    by_flags = any(name.startswith("oidc-") for name in given)
    if path is None and not by_flags:
        found = AuthenticationConfiguration()
    else:
        if path is not None and by_flags:
            raise click.UsageError("authentication-config file and oidc-* flags are mutually exclusive")
        try:
            if path is not None:
                found = _parse_authentication_config(path, issuer, path.read_bytes())
            else:
                found = AuthenticationConfiguration(jwt=(_build_oidc_authenticator(flags),))
                configuration_file.validate_configuration(found, issuer)
        except ConfigurationError as error:
            raise CommandError(str(error)) from None
    if flags["anonymous-auth"] is None:
        return found
    if found.anonymous is not None:
        raise click.UsageError(
            "--anonymous-auth flag cannot be set when anonymous field is configured in authentication configuration file"
        )
    return replace(found, anonymous=ALLOW_ANONYMOUS if flags["anonymous-auth"] else NO_ONE)


def _parse_authentication_config(path: Path, issuer: str, data: bytes) -> AuthenticationConfiguration:
    return configuration_file.load_configuration(data, issuer, str(path))


def _build_oidc_authenticator(flags: Flags) -> JWTAuthenticator:
    """Builds the JWT authenticator from the ``--oidc-*`` flags."""
    url, client = flags["oidc-issuer-url"], flags["oidc-client-id"]
    if not url or not client:
        raise click.UsageError(
            "oidc-issuer-url and oidc-client-id must be specified together when any oidc-* flags are set"
        )
    claim, prefix = flags["oidc-username-claim"], flags["oidc-username-prefix"]
    if not prefix:
        prefix = "" if claim == "email" else f"{url}#"
    groups, ca = flags["oidc-groups-claim"], flags["oidc-ca-file"]
    rules = []
    for text in flags["oidc-required-claim"]:
        name, equals, value = text.partition("=")
        if not equals:
            raise click.UsageError(f"--oidc-required-claim: write CLAIM=VALUE, not {text!r}")
        rules.append(ClaimOrUserValidationRule(claim=name, required_value=value))
    return JWTAuthenticator(
        issuer=Issuer(
            url=url,
            audiences=(client,),
            certificate_authority=_load_ca_bundle("--oidc-ca-file", ca).decode(),
        ),
        claim_mappings=ClaimMappings(
            username=ClaimOrExpression(claim=claim, prefix="" if prefix == "-" else prefix),
            groups=ClaimOrExpression(claim=groups, prefix=flags["oidc-groups-prefix"])
            if groups
            else ClaimOrExpression(),
        ),
        claim_validation_rules=tuple(rules),
    )


def _build_authorization_options(flags: Flags, given: frozenset[str]) -> AuthorizationOptions:
    if flags["authorization-config"] is not None:
        if any(name.startswith(("authorization-mode", "authorization-webhook-")) for name in given):
            raise click.UsageError(
                "--authorization-config can not be specified when --authorization-mode or --authorization-webhook-* flags are defined"
            )
        try:
            return files.read_authorization_options(flags["authorization-config"])
        except ConfigurationError as error:
            raise CommandError(f"--authorization-config: {error}") from None
    path = flags["authorization-webhook-config-file"]
    webhooks: tuple[WebhookAuthorization, ...] = ()
    if path is not None:
        webhook = WebhookAuthorization(
            webhook=load_review_webhook(path, flags["authorization-webhook-version"]),
            authorized_seconds=flags["authorization-webhook-cache-authorized-ttl"],
            unauthorized_seconds=flags["authorization-webhook-cache-unauthorized-ttl"],
        )
        webhooks = (webhook,)
    try:
        return AuthorizationOptions(modes=tuple(flags["authorization-mode"].split(",")), webhooks=webhooks)
    except ValueError as error:
        raise click.UsageError(f"--authorization-mode: {error}") from None


def _build_audit_options(flags: Flags) -> AuditOptions:
    path = flags["audit-policy-file"]
    try:
        policy = load_policy(path.read_bytes(), str(path))
    except (OSError, ConfigurationError) as error:
        raise CommandError(f"--audit-policy-file: {error}") from None
    log, webhook, server = None, None, flags["audit-webhook-config-file"]
    if flags["audit-log-path"]:
        log = LogOptions(
            path=flags["audit-log-path"],
            max_size=flags["audit-log-maxsize"],
            max_backups=flags["audit-log-maxbackup"],
            max_age=flags["audit-log-maxage"],
        )
    if server is not None:
        webhook = WebhookOptions(
            target=load_webhook_target(server), max_wait=flags["audit-webhook-batch-max-wait"]
        )
    return AuditOptions(policy=policy, log=log, webhook=webhook)


def load_review_webhook(path: Path, version: str) -> ReviewWebhook:
    """Loads an authentication or authorization webhook from a kubeconfig file. Raises CommandError."""
    return ReviewWebhook(target=load_webhook_target(path), version=version)


def load_webhook_target(path: Path) -> Target:
    """Returns the server of a kubeconfig's current context. Raises CommandError."""
    try:
        return files.load_webhook_target(path)
    except KubeconfigError as error:
        raise error_with_path(path, error) from None
