"""Authenticates client certificates: the common name is the username, and the organizations are the groups.

The TLS layer has already verified the certificate's chain, CA and key usage, but not the validity period. That
period is checked here on every request, because a certificate can expire while a connection is open.
"""

from hashlib import sha256
from typing import Final

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.interface import (
    CREDENTIAL_ID,
    Credentials,
    InvalidCredentialsError,
    with_authenticated_group,
)
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.base.metrics import Metrics
from kube.base.wire import certificate as x509

_CACHE_SIZE: Final = 1024
"""The number of parsed certificates to cache. Parsing takes 100 µs, and most requests reuse a certificate."""

_HOUR: Final = 3600
_CERTIFICATE_EXPIRY_BUCKETS: Final = tuple(
    _HOUR * hours for hours in (0, 0.5, 1, 2, 6, 12, 24, 48, 96, 168, 30 * 24, 90 * 24, 180 * 24, 360 * 24)
)


class CertificateAuthenticator:
    def __init__(self, clock: Clock, metrics: Metrics, features: EnabledFeatureGates = LATEST) -> None:
        self._reads_uid = "AllowParsingUserUIDFromCertAuth" in features
        self._clock = clock
        self._remaining = metrics.histogram(
            "apiserver_client_certificate_expiration_seconds",
            "Remaining lifetime of the client certificates used in requests, in seconds.",
            buckets=_CERTIFICATE_EXPIRY_BUCKETS,
        ).get_or_create_series()
        self._known: LruCache[bytes, tuple[UserInfo | None, float, float]] = LruCache(_CACHE_SIZE)

    async def authenticate(self, credentials: Credentials) -> UserInfo | None:
        der = credentials.certificate
        if der is None:
            return None
        known = self._known.get(der)
        if known is None:
            known = self._known[der] = _parse_certificate(der, reads_uid=self._reads_uid)
        user, not_before, not_after = known
        now = self._clock.now()
        self._remaining.observe(not_after - now)
        if not not_before <= now <= not_after:
            raise InvalidCredentialsError("x509: certificate has expired or is not yet valid")
        return user


def _parse_certificate(der: bytes, *, reads_uid: bool) -> tuple[UserInfo | None, float, float]:
    """Returns the user (None if there is no common name) and the validity period as Unix timestamps."""
    try:
        certificate = x509.read(der)
    except ValueError as error:
        raise InvalidCredentialsError(f"x509: {error}") from error
    period, names = (certificate.not_before, certificate.not_after), certificate.common_names
    if not names or not names[-1]:
        return None, *period
    uids = certificate.uids if reads_uid else ()
    if len(uids) > 1:
        raise InvalidCredentialsError(f"expected 1 UID, but found multiple: [{' '.join(uids)}]")
    if "" in uids:
        raise InvalidCredentialsError("UID cannot be an empty string")
    user = UserInfo(
        username=names[-1],
        uid="".join(uids),
        groups=certificate.organizations,
        extra={CREDENTIAL_ID: (f"X509SHA256={sha256(der).hexdigest()}",)},
    )
    return with_authenticated_group(user), *period
