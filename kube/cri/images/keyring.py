"""Finds the credentials for an image in a pod's imagePullSecrets. Does no I/O.

Follows pkg/credentialprovider (keyring.go, config.go).
"""

import base64
from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec

from kube.api.types.core_v1 import Secret
from kube.apimachinery.config_files import ConfigFile, ConfigFileError
from kube.cri.interface import AuthConfig

_DOCKER_HUB: Final = "index.docker.io"


class KeyringError(ValueError):
    """A secret or file with credentials can't be read."""


def credentials_from_secrets(secrets: Iterable[Secret], repository: str) -> tuple[AuthConfig, ...]:
    """Returns all matching credentials in the order in which to try them. Raises KeyringError."""
    configs = []
    for secret in secrets:
        if secret.type == "kubernetes.io/dockerconfigjson" and secret.data.get(".dockerconfigjson"):
            configs.append(_decode_json(secret.data[".dockerconfigjson"]).get("auths") or {})
        elif secret.type == "kubernetes.io/dockercfg" and secret.data.get(".dockercfg"):
            configs.append(_decode_json(secret.data[".dockercfg"]))
    return _lookup_credentials(configs, repository)


def credentials_from_config_file(content: bytes, repository: str, source: str = "") -> tuple[AuthConfig, ...]:
    """Returns the matching credentials from a Docker ``config.json``. ``source`` is the file name used in errors."""
    file, config = _parse_docker_config(content, source)
    # Skip empty entries, whose credentials are stored in a credential helper.
    auths = {location: entry for location, entry in config.auths.items() if entry}
    for location, entry in auths.items():
        try:
            _parse_auth_entry(entry)
        except KeyringError:
            why = "base64 of USER:PASSWORD is expected"
            raise KeyringError(str(file.error_at(("auths", location, "auth"), why))) from None
    return _lookup_credentials([auths], repository)


def find_credential_helper(content: bytes, repository: str, source: str = "") -> tuple[str, str]:
    """Returns (credential helper, server name) for an image, according to a ``config.json``. The helper is an
    empty string if none is configured.

    Raises KeyringError.
    """
    config = _parse_docker_config(content, source)[1]
    registry = repository.partition("/")[0]
    server = f"https://{_DOCKER_HUB}/v1/" if registry == "docker.io" else registry
    return config.cred_helpers.get(server, config.creds_store), server


class _DockerConfig(msgspec.Struct, rename="camel"):
    auths: dict[str, dict[str, Any]] = {}
    cred_helpers: dict[str, str] = {}
    creds_store: str = ""


def _parse_docker_config(content: bytes, source: str) -> tuple[ConfigFile, _DockerConfig]:
    try:
        file = ConfigFile(content, source, lenient=True)
        return file, file.decode(_DockerConfig)
    except ConfigFileError as error:
        raise KeyringError(str(error)) from None


def _decode_json(content: bytes) -> dict[str, Any]:
    try:
        return msgspec.json.decode(content, type=dict[str, Any])
    except msgspec.DecodeError, UnicodeDecodeError:
        raise KeyringError("error occurred while trying to unmarshal json") from None


def _lookup_credentials(configs: list[dict[str, Any]], repository: str) -> tuple[AuthConfig, ...]:
    """Returns the credentials for a fully qualified repository such as ``docker.io/library/nginx``, most
    specific first.
    """
    found: dict[str, list[AuthConfig]] = {}
    for config in configs:
        for location, entry in config.items():
            found.setdefault(_normalize_registry_url(location), []).append(_parse_auth_entry(entry))
    fitting = [
        auth
        for key in sorted(found, reverse=True)
        if _matches_repository(key, repository)
        for auth in found[key]
    ]
    if not fitting and repository.startswith("docker.io/"):
        fitting = found.get(_DOCKER_HUB, [])
    return tuple(fitting)


def _normalize_registry_url(location: str) -> str:
    """``https://registry.example.com/v2/team`` becomes ``registry.example.com/team``."""
    parts = urlsplit(location if location.startswith(("https://", "http://")) else f"https://{location}")
    path = parts.path[3:] if parts.path.startswith(("/v1/", "/v2/")) else parts.path
    return parts.netloc + (path if path != "/" else "")


def _matches_repository(pattern: str, repository: str) -> bool:
    """Returns whether a keyring pattern matches a repository. ``*`` matches one label of the host name, and
    the path matches as a prefix.
    """
    wanted, _, prefix = pattern.partition("/")
    host, _, path = repository.partition("/")
    wanted_name, _, wanted_port = wanted.partition(":")
    name, _, port = host.partition(":")
    globs, parts = wanted_name.split("."), name.split(".")
    return (
        wanted_port == port
        and len(globs) == len(parts)
        and path.startswith(prefix)
        and all(map(fnmatchcase, parts, globs))
    )


def _parse_auth_entry(entry: Any) -> AuthConfig:
    if not isinstance(entry, dict):
        raise KeyringError("error occurred while trying to unmarshal json")
    username, password = str(entry.get("username") or ""), str(entry.get("password") or "")
    if auth := str(entry.get("auth") or "").strip():
        try:
            decoded = base64.b64decode(auth + "=" * (-len(auth) % 4), validate=True).decode()
        except ValueError:
            raise KeyringError("error occurred while trying to unmarshal json") from None
        username, colon, password = decoded.partition(":")
        if not colon:
            raise KeyringError("unable to parse auth field, must be formatted as base64(username:password)")
    return AuthConfig(username, password, identity_token=str(entry.get("identitytoken") or ""))
