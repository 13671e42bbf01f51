"""Checks that a certificate matches a private key, with the error messages of Go's crypto/tls (X509KeyPair)."""

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from kube.base.wire.pem import BLOCK


def _find_pem_blocks(pem: bytes) -> list[tuple[str, bytes]]:
    return [(found[1].decode("ascii"), found[0]) for found in BLOCK.finditer(pem)]


def key_pair_error(certificate: bytes, key: bytes) -> str:
    """Returns an error message, or an empty string if the key pair is valid."""
    certificates, keys = _find_pem_blocks(certificate), _find_pem_blocks(key)
    chain = [block for kind, block in certificates if kind == "CERTIFICATE"]
    private = [block for kind, block in keys if kind.endswith("PRIVATE KEY")]
    if not chain:
        kinds = [kind for kind, _ in certificates]
        if len(kinds) == 1 and kinds[0].endswith("PRIVATE KEY"):
            return (
                "tls: failed to find certificate PEM data in certificate input, but did find a private key; "
                "PEM inputs may have been switched"
            )
        return _missing_pem_block_message('"CERTIFICATE" PEM block', "certificate", kinds)
    if not private:
        kinds = [kind for kind, _ in keys]
        if kinds == ["CERTIFICATE"]:
            return "tls: found a certificate rather than a key in the PEM for the private key"
        return _missing_pem_block_message('PEM block with type ending in "PRIVATE KEY"', "key", kinds)
    return _key_mismatch_error(chain[0], private[0])


def _missing_pem_block_message(what: str, where: str, kinds: list[str]) -> str:
    if not kinds:
        return f"tls: failed to find any PEM data in {where} input"
    return f"tls: failed to find {what} in {where} input after skipping PEM blocks of the following types: [{' '.join(kinds)}]"


def _key_mismatch_error(certificate: bytes, key: bytes) -> str:

    try:
        public = x509.load_pem_x509_certificate(certificate).public_key()
    except ValueError:
        return "x509: malformed certificate"
    try:
        private = serialization.load_pem_private_key(key, None)
    except ValueError, TypeError:
        return "tls: failed to parse private key"
    form = (serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
    own = private.public_key()
    if type(own) is not type(public):
        return "tls: private key type does not match public key type"
    if own.public_bytes(*form) != public.public_bytes(*form):
        return "tls: private key does not match public key"
    return ""
