"""Accepts a server certificate that has the same subject as its CA, as Go does. Pepr and some charts issue those.

OpenSSL takes such a certificate for self-signed, and Python offers no callback to overrule that. So the failed
handshake checks the signature itself, and makes the context trust that one certificate. The caller connects again,
and OpenSSL then checks the rest, such as the host name and the dates.
"""

import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature

from kube.base.clock import SystemClock
from kube.base.wire import pem

_SELF_SIGNED: Final = 18
"""OpenSSL's X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT."""


def accept_same_names(context: ssl.SSLContext, bundle: bytes) -> None:
    class Handshake(ssl.SSLObject):
        def do_handshake(self: Any) -> None:
            try:
                super().do_handshake()
            except ssl.SSLCertVerificationError as error:
                chain = self._sslobj.get_unverified_chain() if error.verify_code == _SELF_SIGNED else None
                if chain and _is_issued_by(leaf := chain[0].public_bytes(), bundle):
                    self.context.load_verify_locations(cadata=leaf)
                    vars(error)["is_now_trusted"] = True
                raise

    context.sslobject_class = Handshake


async def connect_with_retry[T](connect: Callable[[], Awaitable[T]]) -> T:
    """Nothing has been sent when a handshake fails, so the second attempt is safe for any request."""
    try:
        return await connect()
    except OSError as error:
        if not any(hasattr(each, "is_now_trusted") for each in (error, error.__cause__)):
            raise
    return await connect()


def _is_issued_by(certificate: str, bundle: bytes) -> bool:
    for der in pem.certificates_to_der(bundle):
        with suppress(InvalidSignature, ValueError, TypeError, x509.ExtensionNotFound):
            leaf = x509.load_pem_x509_certificate(certificate.encode())
            authority = x509.load_der_x509_certificate(der)
            leaf.verify_directly_issued_by(authority)
            # OpenSSL would let a trusted certificate of version 1 act as a CA.
            if leaf.version is x509.Version.v3 and _may_sign_any_name(authority):
                return True
    return False


def _may_sign_any_name(authority: x509.Certificate) -> bool:
    extensions, now = authority.extensions, SystemClock().now()
    return (
        extensions.get_extension_for_class(x509.BasicConstraints).value.ca
        and all(each.value.key_cert_sign for each in extensions if isinstance(each.value, x509.KeyUsage))
        and not any(isinstance(each.value, x509.NameConstraints) for each in extensions)
        and authority.not_valid_before_utc.timestamp() <= now <= authority.not_valid_after_utc.timestamp()
    )
