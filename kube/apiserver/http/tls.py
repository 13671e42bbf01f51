"""Server-side TLS configuration."""

import ssl
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NoReturn

from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.wire import pem
from kube.base.wire.client_certificates import restrict_client_cas

if TYPE_CHECKING:
    from kube.apiserver.pki import KeyPair

CHECK_SECONDS: Final = 10.0
"""How often the server checks whether its certificate needs renewal. It polls, because one long sleep would
miss a clock change or a host suspend.
"""
_NO_CHECK_TIME: Final = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, which Python's ssl module does not expose."""


def create_server_context(pair: "KeyPair | None", client_ca: bytes) -> ssl.SSLContext:
    """Creates a TLS context that serves the certificate `pair` and verifies client certificates against the
    given PEM CA bundle.

    Clients without a certificate may also connect, and authorization decides what they can do. If `pair` is
    None, handshakes fail until the caller loads a certificate into the context.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION
    context.set_alpn_protocols(["http/1.1"])
    context.num_tickets = 0
    if client_ca:
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(cadata=pem.normalize_certificates(client_ca).decode())
        restrict_client_cas(context, client_ca)
    if pair is not None:
        pem.load_cert_chain_from_pem(context, pair.certificate, pair.key)
    return context


def skip_client_cert_date_check(context: ssl.SSLContext) -> None:
    """Makes the TLS handshake accept expired client certificates.

    The client then gets a 401 from the authenticator, or can use a token instead. Do not call this if there
    are intermediate CAs: nothing would check their dates.
    """
    context.verify_flags |= _NO_CHECK_TIME


async def reload_renewed_certificate(
    context: ssl.SSLContext, loaded: "KeyPair", current: Callable[[], "KeyPair"], clock: Clock
) -> NoReturn:
    """Reloads the TLS context whenever `current` returns a new certificate."""
    while True:
        await clock.sleep(CHECK_SECONDS)
        if (pair := current()) is not loaded:
            try:
                pem.load_cert_chain_from_pem(context, pair.certificate, pair.key)
                loaded = pair
            except OSError as error:  # loading writes a temporary file, which can fail
                get_logger(__name__).warning("server certificate not renewed", error=str(error))
