"""Validates CA bundles, with the same error messages as client-go (transport.TLSConfigFor)."""

from kube.base.wire.certificates import X509_ERRORS, load_certificate
from kube.base.wire.pem import BLOCK, certificates_to_der


def ca_bundle_error(bundle: bytes) -> str:
    """Returns an error message, or "" if the bundle has a valid certificate or is empty (meaning the system CAs)."""
    if not bundle:
        return ""
    why, end = "", 0
    for block in BLOCK.finditer(bundle):
        end = block.end()
        if block[1] == b"CERTIFICATE":
            if _is_certificate(block[0]):
                return ""
            why = why or "failed to parse certificate: x509: malformed certificate"
    only_other_blocks = end and not bundle[end:].strip()
    why = why or (
        "no valid certificate authority data seen"
        if only_other_blocks
        else "unable to parse bytes as PEM block"
    )
    return f"unable to load root certificates: {why}"


def _is_certificate(pem: bytes) -> bool:
    try:
        load_certificate(certificates_to_der(pem)[0])
    except X509_ERRORS:
        return False
    return True
