"""Reads --tls-cert-file and --tls-private-key-file."""

from pathlib import Path

import click

from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import KeyPair
from kube.cli.errors import CommandError


def load_key_pair(certificate: Path | None, key: Path | None) -> KeyPair | None:
    """Loads the server's TLS certificate and key, if given. Raises CommandError or click.UsageError."""
    if certificate is None and key is None:
        return None
    if certificate is None or key is None:
        raise click.UsageError("--tls-cert-file and --tls-private-key-file must be given together")
    try:
        pair = KeyPair(certificate.read_bytes(), key.read_bytes())
        create_server_context(pair, b"")
    except (OSError, ValueError) as error:
        raise CommandError(f"--tls-cert-file {certificate}: {error}") from None
    return pair
