"""Authentication settings, which correspond to kube-apiserver flags."""

from collections.abc import Callable

from msgspec import Struct

from kube.api.releases.features import EnabledFeatureGates
from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.authentication.configuration import ALLOW_ANONYMOUS, NO_ONE, AuthenticationConfiguration
from kube.apiserver.authentication.jwt import ALGORITHMS, SigningKey, VerifyingKey
from kube.apiserver.authentication.request_header import RequestHeader
from kube.apiserver.authentication.service_account_claims import DEFAULT_ISSUER
from kube.apiserver.webhook.review import ReviewWebhook
from kube.base.callbacks import require_plain_callback
from kube.base.durations import Seconds, WholeSeconds, convert_duration_fields
from kube.base.settings import check_fields, warn_if_negative


class AuthenticationOptions(Struct, frozen=True, kw_only=True):
    """Configures which credentials the API server accepts, like the corresponding kube-apiserver flags."""

    client_ca: bytes = b""
    """Additional CAs, in PEM format, whose client certificates the API server accepts."""
    service_account_issuer: str = DEFAULT_ISSUER
    """The issuer (``iss``) of the service account tokens that the cluster signs."""
    signing_key: SigningKey | None = None
    """The key that signs service account tokens. By default the cluster generates one and keeps it in its store."""
    other_keys: tuple[VerifyingKey, ...] = ()
    """Additional keys for verifying service account tokens, such as the previous key after a rotation."""
    max_token_seconds: WholeSeconds = 0
    """The maximum lifetime of a service account token, or 0 for no limit."""
    api_audiences: tuple[str, ...] = ()
    """A token must be valid for one of these audiences. Defaults to the service account issuers."""
    configuration: AuthenticationConfiguration = AuthenticationConfiguration()
    """Configures external JWT issuers and anonymous access."""
    changes: Callable[[], AuthenticationConfiguration | None] | None = None
    """Returns the reloaded configuration if its file has changed. Raises ConfigurationError or OSError."""
    webhook: ReviewWebhook | None = None
    """The TokenReview webhook for tokens that this server cannot verify itself."""
    webhook_seconds: Seconds = 120.0
    """How long the webhook's responses are cached."""
    oidc_signing_algorithms: tuple[str, ...] = ALGORITHMS
    """The signing algorithms that are accepted in the tokens of external JWT issuers."""
    other_issuers: tuple[str, ...] = ()
    """Additional issuers whose service account tokens are accepted."""
    request_header: RequestHeader | None = None
    """The authenticating proxies that may identify users in headers. Extension servers are configured to
    trust the same proxies.
    """
    proxy_client: tuple[bytes, bytes] | None = None
    """The client certificate and key, in PEM format, presented to extension servers. By default the cluster
    issues them.
    """
    jwks_uri: str = ""
    """The URL of the public keys in the OpenID discovery document. By default it leads to this server."""

    def __post_init__(self) -> None:
        convert_duration_fields(self, "webhook_seconds", whole=("max_token_seconds",))
        if self.changes:
            require_plain_callback("changes", self.changes)
        check_fields(self)
        warn_if_negative(self, "max_token_seconds", "webhook_seconds")


def require_authn_feature_gates(options: AuthenticationOptions, features: EnabledFeatureGates) -> None:
    """Raises ConfigurationError if a setting needs a feature gate that is off."""
    has_file, anonymous = options.changes is not None, options.configuration.anonymous
    if has_file and "StructuredAuthenticationConfiguration" not in features:
        raise ConfigurationError(
            "set --feature-gates=StructuredAuthenticationConfiguration=true to use authentication-config file"
        )
    is_from_flag = anonymous is None or anonymous is ALLOW_ANONYMOUS or anonymous is NO_ONE
    if not is_from_flag and "AnonymousAuthConfigurableEndpoints" not in features:
        why = "anonymous is not supported when AnonymousAuthConfigurableEndpoints feature gate is disabled"
        raise ConfigurationError(f"anonymous: Forbidden: {why}")
    for number, each in enumerate(options.configuration.jwt):
        egress = each.issuer.egress_selector_type
        if egress and "StructuredAuthenticationConfigurationEgressSelector" not in features:
            raise ConfigurationError(
                f'jwt[{number}].issuer.egressSelectorType: Invalid value: "{egress}": egress selector is not '
                "supported when StructuredAuthenticationConfigurationEgressSelector feature gate is disabled"
            )
    proxies = options.request_header
    if proxies is not None and proxies.uid_headers and "RemoteRequestHeaderUID" not in features:
        raise ConfigurationError(
            '--requestheader-uid-headers requires the "RemoteRequestHeaderUID" feature to be enabled'
        )
