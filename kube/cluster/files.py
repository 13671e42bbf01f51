"""Parses the ``Cluster`` arguments that are given as configuration files or as equivalent Python values.

All functions raise ConfigurationError, and OSError for a file that can't be read.
"""

import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.apimachinery.config_files import ConfigFile, ConfigurationError
from kube.apimachinery.time import duration_seconds
from kube.apiserver.audit import policy
from kube.apiserver.audit.log import LogOptions
from kube.apiserver.audit.options import AuditOptions, WebhookOptions
from kube.apiserver.authentication import token_file
from kube.apiserver.authentication.jwt import SigningKey
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.authentication.public_keys import load_public_keys
from kube.apiserver.authentication.service_account_claims import DEFAULT_ISSUER
from kube.apiserver.authorization.options import AuthorizationOptions, WebhookAuthorization
from kube.apiserver.followed_file import Changes, make_file_poller
from kube.apiserver.storage import encryption_configuration
from kube.apiserver.webhook.review import ReviewWebhook
from kube.apiserver.webhook.target import Target, normalize_url
from kube.apiserver.webhook.tls import TlsConfig
from kube.base.logging import get_logger
from kube.base.paths import expand_path
from kube.base.wire import pem
from kube.client.errors import KubeconfigError
from kube.client.http.identity import basic_auth_header
from kube.client.kubeconfig import kubeconfig
from kube.cri.programs.rule_syntax import build_rules, parse_rules
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.tracing import configuration as tracing
lazy from kube.apiserver.authentication.configuration_file import load_configuration
lazy from kube.apiserver.authorization import configuration_file
lazy from kube.apiserver.authorization.configuration_file import AuthorizationWebhook

Given = str | os.PathLike[str] | Mapping[str, Any]
type Reader[T] = Callable[[Any, str], T]
"""Parses a configuration. It takes the content (bytes or Python values, as for ``ConfigFile``) and a name for
error messages.
"""


def _load_config_from_mapping_or_file[T](given: Given, name: str, reader: Reader[T]) -> T:
    if isinstance(given, Mapping):
        return reader(given, name)
    return reader(expand_path(given).read_bytes(), os.fspath(given))


def _read_config_and_poll_changes[T](
    given: Given, name: str, reader: Reader[T]
) -> tuple[T, Changes[T] | None]:
    """Parses a configuration. For a file, also returns a function that polls the file for changes."""
    if isinstance(given, Mapping):
        return reader(given, name), None
    path = expand_path(given)
    data = path.read_bytes()
    return reader(data, str(path)), make_file_poller(
        path.absolute(), data, lambda new: reader(new, str(path))
    )


def _read_static_token_users(given: Given) -> object:
    users, warnings = _load_config_from_mapping_or_file(given, "tokens", token_file.parse_token_file)
    for warning in warnings:
        get_logger(__name__).warning(warning)
    return users


def _read_image_program_rules(given: Any) -> object:
    if isinstance(given, Mapping | list | tuple):
        return build_rules(given)
    return _load_config_from_mapping_or_file(given, "programs", parse_rules)


def _read_encryption_config(content: Any, source: str) -> bytes:
    encryption_configuration.read(content, source)  # validate now, so that errors name the file
    if isinstance(content, bytes):
        return content
    header = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
    return msgspec.json.encode({**header, **content})


def _parse_audit_options(given: Given) -> AuditOptions:
    if not isinstance(given, Mapping) or not {"policy"} < given.keys() <= {"policy", "log", "webhook"}:
        raise ConfigurationError(
            'audit needs a policy and a log: audit={"policy": "policy.yaml", "log": "audit.log"}'
        )
    return AuditOptions(
        policy=_load_config_from_mapping_or_file(given["policy"], "audit", policy.load_policy),
        log=LogOptions(path=os.fspath(given["log"])) if "log" in given else None,
        webhook=WebhookOptions(target=_read_webhook_kubeconfig(given["webhook"]))
        if "webhook" in given
        else None,
    )


def _read_key_from_file_or_pem[T](given: bytes | str | os.PathLike[str], reader: Callable[[bytes], T]) -> T:
    """Reads a key from PEM text or a file. PEM text must never be tried as a file name, because the error
    would print the key.
    """
    if isinstance(given, bytes) or (isinstance(given, str) and "-----BEGIN" in given):
        source, data = "the PEM text", given if isinstance(given, bytes) else given.encode()
    else:
        source, data = os.fspath(given), expand_path(given).read_bytes()
    try:
        return reader(data)
    except ValueError as error:
        raise ConfigurationError(f"{source}: {error}") from None


