"""Secrets whose certificate and key are no pair."""

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kube.api.types.core_v1 import Secret
from kube.api.warnings.kinds import get_warning_checks_for_kind
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom

AUTHORITY = CertificateAuthority.create(SeededRandom(1))
PAIR = AUTHORITY.issue_server_cert(1_700_000_000, ("localhost",))
OTHER = ec.generate_private_key(ec.SECP256R1()).private_bytes(
    serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
)


@pytest.mark.parametrize(
    ("certificate", "key", "complaint"),
    [
        (PAIR.certificate, PAIR.key, ""),
        (PAIR.certificate, OTHER, "tls: private key does not match public key"),
        (
            PAIR.key,
            PAIR.certificate,
            "tls: failed to find certificate PEM data in certificate input, but did find a",
        ),
        (
            PAIR.certificate,
            PAIR.certificate,
            "tls: found a certificate rather than a key in the PEM for the private",
        ),
        (b"", b"", "tls: failed to find any PEM data in certificate input"),
        (PAIR.certificate, b"x", "tls: failed to find any PEM data in key input"),
        (
            b"-----BEGIN X-----\n-----END X-----",
            b"",
            (
                'tls: failed to find "CERTIFICATE" PEM block in certificate input after skipping PEM blocks of the following '
                "types: [X]"
            ),
        ),
        (
            b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----",
            PAIR.key,
            "x509: malformed certificate",
        ),
    ],
)
def test_the_key_pair_of_a_tls_secret_is_checked_for_warnings(certificate, key, complaint):
    secret = Secret(type="kubernetes.io/tls", data={"tls.crt": certificate, "tls.key": key})
    found = get_warning_checks_for_kind(Secret).create(secret)
    assert len(found) == bool(complaint)
    assert not found or found[0].startswith(complaint)
