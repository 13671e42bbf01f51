"""Reads the files of ``--service-account-key-file``: public keys, certificates and private keys in PEM."""

from typing import Any

from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import load_pem_private_key, load_pem_public_key
from cryptography.x509 import load_pem_x509_certificate

from kube.apiserver.authentication.jwt import VerifyingKey
from kube.base.wire.pem import BLOCK, normalize_pem_blocks


def load_public_keys(pem: bytes) -> tuple[VerifyingKey, ...]:
    """Returns all RSA and ECDSA public keys in a PEM file. Raises ValueError if there are no keys or a key is
    malformed.
    """
    keys = (_load_public_key(block[1], block[0]) for block in BLOCK.finditer(normalize_pem_blocks(pem)))
    found = tuple(
        VerifyingKey(key) for key in keys if isinstance(key, rsa.RSAPublicKey | ec.EllipticCurvePublicKey)
    )
    if not found:
        raise ValueError("data does not contain any valid RSA or ECDSA public keys")
    return found


def _load_public_key(kind: bytes, pem: bytes) -> Any:
    """Returns the public key of a PEM block, or None if the block is not a certificate or key."""
    if kind == b"CERTIFICATE":
        return load_pem_x509_certificate(pem).public_key()
    if kind.endswith(b"PRIVATE KEY"):
        return load_pem_private_key(pem, None).public_key()
    return load_pem_public_key(pem) if kind.endswith(b"PUBLIC KEY") else None
