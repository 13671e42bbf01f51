"""The names, the period of validity and the key of a certificate."""

import ssl
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.name import _ASN1Type
from cryptography.x509.oid import NameOID

from kube.api.validation_base.ca_bundle import ca_bundle_error
from kube.base.wire import certificate
from kube.base.wire.certificates import parse_certificate

KEY = ec.generate_private_key(ec.SECP256R1())
BEGIN = datetime(1999, 12, 31, 23, 59, 58, tzinfo=UTC)


def make(names: list[x509.NameAttribute], end: datetime = datetime(2049, 12, 31, tzinfo=UTC)) -> bytes:
    name = x509.Name(names)
    builder = x509.CertificateBuilder(name, name, KEY.public_key(), 1, BEGIN, end)
    return builder.sign(KEY, hashes.SHA256()).public_bytes(Encoding.DER)


@pytest.mark.parametrize("kind", ["UTF8String", "PrintableString", "IA5String", "T61String"])
def test_names_are_read_in_each_encoding(kind: str):
    text = "kind-ü" if kind == "UTF8String" else "kind"
    names = [
        x509.NameAttribute(oid, value, _ASN1Type[kind])
        for oid, value in (
            (NameOID.ORGANIZATION_NAME, "system:masters"),
            (NameOID.ORGANIZATIONAL_UNIT_NAME, "ignored"),
            (NameOID.ORGANIZATION_NAME, text),
            (NameOID.COMMON_NAME, text),
        )
    ]
    found = certificate.read(make(names))
    assert (found.common_names, found.organizations) == ((text,), ("system:masters", text))


@pytest.mark.parametrize("year", [2049, 2050, 9999])
def test_the_period_of_validity_and_the_key_are_read(year: int):
    """From 2050 on, years have four digits."""
    end = datetime(year, 12, 31, 1, 2, 3, tzinfo=UTC)
    found = certificate.read(make([], end))
    key = KEY.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    assert found == ((), (), BEGIN.timestamp(), end.timestamp(), key, ())


def test_a_damaged_certificate_is_an_error():
    whole = make([x509.NameAttribute(NameOID.COMMON_NAME, "kind")])
    for end in range(len(whole)):
        with pytest.raises(ValueError, match="malformed certificate"):
            certificate.read(whole[:end])


@pytest.mark.filterwarnings("error")  # cryptography warns that it is going to refuse such a certificate
def test_a_ca_may_have_the_serial_number_zero():
    name = [x509.NameAttribute(NameOID.COMMON_NAME, "ca")]
    issued, foreign = make(name), make([x509.NameAttribute(NameOID.COMMON_NAME, "other")])
    ca = issued.replace(bytes.fromhex("a003020102020101"), bytes.fromhex("a003020102020100"))
    bundle = ssl.DER_cert_to_PEM_cert(ca).encode()
    assert ca != issued
    assert ca_bundle_error(bundle) == ""
    assert parse_certificate(ca) is not None
    assert certificate.read(ca).common_names == ("ca",)
    assert [certificate.is_issued_by(each, bundle) for each in (ca, issued, foreign)] == [True, True, False]
