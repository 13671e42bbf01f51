"""Generates private keys and certificate signing requests for nodes."""

from ipaddress import ip_address

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID


def generate_key_and_csr(node: str, addresses: tuple[str, ...] = ()) -> tuple[bytes, str]:
    """Returns a CSR and its private key, both as PEM. ``addresses`` are the DNS names and IP addresses for a
    serving certificate.

    Raises ValueError for names that are not valid in a certificate.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:nodes"),
            x509.NameAttribute(NameOID.COMMON_NAME, f"system:node:{node}"),
        ]
    )
    builder = x509.CertificateSigningRequestBuilder().subject_name(subject)
    if addresses:
        names = x509.SubjectAlternativeName([_to_general_name(address) for address in addresses])
        builder = builder.add_extension(names, critical=False)
    private = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
    return builder.sign(key, SHA256()).public_bytes(Encoding.PEM), private.decode()


def _to_general_name(address: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(address))
    except ValueError:
        return x509.DNSName(address)
