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
_ZERO_SERIAL_NUMBER: Final = re.compile(
    rb"\A((?:\x30(?:[\x00-\x7f]|\x81.|\x82..)){2}(?:\xa0\x03\x02\x01.)?\x02\x01)\x00", re.DOTALL
)
"""Matches the headers of two DER sequences, an optional version, and the integer 0."""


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


def load_certificate(der: bytes) -> x509.Certificate:
    """Loads a certificate for its fields. Raises one of ``X509_ERRORS``.

    Go accepts the serial number 0, which some public CAs have, and cryptography is going to refuse it. It is read
    as 1, so such a certificate's own signature no longer matches.
    """
    return x509.load_der_x509_certificate(_ZERO_SERIAL_NUMBER.sub(b"\\1\x01", der))


def parse_certificate(der: bytes) -> x509.Certificate | None:
    """Returns None if the certificate or one of its extensions is malformed."""
    try:
        certificate = load_certificate(der)
        _ = certificate.extensions  # they are parsed lazily
    except X509_ERRORS:
        return None
    return certificate


def is_ca(certificate: x509.Certificate) -> bool:
    values = (extension.value for extension in certificate.extensions)
    return any(isinstance(value, x509.BasicConstraints) and value.ca for value in values)
