"""Reads certificate signing requests (PKCS #10)."""

from contextlib import suppress
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.x509.oid import NameOID
from msgspec import Struct

from kube.base.wire.certificates import X509_ERRORS

_CSR_PEM_HEADER: Final = b"-----BEGIN CERTIFICATE REQUEST-----"


class CertificateRequest(Struct, frozen=True, kw_only=True):
    """A parsed CSR. ``content`` and ``names`` are the ``cryptography`` objects for the request and its SANs."""

    common_name: str
    organizations: tuple[str, ...]
    dns_names: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    emails: tuple[str, ...] = ()
    uris: tuple[str, ...] = ()
    content: Any
    names: Any = None


def parse_certificate_request(pem: bytes, *, allow_sha1: bool = False) -> CertificateRequest:
    """Parses a PEM-encoded CSR. Raises ValueError if it is malformed or its signature does not match its key.

    ``cryptography`` verifies no SHA-1 signature. With ``allow_sha1``, such a request is accepted unverified.
    """
    try:
        return _parse(pem, allow_sha1)
    except X509_ERRORS as error:
        raise ValueError(str(error)) from None


def _parse(pem: bytes, allow_sha1: bool) -> CertificateRequest:
    first_block = pem[pem.find(b"-----BEGIN ") :]  # text may precede it, such as that of `openssl req -text`
    if not first_block.startswith(_CSR_PEM_HEADER):
        raise ValueError("PEM block type must be CERTIFICATE REQUEST")
    request = x509.load_pem_x509_csr(first_block)
    if not (
        request.is_signature_valid or (allow_sha1 and isinstance(request.signature_hash_algorithm, SHA1))
    ):
        raise ValueError("the signature does not belong to the key")

    def get_subject_values(oid: x509.ObjectIdentifier) -> tuple[str, ...]:
        return tuple(str(each.value) for each in request.subject.get_attributes_for_oid(oid))

    names: x509.SubjectAlternativeName | None = None
    with suppress(x509.ExtensionNotFound):
        names = request.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    values_of: Any = names.get_values_for_type if names else lambda _: ()
    return CertificateRequest(
        common_name="".join(get_subject_values(NameOID.COMMON_NAME)[-1:]),
        organizations=get_subject_values(NameOID.ORGANIZATION_NAME),
        dns_names=tuple(values_of(x509.DNSName)),
        addresses=tuple(map(str, values_of(x509.IPAddress))),
        emails=tuple(values_of(x509.RFC822Name)),
        uris=tuple(values_of(x509.UniformResourceIdentifier)),
        content=request,
        names=names,
    )
