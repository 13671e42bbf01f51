"""Normalizes certificate and key files to a form of PEM that every TLS library can read.

The input may be UTF-16, be concatenated from several files, have comments or ``openssl x509 -text`` output
around the blocks, or lack line breaks. A certificate may also be DER, as exported by Windows.
"""

import re
import ssl
from base64 import b64decode
from typing import Final

from kube.base import text
from kube.base.private_files import private_temporary_directory

BLOCK: Final = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----.*?-----END \1-----", re.DOTALL)
"""Matches a PEM block in raw bytes and captures its type."""
_TEXT_BLOCK_PATTERN: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----", re.DOTALL)
_NOT_BASE64: Final = re.compile(r"[^A-Za-z0-9+/=\s]")
_PEM_LINE_LENGTH: Final = 64


class PEMError(ValueError):
    """The file has no usable certificate or key. The message gives the cause and a suggested fix."""


def normalize_certificates(data: bytes) -> bytes:
    """Returns all certificates in a file as normalized PEM, in order. Raises PEMError."""
    if data[:1] == b"0" and b"-----" not in data[:64]:  # DER starts with the byte 0x30
        if data[4:5] != b"0":
            raise PEMError("this is a PKCS #12 file: convert it with openssl pkcs12 -in FILE -nodes")
        return ssl.DER_cert_to_PEM_cert(data).encode()
    return _extract_blocks(data, "CERTIFICATE")


def certificates_to_der(data: bytes) -> tuple[bytes, ...]:
    """Returns all certificates in a file, DER-encoded. Raises ValueError."""
    return tuple(
        b64decode(body) for _, body in _TEXT_BLOCK_PATTERN.findall(normalize_certificates(data).decode())
    )


def normalize_private_key(data: bytes) -> bytes:
    """Returns the private key in a file as normalized PEM. Raises PEMError."""
    return _extract_blocks(data, "PRIVATE KEY")


def normalize_pem_blocks(data: bytes) -> bytes:
    """Returns all PEM blocks in a file, of any type, or b"" if there are no blocks. Raises PEMError."""
    return _extract_blocks(data, "")


def _extract_blocks(data: bytes, kind: str) -> bytes:
    try:
        content = text.decode_and_normalize_text(data)
    except text.EncodingError:
        content = data.decode("latin-1")  # the blocks are ASCII, so the comments' encoding doesn't matter
    found = [block for block in _TEXT_BLOCK_PATTERN.finditer(content) if block[1].endswith(kind)]
    if kind and not found:
        others = sorted({label for label, _ in _TEXT_BLOCK_PATTERN.findall(content)})
        there = f"it has {', '.join(others)}" if others else "it has no line -----BEGIN"
        if not others and (begin := content.find("-----BEGIN")) >= 0:
            there = f"the block in line {_line_number(content, begin)} has no line -----END"
        raise PEMError(f"it contains no {kind.lower()} in PEM form: {there}")
    for block in found:
        if "ENCRYPTED" in block[0]:
            raise PEMError("the private key is encrypted: decrypt it with openssl pkey -in FILE -out NEW")
        if wrong := _NOT_BASE64.search(content, *block.span(2)):
            raise PEMError(
                f"line {_line_number(content, wrong.start())}: {wrong[0]!r} is not a base64 character"
            )
    return "".join(_format_block(block[1], "".join(block[2].split())) for block in found).encode()


def _line_number(content: str, position: int) -> int:
    return content.count("\n", 0, position) + 1


def _format_block(label: str, body: str) -> str:
    lines = "\n".join(
        body[start : start + _PEM_LINE_LENGTH] for start in range(0, len(body), _PEM_LINE_LENGTH)
    )
    return f"-----BEGIN {label}-----\n{lines}\n-----END {label}-----\n"


def allow_go_compatible_cert_chains(context: ssl.SSLContext) -> ssl.SSLContext:
    """Makes a context accept the same certificate chains as Go: it allows an intermediate CA as the root, and
    turns off Python's strict RFC 5280 checks.
    """
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VerifyFlags.VERIFY_X509_STRICT
    return context


def create_client_tls_context(authorities: bytes = b"", *, insecure: bool = False) -> ssl.SSLContext:
    """Returns a TLS context for outgoing connections. Raises PEMError or ssl.SSLError.

    If the CA bundle ``authorities`` is empty, it trusts the system CAs, or those in ``SSL_CERT_FILE`` and
    ``SSL_CERT_DIR``. With ``insecure``, it accepts any certificate.
    """
    if insecure and not authorities:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # skip the system CAs, which take 20 ms to load
    else:
        context = ssl.create_default_context(
            cadata=normalize_certificates(authorities).decode() if authorities else None
        )
    if insecure:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return allow_go_compatible_cert_chains(context)


def load_cert_chain_from_pem(context: ssl.SSLContext, certificate: bytes, key: bytes) -> None:
    """Loads a certificate chain and its private key into a context. Raises PEMError."""
    chain = normalize_certificates(certificate) + normalize_private_key(key)
    # The ssl module can only load from a file, so write a temporary one that only its owner can read.
    with private_temporary_directory() as folder:
        path = folder / "chain.pem"
        path.touch(mode=0o600)
        path.write_bytes(chain)
        try:
            context.load_cert_chain(path)
        except ssl.SSLError as error:
            mismatch = error.reason == "KEY_VALUES_MISMATCH"
            raise PEMError(
                "the key does not belong to the certificate"
                if mismatch
                else f"the certificate or the key is damaged: {error}"
            ) from None
