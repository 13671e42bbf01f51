"""Certificate signing requests as tools write them."""

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kube.base.wire.certificate_request import parse_certificate_request


def build_request() -> bytes:
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name.from_rfc4514_string("CN=jane"))
    request = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM)


@pytest.mark.parametrize("text", [b"", b"# a comment\n", b"Certificate Request:\n    Data:\n"])
def test_text_before_the_request_is_ignored(text):
    assert parse_certificate_request(text + build_request()).common_name == "jane"


def test_the_request_must_be_the_first_block():
    other = b"-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"
    for content in (b"", b"no block", other + build_request()):
        with pytest.raises(ValueError, match="PEM block type must be CERTIFICATE REQUEST"):
            parse_certificate_request(content)
