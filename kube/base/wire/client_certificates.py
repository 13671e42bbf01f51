"""Checks which CA has signed a client's certificate, after the TLS library has verified it.

A host program can replace ``ssl.SSLContext``, as the package truststore does. Every context then also trusts the
system's CAs, and any of them could make a stranger an administrator.
"""

import ssl
from typing import Any, Final
from weakref import WeakKeyDictionary

from kube.base.cache import LruCache
from kube.base.unpatched import asyncio
from kube.base.wire import pem

_REMEMBERED_CLIENTS: Final = 1024


class ClientCAs:
    """The only CAs that may vouch for the clients of one server."""

    def __init__(self, bundle: bytes) -> None:
        self._certificates = frozenset(pem.certificates_to_der(bundle) if bundle else ())
        self._accepted: LruCache[bytes, bool] = LruCache(_REMEMBERED_CLIENTS)
        """OpenSSL has no chain for a resumed session, so the verdict of its first handshake applies."""

    def accept(self, transport: asyncio.BaseTransport) -> bool:
        """Returns whether the client has shown either no certificate, or one that leads to one of these CAs."""
        tls: Any = transport.get_extra_info("ssl_object")
        leaf = tls.getpeercert(binary_form=True)
        if leaf is None or self._accepted.get(leaf):
            return True
        if self._certificates.isdisjoint(tls.get_verified_chain()):
            return False
        self._accepted[leaf] = True
        return True


_CLIENT_CAS: Final[WeakKeyDictionary[ssl.SSLContext, ClientCAs]] = WeakKeyDictionary()


def restrict_client_cas(context: ssl.SSLContext, bundle: bytes) -> None:
    """Makes a ``ConnectionAcceptor`` with this context refuse the certificates of all CAs but those in ``bundle``."""
    _CLIENT_CAS[context] = ClientCAs(bundle)


def get_client_cas(context: ssl.SSLContext) -> ClientCAs | None:
    return _CLIENT_CAS.get(context)
