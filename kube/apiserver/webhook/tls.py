"""TLS contexts for external servers. They accept the same certificates as Go's clients."""

import ssl
from typing import Final

from msgspec import Struct

from kube.apiserver.webhook.errors import InvalidTLSConfigError
from kube.apiserver.webhook.same_name import accept_same_names
from kube.base.cache import LruCache
from kube.base.concurrency.offload import run_in_thread
from kube.base.wire import pem

_MAX_CONTEXTS: Final = 200
"""The maximum number of cached TLS contexts. It equals the size of upstream's webhook client cache."""
_MAX_BYTES: Final = 8 << 20
"""The limit on the total size of the cached certificates. A CA bundle can be as large as an API object."""


class TlsConfig(Struct, frozen=True, kw_only=True):
    """The TLS settings for a connection. Certificates and keys are PEM-encoded."""

    ca: bytes = b""
    """The CA bundle. If it is empty, the system's CAs are used."""
    server_name: str = ""
    """The name that the server's certificate must have, if it is not the URL's host."""
    insecure: bool = False
    """Accept any certificate (an APIService's `insecureSkipTLSVerify`)."""
    certificate: bytes = b""
    """The API server's client certificate, for servers that request one."""
    key: bytes = b""


class TlsContextCache:
    """Caches one TLS context per ``TlsConfig``, so that connections can be reused."""

    def __init__(self) -> None:
        self._cache: LruCache[TlsConfig, ssl.SSLContext] = LruCache(_MAX_CONTEXTS, _MAX_BYTES)

    async def get(self, trust: TlsConfig) -> ssl.SSLContext:
        """Returns the TLS context for these settings. Raises InvalidTLSConfigError for unusable certificates."""
        found = self._cache.get(trust)
        if found is None:
            # If no CA is configured, the system CAs are loaded. That takes 20 ms or more, so it runs in a
            # thread.
            make = create_context if trust.ca or trust.insecure else None
            found = make(trust) if make is not None else await run_in_thread(lambda: create_context(trust))
            self._cache[trust] = found
        return found


def create_context(trust: TlsConfig) -> ssl.SSLContext:
    """Creates a client TLS context. Raises InvalidTLSConfigError for unusable certificates."""
    try:
        made = pem.create_client_tls_context(b"" if trust.insecure else trust.ca, insecure=trust.insecure)
        if trust.certificate:
            pem.load_cert_chain_from_pem(made, trust.certificate, trust.key)
    except pem.PEMError:
        raise InvalidTLSConfigError(
            "unable to load root certificates: unable to parse bytes as PEM block"
        ) from None
    except ssl.SSLError as error:
        raise InvalidTLSConfigError(f"unable to load root certificates: {error}") from None
    if trust.ca and not trust.insecure:
        accept_same_names(made, trust.ca)
    made.hostname_checks_common_name = False
    made.set_alpn_protocols(["http/1.1"])
    return made
