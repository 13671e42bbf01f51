"""Reads PEM blocks and X.509 certificates for validation, accepting what Go's standard library accepts."""

import base64
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm

from kube.base.concurrency.cost import charge_loop_work_budget

X509_ERRORS: Final = (
    ValueError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
"""What ``cryptography`` raises for a malformed certificate or request."""

_BLOCK: Final = re.compile(r"(.*)-----[ \t\r]*\n((?:[^:\n]*:.*\n)*+)([^-]*+)-----END \1-----[ \t\r]*(?:\n|$)")


class PemBlock(NamedTuple):
    type: str
    has_headers: bool
    der: bytes


def iter_pem_blocks(text: str) -> Iterator[PemBlock]:
    """Skips malformed blocks and the text between blocks."""
    charge_loop_work_budget(len(text))
    for part in f"\n{text}".split("\n-----BEGIN ")[1:]:
        if found := _BLOCK.match(part):
            with suppress(ValueError):
                der = base64.b64decode("".join(found[3].split()), validate=True)
                yield PemBlock(found[1], bool(found[2]), der)


def parse_certificate(der: bytes) -> x509.Certificate | None:
    """Returns None if the certificate or one of its extensions is malformed."""
    try:
        certificate = x509.load_der_x509_certificate(der)
        _ = certificate.extensions  # they are parsed lazily
    except X509_ERRORS:
        return None
    return certificate


def is_ca(certificate: x509.Certificate) -> bool:
    values = (extension.value for extension in certificate.extensions)
    return any(isinstance(value, x509.BasicConstraints) and value.ca for value in values)
