"""Certificates and keys as people save them."""

import ssl
import time

import pytest

from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.wire import pem
from kube.base.wire.certificates import iter_pem_blocks

AUTHORITY = CertificateAuthority.create(SeededRandom(1))
PAIR = AUTHORITY.issue_client_cert("jane", [], time.time())
OTHER = AUTHORITY.issue_client_cert("joe", [], time.time())
CERTIFICATE = PAIR.certificate
TEXT = CERTIFICATE.decode()


@pytest.mark.parametrize(
    "data",
    [
        CERTIFICATE,
        CERTIFICATE.replace(b"\n", b"\r\n"),
        CERTIFICATE.replace(b"\n", b" "),
        TEXT.encode("utf-8-sig"),
        TEXT.encode("utf-16"),
        "# Autorité\n".encode("cp1252") + CERTIFICATE + b"the end",
        PAIR.key + CERTIFICATE,
        ssl.PEM_cert_to_DER_cert(TEXT),
    ],
    ids=["as it is", "crlf", "one line", "mark", "utf-16", "comments", "behind its key", "der"],
)
def test_a_certificate_is_found_however_it_was_saved(data):
    assert pem.normalize_certificates(data) == CERTIFICATE


def test_all_certificates_are_taken_in_order():
    both = CERTIFICATE + AUTHORITY.certificate
    assert pem.normalize_certificates(both) == both


def test_a_chain_is_loaded_from_memory():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    pem.load_cert_chain_from_pem(context, CERTIFICATE, PAIR.key)


@pytest.mark.parametrize(
    ("certificate", "key", "message"),
    [
        (b"hello", PAIR.key, "no certificate in PEM form: it has no line -----BEGIN"),
        (PAIR.key, CERTIFICATE, "no certificate in PEM form: it has EC PRIVATE KEY"),
        (CERTIFICATE, CERTIFICATE, "no private key in PEM form: it has CERTIFICATE"),
        (CERTIFICATE, OTHER.key, "the key does not belong to the certificate"),
        (CERTIFICATE.replace(b"MII", b"MIJ"), PAIR.key, "the certificate or the key is damaged"),
        (b"\x30\x82\x04\x00\x02\x01\x03", PAIR.key, "PKCS #12 file: convert it"),
        (CERTIFICATE, PAIR.key.replace(b"EC PRIVATE", b"ENCRYPTED PRIVATE"), "the private key is encrypted"),
    ],
    ids=["text", "exchanged", "no key", "another's key", "damaged", "pkcs 12", "encrypted"],
)
def test_an_unusable_pem_is_reported(certificate, key, message):
    with pytest.raises(pem.PEMError, match=message):
        pem.load_cert_chain_from_pem(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), certificate, key)


@pytest.mark.parametrize("rest", ["", "YQ==\n-----END B-----\n", "Y\n-----END A-----\n"])
def test_a_malformed_block_is_skipped(rest):
    blocks = iter_pem_blocks(f"-----BEGIN A-----\n{rest}{TEXT}")
    assert [each.type for each in blocks] == ["CERTIFICATE"]