def _read_serving_certificate(given: Any) -> tuple[bytes, bytes]:
    certificate, key = given
    return _read_key_from_file_or_pem(certificate, pem.normalize_certificates), _read_key_from_file_or_pem(
        key, pem.normalize_private_key
    )


def _read_public_keys(paths: Any) -> tuple[object, ...]:
    if isinstance(paths, bytes | str | os.PathLike):
        paths = [paths]
    return tuple(key for path in paths for key in _read_key_from_file_or_pem(path, load_public_keys))


_AUTHENTICATION_FILE_READERS: Final[Mapping[str, Callable[[Any], object]]] = frozendict(
    {
        "client_ca": lambda path: _read_key_from_file_or_pem(path, pem.normalize_certificates),
        "signing_key": lambda path: _read_key_from_file_or_pem(
            path, lambda data: SigningKey(pem.normalize_private_key(data))
        ),
        "other_keys": _read_public_keys,
        "webhook": lambda path: ReviewWebhook(target=_read_webhook_kubeconfig(path)),
    }
)
"""Maps each authentication setting that can name a file to the function that reads the file."""


def _load_authentication_options(given: Given) -> AuthenticationOptions:
    files: dict[str, Any] = {}
    if isinstance(given, Mapping):
        files = {
            name: reader(given[name])
            for name, reader in _AUTHENTICATION_FILE_READERS.items()
            if name in given
        }
        given = {name: value for name, value in given.items() if name not in files}
    found, changes = _read_config_and_poll_changes(
        given, "authentication", lambda content, source: load_configuration(content, DEFAULT_ISSUER, source)
    )
    return AuthenticationOptions(configuration=found, changes=changes, **files)


def read_authorization_options(given: Given) -> AuthorizationOptions:
    def read(content: Any, source: str) -> AuthorizationOptions:
        found = configuration_file.load_configuration(content, source).authorizers
        webhooks = tuple(_to_webhook_authorization(each.webhook) for each in found if each.webhook)
        return AuthorizationOptions(modes=tuple(each.type for each in found), webhooks=webhooks)

    options, changes = _read_config_and_poll_changes(given, "authorization", read)
    return replace(options, changes=changes)


def _read_webhook_kubeconfig(path: str | os.PathLike[str]) -> Target:
    try:
        return load_webhook_target(expand_path(path))
    except KubeconfigError as error:
        raise ConfigurationError(str(error) if str(path) in str(error) else f"{path}: {error}") from None


def _to_webhook_authorization(config: AuthorizationWebhook) -> WebhookAuthorization:
    target = _read_webhook_kubeconfig(Path(config.connection_info.kube_config_file or ""))
    authorized, unauthorized = (
        duration_seconds(kept) if is_kept else 0.0
        for kept, is_kept in (
            (config.authorized_ttl, config.cache_authorized_requests),
            (config.unauthorized_ttl, config.cache_unauthorized_requests),
        )
    )
    return WebhookAuthorization(
        webhook=ReviewWebhook(target=target, version=config.subject_access_review_version),
        seconds=duration_seconds(config.timeout),
        authorized_seconds=authorized,
        unauthorized_seconds=unauthorized,
        denies_on_error=config.failure_policy == "Deny",
        match_conditions=tuple(each.expression for each in config.match_conditions),
    )


def load_webhook_target(path: Path) -> Target:
    """Returns the server of a kubeconfig's current context as a webhook target. Raises KubeconfigError."""
    connection = kubeconfig.load(path).connection()
    login = f"Bearer {connection.token}" if connection.token else ""
    if connection.username:
        login = basic_auth_header(connection.username, connection.password)
    trust = TlsConfig(
        ca=connection.ca,
        server_name=connection.tls_server_name,
        insecure=connection.insecure,
        certificate=connection.client_certificate,
        key=connection.client_key,
    )
    headers = (("Authorization", login),) if login else ()
    return Target(url=normalize_url(connection.server), trust=trust, headers=headers, is_guarded=False)


ARGUMENT_PARSERS: Final[Mapping[str, Callable[[Given], object]]] = frozendict(
    {
        "audit": _parse_audit_options,
        "authentication": _load_authentication_options,
        "authorization": read_authorization_options,
        "encryption": lambda given: _load_config_from_mapping_or_file(
            given, "encryption", _read_encryption_config
        ),
        "programs": _read_image_program_rules,
        "serving_certificate": _read_serving_certificate,
        "simulation": lambda given: _load_config_from_mapping_or_file(
            given, "simulation", lambda *file: ConfigFile(*file).decode(ClusterScript)
        ),
        "tokens": _read_static_token_users,
        "tracing": lambda given: _load_config_from_mapping_or_file(given, "tracing", tracing.read),
    }
)
"""Maps each ``Cluster`` argument name to the function that parses it."""
