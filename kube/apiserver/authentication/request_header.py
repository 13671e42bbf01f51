"""Authenticating proxies: a client with a front-proxy certificate identifies the user in request headers.

Source of the semantics: k8s.io/apiserver/pkg/authentication/request/headerrequest.
"""

from collections.abc import MutableMapping
from typing import Final
from urllib.parse import unquote

from msgspec import Struct
lazy from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.interface import Authenticator, Credentials, InvalidCredentialsError
from kube.base.cache import LruCache
from kube.base.settings import check_fields, string_to_tuple
from kube.base.wire import certificate as x509

_CACHE_SIZE: Final = 1024


class RequestHeader(Struct, frozen=True, kw_only=True):
    """The settings for authenticating proxies: the ``--requestheader-*`` flags, with kubeadm's defaults."""

    client_ca: bytes
    """The CAs, in PEM format, that sign the proxies' client certificates."""
    allowed_names: tuple[str, ...] = ("front-proxy-client",)
    """The common names that a proxy's certificate may have. If this is empty, any name is allowed."""
    username_headers: tuple[str, ...] = ("X-Remote-User",)
    """The headers that contain the user name."""
    uid_headers: tuple[str, ...] = ()
    """The headers that contain the user's UID."""
    group_headers: tuple[str, ...] = ("X-Remote-Group",)
    """The headers that contain the user's groups."""
    extra_headers_prefix: tuple[str, ...] = ("X-Remote-Extra-",)
    """The prefixes of the headers that contain extra information about the user."""

    def __post_init__(self) -> None:
        check_fields(self, allowed_names=string_to_tuple)


class ProxyAuthenticator:
    """Authenticates client certificates on a server that also trusts authenticating proxies.

    TLS does not report which CA verified a certificate, so this class checks the issuer. A user's certificate
    must be signed directly by a client CA, and a proxy's by a proxy CA.
    """

    def __init__(self, options: RequestHeader, certificates: Authenticator, client_ca: bytes) -> None:
        self._options = options
        self._certificates = certificates
        self._client_ca = client_ca
        self._roles: LruCache[bytes, tuple[bool, bool]] = LruCache(_CACHE_SIZE)

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        named = None if credentials.headers is None else self._pop_user_headers(credentials.headers)
        owner = await self._certificates.authenticate(credentials)  # also checks the validity period
        if (der := credentials.certificate) is None:
            return None
        if (roles := self._roles.get(der)) is None:
            is_proxy = x509.is_issued_by(der, self._options.client_ca)
            roles = self._roles[der] = is_proxy, x509.is_issued_by(der, self._client_ca)
        is_proxy, is_user = roles
        allowed = self._options.allowed_names
        if named is not None and is_proxy and (not allowed or (owner and owner.username in allowed)):
            return named
        if not is_user:
            raise InvalidCredentialsError(
                "x509: the certificate is not signed by a CA in --client-ca-file, and the request is not from an allowed proxy with a username header"
            )
        return owner

    def _pop_user_headers(self, headers: CIMultiDict[str]) -> UserInfo | None:
        """Returns the user identified by the proxy headers, and removes those headers from the request.

        The headers are removed even if the client is not a trusted proxy, because extension servers would
        trust them.
        """
        options = self._options
        name, uid = (
            _first_header_value(headers, options.username_headers),
            _first_header_value(headers, options.uid_headers),
        )
        groups = tuple(value for each in options.group_headers for value in headers.getall(each, ()) if value)
        extra = dict[str, tuple[str, ...]]()
        taken = [*options.username_headers, *options.uid_headers, *options.group_headers]
        for prefix in map(str.lower, options.extra_headers_prefix):
            for header, value in headers.items():
                if header.lower().startswith(prefix):
                    key = unquote(header[len(prefix) :].lower())
                    extra[key] = (*extra.get(key, ()), value)
                    taken.append(header)
        for header in taken:
            headers.popall(header, None)
        return UserInfo(username=name, uid=uid, groups=groups, extra=extra) if name else None


def _first_header_value(headers: MutableMapping[str, str], names: tuple[str, ...]) -> str:
    return next(filter(None, map(headers.get, names)), "")
