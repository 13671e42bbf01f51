"""Reads X.509 certificates (RFC 5280). The TLS library verifies the chains of client certificates."""

from contextlib import suppress
from typing import NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import NameOID

from kube.base.wire.certificates import X509_ERRORS, load_certificate
from kube.base.wire.pem import certificates_to_der


class Certificate(NamedTuple):
    """The fields of an X.509 certificate. The validity times are in seconds since the epoch."""

    common_names: tuple[str, ...]
    organizations: tuple[str, ...]
    not_before: float
    not_after: float
    public_key: bytes
    """The DER-encoded SubjectPublicKeyInfo."""
    uids: tuple[str, ...] = ()
    """The user UIDs in the certificate's subject. Kubernetes defines its own X.509 attribute for them."""


def read(der: bytes) -> Certificate:
    """Parses a DER-encoded certificate. Raises ValueError."""
    try:
        found = load_certificate(der)
        return Certificate(
            _get_name_attributes(found.subject, NameOID.COMMON_NAME),
            _get_name_attributes(found.subject, NameOID.ORGANIZATION_NAME),
            found.not_valid_before_utc.timestamp(),
            found.not_valid_after_utc.timestamp(),
            found.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo),
            _get_name_attributes(found.subject, x509.ObjectIdentifier("1.3.6.1.4.1.57683.2")),
        )
    except (ValueError, x509.InvalidVersion, UnsupportedAlgorithm) as error:
        raise ValueError(f"malformed certificate: {error}") from None


def is_issued_by(der: bytes, ca_bundle: bytes) -> bool:
    """Returns whether the certificate is in the PEM ``ca_bundle``, or was signed by a CA in the bundle.
    Raises ValueError.
    """
    authorities = certificates_to_der(ca_bundle)
    if der in authorities:
        return True
    found = x509.load_der_x509_certificate(der)
    for ca in authorities:
        with suppress(*X509_ERRORS, TypeError, InvalidSignature):
            found.verify_directly_issued_by(load_certificate(ca))
            return True
    return False


def _get_name_attributes(name: x509.Name, oid: x509.ObjectIdentifier) -> tuple[str, ...]:
    return tuple(str(each.value) for each in name.get_attributes_for_oid(oid))
