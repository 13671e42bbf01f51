"""The settings of authentication, which are flags of kube-apiserver."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec import Struct

from kube.apiserver.authentication.configuration import AuthenticationConfiguration
from kube.apiserver.authentication.jwt import ALGORITHMS, SigningKey, VerifyingKey
from kube.apiserver.authentication.request_header import RequestHeader
from kube.apiserver.authentication.service_account_claims import DEFAULT_ISSUER
from kube.base.callbacks import require_sync

if TYPE_CHECKING:
    from kube.apiserver.webhook.review import ReviewWebhook


class AuthenticationOptions(Struct, frozen=True, kw_only=True):
    """Which credentials the API server accepts, as kube-apiserver's flags set it."""

    client_ca: bytes = b""
    """Additional CAs, as PEM. The API server accepts client certificates that they have signed."""
    service_account_issuer: str = DEFAULT_ISSUER
    signing_key: SigningKey | None = None
    """Signs the tokens of service accounts. By default the cluster makes a key and keeps it in its store."""
    other_keys: tuple[VerifyingKey, ...] = ()
    """Verify tokens that were signed with other keys, for example before the signing key was replaced."""
    max_token_seconds: int = 0
    """The longest time for which a service account's token is valid; 0 for any."""
    api_audiences: tuple[str, ...] = ()
    """A token must be for one of these audiences. By default they are the issuers."""
    configuration: AuthenticationConfiguration = AuthenticationConfiguration()
    """The other issuers whose tokens are accepted, and whether anonymous requests are."""
    changes: "Callable[[], AuthenticationConfiguration | None] | None" = None
    """Returns the configuration again when its file has changed. Raises ConfigurationError, OSError."""
    webhook: "ReviewWebhook | None" = None
    """Is asked about tokens that this server can't verify itself."""
    webhook_seconds: float = 120.0
    """How long the webhook's answers are kept."""
    oidc_signing_algorithms: tuple[str, ...] = ALGORITHMS
    other_issuers: tuple[str, ...] = ()
    """Service account tokens of these issuers are accepted too."""
    request_header: RequestHeader | None = None
    """The proxies that may name users in headers. Extension servers are told to trust the same ones."""
    proxy_client: tuple[bytes, bytes] | None = None
    """The certificate and key that extension servers see, PEM. By default the cluster issues them."""

    def __post_init__(self) -> None:
        require_sync("changes", self.changes)
