"""Sets up the API server's authentication and authorization."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, cast

from msgspec.structs import replace

from kube.api.helpers.legacy_tokens import LAST_USED
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Secret
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apimachinery.field import aggregate_error_messages
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, Stores
from kube.apiserver.authentication.bootstrap_tokens import BootstrapTokenAuthenticator
from kube.apiserver.authentication.configuration import ALLOW_ANONYMOUS, NO_ONE, AuthenticationConfiguration
from kube.apiserver.authentication.interface import MASTERS, Authenticator, TokenAuthenticator
from kube.apiserver.authentication.jwt import SigningKey
from kube.apiserver.authentication.legacy_tokens import LegacyTokenAuthenticator
from kube.apiserver.authentication.options import AuthenticationOptions, require_authn_feature_gates
from kube.apiserver.authentication.request_header import ProxyAuthenticator
from kube.apiserver.authentication.service_account_claims import TokenIssuer
from kube.apiserver.authentication.service_account_metrics import TokenMetrics
from kube.apiserver.authentication.service_account_tokens import ServiceAccountAuthenticator
from kube.apiserver.authentication.tokens import BearerAuthenticator, StaticTokenAuthenticator
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.authorization.default_roles import default_rbac_objects
from kube.apiserver.authorization.interface import (
    ALLOW_ALL,
    DENY_ALL,
    Authorizer,
    PrivilegedGroupAuthorizer,
    UnionAuthorizer,
)
from kube.apiserver.authorization.node import NodeAuthorizer, ObjectCacheReader, node_name_from_user
from kube.apiserver.authorization.options import AuthorizationOptions, WebhookAuthorization
from kube.apiserver.authorization.rbac import RbacPolicy
from kube.apiserver.options import ServerOptions
from kube.apiserver.registry.auth.access_reviews import build_access_review_handlers
from kube.apiserver.registry.auth.escalation import EscalationGuard
from kube.apiserver.registry.auth.identity_reviews import build_identity_review_handlers
from kube.base.clock import Clock, get_non_jumping_clock
from kube.base.concurrency.offload import offload
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.metrics import Metrics
from kube.client.typed import TypedClient
lazy from kube.apiserver.authentication.oidc import OidcAuthenticator
lazy from kube.apiserver.authentication.webhook_tokens import WebhookTokenAuthenticator
lazy from kube.apiserver.authorization.webhook import WebhookAuthorizer
lazy from kube.apiserver.followed_file import reload_on_change
lazy from kube.apiserver.webhook.client import WebhookClient
lazy from kube.apiserver.webhook.review import ReviewWebhookClient


class AuthnAuthzStack:
    """The API server's authenticators and authorizers. Raises ConfigurationError if a setting needs a
    disabled feature gate.

    - ``service_account_key`` (PEM) signs service account tokens.
    - ``client_ca`` verifies client certificates.
    - ``client`` returns the HTTP client for identity providers and webhooks.
    - ``has_gangs`` is true if PodGroups are served.
    """

    def __init__(
        self,
        options: ServerOptions,
        *,
        service_account_key: bytes,
        client: Callable[[], WebhookClient],
        clock: Clock,
        metrics: Metrics,
        has_gangs: bool = False,
        client_ca: bytes = b"",
    ) -> None:
        authentication, authorization = options.authentication, options.authorization
        self._features = features = options.features
        require_authn_feature_gates(authentication, features)
        self._client = client
        self._clock = clock
        self._metrics = metrics
        self.policy = RbacPolicy(
            default_rbac_objects(has_gangs, aggregated=options.aggregates_roles, features=features)
        )
        self._authorization = authorization
        self.authorizer = UnionAuthorizer(*self._build_authorizers(authorization))
        self.guard = EscalationGuard(self.authorizer, self.policy)
        self.issuer = TokenIssuer(
            authentication.signing_key or SigningKey(service_account_key),
            authentication.service_account_issuer,
            authentication.api_audiences
            or (authentication.service_account_issuer, *authentication.other_issuers),
            other_keys=authentication.other_keys,
            max_seconds=authentication.max_token_seconds,
        )
        token_metrics = TokenMetrics(metrics)
        self._authentication = authentication
        self._local_authenticators: tuple[TokenAuthenticator, ...] = (
            StaticTokenAuthenticator(options.tokens),
            LegacyTokenAuthenticator(
                self.issuer.keys, self._find_object, clock, self._record_token_use, token_metrics
            ),
            *(
                ServiceAccountAuthenticator(
                    self.issuer, self._find_object, clock, token_metrics, name, features=features
                )
                for name in ("", *authentication.other_issuers)
            ),
            BootstrapTokenAuthenticator(self._find_cached_object, clock),
        )
        self._bearer = bearer = BearerAuthenticator(
            *self._local_authenticators,
            *self._external_authenticators(authentication),
            audiences=self.issuer.audiences,
        )
        certificates: Authenticator = CertificateAuthenticator(
            get_non_jumping_clock(clock), metrics, features
        )
        if authentication.request_header is not None:
            certificates = ProxyAuthenticator(authentication.request_header, certificates, client_ca)
        self.authenticator = RequestAuthenticator(certificates, bearer)
        self.reviews = build_access_review_handlers(
            self.authorizer, self.policy, self._rule_resolution_error, offload=offload
        ) | build_identity_review_handlers(bearer)
        """The REST handlers for the review kinds, such as TokenReview and SubjectAccessReview."""
        self._stores: Stores = {}
        self._api: TypedClient | None = None
        self._lookups: dict[str, CachedObjectReader] = {}
        self._log = get_logger(__name__)
        self._configure_anonymous_access()

    def _configure_anonymous_access(self) -> None:
        """Turns anonymous requests off if AlwaysAllow would grant them everything. As in kube-apiserver, this
        overrides ``--anonymous-auth``, but not an authentication configuration file.
        """
        configured = self._authentication.configuration.anonymous
        anonymous = configured or ALLOW_ANONYMOUS
        if anonymous is ALLOW_ANONYMOUS and "AlwaysAllow" in self._authorization.modes:
            anonymous = NO_ONE
            if configured is not None:
                self._log.warning(
                    "anonymous requests are turned off, because the AlwaysAllow authorizer would grant them "
                    "everything; use another authorizer to allow them"
                )
        self.authenticator.set_anonymous_access(anonymous)

    def watch_config_files(self, tasks: TaskOwner) -> None:
        """Starts tasks that reload the authentication and authorization configuration files when they change."""
        if self._authentication.changes is None and self._authorization.changes is None:
            return
        clock, metrics = self._clock, self._metrics
        if (issuers := self._authentication.changes) is not None:
            following = reload_on_change(
                "authentication", issuers, self._reload_authentication, clock, metrics
            )
            tasks.start(following, name="authentication configuration")
        if (modes := self._authorization.changes) is not None:
            following = reload_on_change("authorization", modes, self._reload_authorization, clock, metrics)
            tasks.start(following, name="authorization configuration")

    async def _reload_authentication(self, found: AuthenticationConfiguration) -> None:
        """Switches to a changed authentication configuration.

        If an issuer's keys can't be fetched, this raises ConnectionError and keeps the old configuration. Otherwise a
        mistyped issuer URL would lock out that issuer's users.
        """
        if found.anonymous != self._authentication.configuration.anonymous:
            raise ConfigurationError("anonymous: Forbidden: changed from initial configuration file")
        reloaded = replace(self._authentication, configuration=found)
        require_authn_feature_gates(reloaded, self._features)
        external = tuple(self._external_authenticators(reloaded))
        for each in external:
            if isinstance(each, OidcAuthenticator):
                await each.keys.require_keys()
        self._authentication = reloaded
        self._bearer.tokens = (*self._local_authenticators, *external)

    async def _reload_authorization(self, found: AuthorizationOptions) -> None:
        """Applies a reloaded authorization configuration. Raises ConfigurationError if it removes any mode
        other than Webhook.
        """
        if missing := set(self._authorization.modes) - set(found.modes) - {"Webhook"}:
            raise ConfigurationError(f"missing required types: {sorted(missing)}")
        self.authorizer.authorizers = tuple(self._build_authorizers(found))
        self._authorization = found
        self._configure_anonymous_access()

    def _build_authorizers(self, options: AuthorizationOptions) -> Iterator[Authorizer]:
        yield PrivilegedGroupAuthorizer(MASTERS)
        webhooks = iter(options.webhooks)
        for mode in options.modes:
            yield self._build_authorizer(mode, webhooks)

    def _build_authorizer(self, mode: str, webhooks: Iterator[WebhookAuthorization]) -> Authorizer:
        if mode == "Webhook":
            webhook = next(webhooks)
            reviewer = ReviewWebhookClient(
                webhook.webhook, "authorization.k8s.io", "SubjectAccessReview", self._client, self._clock
            )
            return WebhookAuthorizer(reviewer, webhook, self._clock, self._features)
        known: Mapping[str, Authorizer] = {
            "AlwaysAllow": ALLOW_ALL,
            "AlwaysDeny": DENY_ALL,
            "Node": NodeAuthorizer(self._get_cache, self._features),
            "RBAC": self.policy,
        }
        return known[mode]

    def _rule_resolution_error(self, user: UserInfo) -> str:
        """Returns an error message naming the authorizers that can't list the user's permissions, or ""."""
        gaps = {"Node": node_name_from_user(user) is not None, "Webhook": True}
        found = (mode.lower() for mode in self._authorization.modes if gaps.get(mode))
        return aggregate_error_messages(
            f"{mode} authorizer does not support user rule resolution" for mode in found
        )

    def _external_authenticators(self, options: AuthenticationOptions) -> Iterator[TokenAuthenticator]:
        """Yields the authenticators that call external servers. The webhook comes last, so that it only
        receives tokens that no other authenticator accepts.
        """
        for config in options.configuration.jwt:
            yield OidcAuthenticator(
                config, options.oidc_signing_algorithms, self._client, get_non_jumping_clock(self._clock)
            )
        if options.webhook is not None:
            reviewer = ReviewWebhookClient(
                options.webhook, "authentication.k8s.io", "TokenReview", self._client, self._clock
            )
            yield WebhookTokenAuthenticator(reviewer, options.webhook_seconds, self._clock)

    def attach_stores(self, stores: Stores, client: TypedClient) -> None:
        """Sets the stores that tokens are checked against. ``client`` is the server's loopback client."""
        self._stores = stores
        self._api = client

    def _get_cache(self, group: str, plural: str) -> ObjectCacheReader:
        return cast("ObjectCacheReader", self._stores[group, plural].storage)

    async def _find_object(self, plural: str, namespace: str, name: str) -> Any:
        """Returns an object, or None. The store is only queried on a cache miss."""
        return await self._get_cached_object_reader(plural).get_cached_or_live(namespace, name)

    async def _find_cached_object(self, plural: str, namespace: str, name: str) -> Any:
        """Returns a core object from the cache only, so a newly created object may be missed."""
        return await self._get_cached_object_reader(plural).get(namespace, name)

    def _get_cached_object_reader(self, plural: str) -> CachedObjectReader:
        if plural not in self._lookups:
            group = "admissionregistration.k8s.io" if plural.endswith("webhookconfigurations") else ""
            self._lookups[plural] = CachedObjectReader(self._stores[group, plural])
        return self._lookups[plural]

    async def _record_token_use(self, secret: Secret, day: str) -> None:
        meta = secret.metadata
        patch = {"metadata": {"uid": meta.uid, "labels": {LAST_USED: day}}}
        assert self._api is not None
        try:
            await self._api.patch(Secret, meta.name, patch, type="merge", namespace=meta.namespace)
        except ApiError as error:
            self._log.info("failed to record the last use of a token", secret=meta.name, error=error.message)
