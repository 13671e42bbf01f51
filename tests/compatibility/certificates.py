"""Builds certificates, and the API objects that carry them."""

import base64
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

KEY = Ed25519PrivateKey.from_private_bytes(bytes(32))
OTHER_KEY = Ed25519PrivateKey.from_private_bytes(bytes(range(32)))
SIGNER = "example.com/mesh"


def to_base64(data):
    return base64.b64encode(data).decode()


def build_certificate(*, key=KEY, start=datetime(2020, 1, 1, tzinfo=UTC), minutes=120, is_ca=True, names=()):
    name = x509.Name.from_rfc4514_string("CN=test")
    builder = x509.CertificateBuilder(
        name, name, key.public_key(), 1, start, start + timedelta(minutes=minutes)
    )
    builder = builder.add_extension(x509.BasicConstraints(is_ca, None), critical=True)
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return builder.sign(key, None).public_bytes(Encoding.PEM).decode()


def build_csr(key=KEY, algorithm=None, encoding=Encoding.DER):
    return x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, algorithm).public_bytes(encoding)


def build_request_spec(version="1.37"):
    """Returns the spec of a PodCertificateRequest, with the key in the fields that this version reads."""
    spec = {f"{owner}{part}": "a" for owner in ("pod", "serviceAccount", "node") for part in ("Name", "UID")}
    spec["signerName"] = SIGNER
    if version >= "1.36":
        return spec | {"stubPKCS10Request": to_base64(build_csr())}
    public = KEY.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return spec | {"pkixPublicKey": to_base64(public), "proofOfPossession": to_base64(KEY.sign(b"a"))}


def build_condition(kind, status="True"):
    return {
        "type": kind,
        "status": status,
        "reason": "A",
        "message": "",
        "lastTransitionTime": "2020-01-01T00:00:00Z",
    }


def build_issued_status(*, age=0, refresh=60, minutes=120, **certificate):
    start = datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=age)
    offsets = {"notBefore": 0, "beginRefreshAt": refresh, "notAfter": minutes}
    return {
        "conditions": [build_condition("Issued")],
        "certificateChain": build_certificate(start=start, minutes=minutes, is_ca=False, **certificate),
        **{name: f"{start + timedelta(minutes=each):%Y-%m-%dT%H:%M:%SZ}" for name, each in offsets.items()},
    }
