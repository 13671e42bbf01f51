"""Converts the parsed ``kube-apiserver`` flags to ``Cluster`` arguments."""

import re
from pathlib import Path
from typing import Any, Final

import click
from msgspec.structs import replace

from kube.apimachinery.url import UrlError, parse_url
from kube.apiserver.authentication.configuration import AnonymousAuthConfig, AnonymousCondition
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.authentication.request_header import RequestHeader
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority, KeyPair
from kube.apiserver.tuning import Tuning
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.wire import pem
from kube.cli.envtest import features
from kube.cli.errors import CommandError, warn
from kube.cli.flags.access_options import access_settings_from_flags, is_access_option
from kube.cli.flags.text import split_comma_list

Flags = dict[str, Any]

_NODE_CONTROLLERS: Final = ("nodeipam", "nodelifecycle")
"""Without these controllers, a node never becomes Ready and keeps its initial taint."""
_ANONYMOUS_HEALTH_CHECKS: Final = AnonymousAuthConfig(
    enabled=True,
    conditions=tuple(AnonymousCondition(path=path) for path in ("/healthz", "/livez", "/readyz")),
)
"""AlwaysAllow turns anonymous requests off, but launchers wait for the server without credentials."""


def settings_from_flags(flags: Flags) -> dict[str, Any]:
    """Returns the ``Cluster`` arguments for the flags. Raises UsageError or CommandError."""
    nodes = flags["nodes"]
    # Nodes need the Node authorizer, because RBAC alone grants kubelets no permissions.
    if nodes and "Node" not in split_comma_list(flags["authorization_mode"]):
        flags = flags | {"authorization_mode": f"Node,{flags['authorization_mode']}"}
    settings = api_settings_from_flags(flags)
    serving = _load_key_pair_from_flags(flags, "tls-cert-file", "tls-private-key-file")
    return settings | {
        "nodes": nodes,
        "assume_success": flags["assume_success"],
        "scheduler": nodes > 0,
        "controllers": (*split_comma_list(flags["controllers"]), *(_NODE_CONTROLLERS if nodes else ())),
        "leader_election": False,
        "namespace_deletion_delay": 0,
        "listen": (flags["bind_address"], flags["secure_port"]),
        "test_bench": True,
        "service_cluster_ip_range": flags["service_cluster_ip_range"],
        "serving_certificate": serving or _load_or_create_key_pair(flags["cert_dir"], flags["bind_address"]),
        "watches_first": True,
    }


def api_settings_from_flags(flags: Flags) -> dict[str, Any]:
    """Returns the ``Cluster`` arguments for the flags that ``kube kind`` takes too. Raises UsageError or CommandError."""
    settings = features.build_feature_settings(
        flags["runtime_config"],
        flags["feature_gates"],
        flags["enable_admission_plugins"],
        flags["disable_admission_plugins"],
        flags["kubernetes_version"],
    )
    settings |= access_settings_from_flags(
        {name: value for name, value in flags.items() if is_access_option(name)}
    )
    authentication = settings.get("authentication", AuthenticationOptions())
    configuration = authentication.configuration
    is_open = "AlwaysAllow" in split_comma_list(flags["authorization_mode"])
    if is_open and configuration.anonymous is None and authentication.changes is None:
        configuration = replace(configuration, anonymous=_ANONYMOUS_HEALTH_CHECKS)
    settings["authentication"] = replace(
        authentication,
        configuration=configuration,
        other_issuers=flags["other_issuers"],
        jwks_uri=_validate_jwks_uri(flags["service_account_jwks_uri"]),
        request_header=_build_request_header_config(flags),
        proxy_client=_load_key_pair_from_flags(flags, "proxy-client-cert-file", "proxy-client-key-file"),
    )
    return settings | {
        "tuning": _build_apiserver_tuning(flags),
        "encryption": flags["encryption_provider_config"] or b"",
        "tracing": flags["tracing_config_file"],
    }


def _validate_jwks_uri(text: str) -> str:
    try:
        if text and parse_url(text).scheme != "https":
            raise click.UsageError(f"--service-account-jwks-uri requires https scheme, parsed as: {text}")
    except UrlError as error:
        raise click.UsageError(f"--service-account-jwks-uri must be a valid URL: {error}") from None
    return text


def _build_apiserver_tuning(flags: Flags) -> Tuning:
    text = flags["service_node_port_range"].strip()
    if (ports := re.fullmatch(r"(\d+)(?:([-+])(\d+))?", text)) is None:
        raise click.UsageError(f"--service-node-port-range: write it like 30000-32767, not {text!r}")
    first, second = int(ports[1]), int(ports[3] or 0)
    values = {name: flags[name] for name in Tuning.__struct_fields__}
    values["service_node_port_range"] = first, second if ports[2] == "-" else first + second
    for name in ("cors_allowed_origins", "strict_transport_security_directives"):
        values[name] = split_comma_list(flags[name])
    values["event_ttl"] = int(flags["event_ttl"])
    try:
        return Tuning(**values)
    except ValueError as error:
        raise click.UsageError(str(error)) from None


def _build_request_header_config(flags: Flags) -> RequestHeader | None:
    names = (name for name in RequestHeader.__struct_fields__ if name != "client_ca")
    lists = {name: split_comma_list(flags[f"requestheader_{name}"]) for name in names}
    if (path := flags["requestheader_client_ca_file"]) is None:
        unused = (name.replace("_", "-") for name, values in lists.items() if values)
        warn(
            f"--requestheader-{name} has no effect without --requestheader-client-ca-file" for name in unused
        )
        return None
    try:
        authorities = pem.normalize_certificates(path.read_bytes())
        create_server_context(None, authorities)  # validate now, so that the error names the flag
    except (OSError, pem.PEMError) as error:
        raise CommandError(f"--requestheader-client-ca-file {path}: {error}") from None
    return RequestHeader(client_ca=authorities, **lists)


def _load_key_pair_from_flags(flags: Flags, *names: str) -> tuple[bytes, bytes] | None:
    certificate, key = (flags[name.replace("-", "_")] for name in names)
    both = f"--{names[0]} and --{names[1]}"
    if (certificate is None) != (key is None):
        raise click.UsageError(f"{both} must be given together")
    return None if certificate is None else _read_key_pair(both, certificate, key)


def _load_or_create_key_pair(folder: Path | None, host: str) -> tuple[bytes, bytes]:
    """Loads the certificate and key from ``--cert-dir``. Like upstream, it generates them if both are missing."""
    if folder is None:
        raise click.UsageError("give --cert-dir, or --tls-cert-file and --tls-private-key-file")
    certificate, key = folder / "apiserver.crt", folder / "apiserver.key"
    try:
        if not certificate.exists() and not key.exists():
            now = SystemClock().now()
            ca = CertificateAuthority.create(SeededRandom.system())
            made = ca.issue_server_cert(now, (host,))
            folder.mkdir(parents=True, exist_ok=True)
            KeyPair(made.certificate + ca.certificate, made.key).write(folder, "apiserver")
    except OSError as error:
        raise CommandError(f"--cert-dir {folder}: {error}") from None
    return _read_key_pair(f"--cert-dir {folder}", certificate, key)


def _read_key_pair(flag: str, certificate: Path, key: Path) -> tuple[bytes, bytes]:
    try:
        pair = KeyPair(certificate.read_bytes(), key.read_bytes())
        create_server_context(pair, b"")  # validate now, so that the error names the flag
    except (OSError, pem.PEMError) as error:
        raise CommandError(f"{flag}: {error}") from None
    return pair.certificate, pair.key
