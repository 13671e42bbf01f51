"""Reads --tls-cert-file and --tls-private-key-file."""

from collections.abc import Callable
from pathlib import Path

import click
from cryptography import x509

from kube.apiserver.http.tls import create_server_context, list_alternative_names
from kube.apiserver.pki import KeyPair
from kube.base.clock import SystemClock
from kube.base.wire import pem
from kube.cli.errors import CommandError


def load_key_pair(certificate: Path | None, key: Path | None) -> KeyPair | None:
    """Loads the server's TLS certificate and key, if given. Raises CommandError or click.UsageError."""
    if certificate is None and key is None:
        return None
    if certificate is None or key is None:
        raise click.UsageError("--tls-cert-file and --tls-private-key-file must be given together")
    pair = KeyPair(
        _read_file("--tls-cert-file", certificate, pem.normalize_certificates),
        _read_file("--tls-private-key-file", key, pem.normalize_private_key),
    )
    try:
        create_server_context(pair, b"")
    except (OSError, ValueError) as error:
        raise CommandError(f"--tls-cert-file {certificate}: {error}") from None
    return pair


def _read_file(flag: str, path: Path, normalize: Callable[[bytes], bytes]) -> bytes:
    try:
        return normalize(path.read_bytes())
    except (OSError, ValueError) as error:
        raise CommandError(f"{flag} {path}: {error}") from None


def check_browser_certificate(content: bytes) -> None:
    """Raises CommandError unless browsers can use the certificate."""
    certificate = x509.load_pem_x509_certificate(content)
    names = list_alternative_names(certificate)
    if not names:
        cause = "has no subject alternative name, which browsers need"
    elif certificate.not_valid_after_utc.timestamp() < SystemClock().now():
        cause = f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    else:
        return
    raise CommandError(f"--tls-cert-file: the certificate {cause}. Make a new one, as with: mkcert localhost")
