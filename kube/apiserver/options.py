"""The configuration options of an API server."""

from collections.abc import Awaitable, Callable, Mapping

from msgspec import Struct, field

from kube.api.helpers.services import DEFAULT_CIDR
from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.time import format_duration
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.authorization.options import AuthorizationOptions
from kube.apiserver.http.address import NetworkListener
from kube.apiserver.registry.component_status import Checks
from kube.apiserver.storage.lease_manager import MAX_OBJECTS_WITH_TTL
from kube.apiserver.tuning import Tuning
lazy from kube.apiserver.admission.plugins.kwok_stages import CheckStage
lazy from kube.apiserver.admission.plugins.simulated_exits import SimulatedExits
lazy from kube.apiserver.audit.options import AuditOptions
lazy from kube.apiserver.backend.verbs import VerbDispatcher
lazy from kube.apiserver.external_metrics import MetricFunction
lazy from kube.client.skipped_renewals import SkippedRenewals


class ServerOptions(Struct, frozen=True, kw_only=True):
    listen: bool = True
    """Whether to open a socket."""
    host: str = "127.0.0.1"
    port: int = 0
    """0 picks a free port."""
    has_local_pods: bool = False
    """Whether pods share this host's network, so that the `kubernetes` Service may point to 127.0.0.1."""
    entrance: NetworkListener | None = None
    """An optional listener in a separate network, such as that of the nodes. If it is set, the `kubernetes`
    Service points to it instead of to ``host`` and ``port``.
    """
    tokens: Mapping[str, UserInfo] = field(default_factory=dict)
    """Static bearer tokens and their users."""
    authentication: AuthenticationOptions = AuthenticationOptions()
    authorization: AuthorizationOptions = AuthorizationOptions()
    audit: "AuditOptions | None" = None  # noqa: UP037  # keeps the import lazy
    """Audit settings, or None to disable the audit log."""
    controllers: frozenset[str] | None = None
    """The controllers that run for this cluster (see `kube.controllers.initializers`), or None if unknown."""
    components: Checks = field(default_factory=dict)
    """The health checks for `componentstatuses`. By default, it has only `etcd-0`, which stands for the whole store."""
    create_reporter: "Callable[[VerbDispatcher], Callable[[], Awaitable[bytes]]] | None" = None  # noqa: UP037  # keeps the import lazy
    """Returns the function that renders `/debug/control-plane`. It is called at the first request."""
    features: EnabledFeatureGates = LATEST
    """The Kubernetes version and the feature gates."""
    runtime_config: Mapping[str, bool] = field(default_factory=dict)
    """The API versions and resources to enable or disable, as in ``{"batch/v1": False}``."""
    serving_certificate: tuple[bytes, bytes] | None = None
    """The serving certificate and key in PEM format. If None, the cluster CA issues and renews them."""
    cert_sans: tuple[str, ...] = ()
    """More host names and IP addresses for the certificates that the cluster CA issues."""
    service_range: str = DEFAULT_CIDR
    """The Service CIDR, or two comma-separated CIDRs for dual-stack."""
    tuning: Tuning = Tuning()
    aggregates_roles: bool = True
    """Whether the clusterrole-aggregation controller runs. If so, the admin, edit and view roles are created
    with their aggregated rules already filled in.
    """
    enabled_plugins: frozenset[str] = frozenset()
    disabled_plugins: frozenset[str] = frozenset()
    simulated_exits: "SimulatedExits | None" = None  # noqa: UP037  # keeps the import lazy
    """If set, a pod that would never end on a simulated node gets a warning."""
    renewals: "SkippedRenewals | None" = None  # noqa: UP037  # keeps the import lazy
    check_kwok_stage: "CheckStage | None" = None  # noqa: UP037  # keeps the import lazy
    watches_first: bool = False
    """Whether each response waits until all pending watch events have been sent."""
    max_events: int = MAX_OBJECTS_WITH_TTL
    """The maximum number of stored Events. Beyond it, the oldest are deleted before their one-hour TTL expires."""
    documents: Mapping[str, bytes] = field(default_factory=dict)
    """Static JSON documents by path, served to users who are authorized for that path."""
    encryption: bytes = b""
    """An EncryptionConfiguration, YAML or JSON."""
    external_metrics: "Mapping[str, MetricFunction]" = field(default_factory=dict)  # noqa: UP037  # keeps the import lazy
    """The metrics of external.metrics.k8s.io while no adapter is installed."""


def options_to_flags(options: ServerOptions) -> dict[str, str]:
    """Returns the options as kube-apiserver flags, for `/flagz`.

    Tokens, keys and the content of configuration files are left out, because monitoring may read the page.
    """
    authentication = options.authentication
    issuer = authentication.service_account_issuer
    versions = (f"{name}={str(is_on).lower()}" for name, is_on in sorted(options.runtime_config.items()))
    return {
        "api-audiences": _format_flag_list_value(authentication.api_audiences),
        "authentication-token-webhook-cache-ttl": _format_seconds(authentication.webhook_seconds),
        "authorization-mode": _format_flag_list_value(options.authorization.modes),
        "bind-address": options.host,
        "oidc-signing-algs": _format_flag_list_value(authentication.oidc_signing_algorithms),
        "runtime-config": ",".join(versions),
        "secure-port": str(options.port),
        "service-account-issuer": _format_flag_list_value((issuer,)),
        "service-account-max-token-expiration": _format_seconds(authentication.max_token_seconds),
    }


def _format_flag_list_value(values: tuple[str, ...]) -> str:
    return f"[{','.join(values)}]"


def _format_seconds(seconds: float) -> str:
    return format_duration(round(seconds * 1e9))
