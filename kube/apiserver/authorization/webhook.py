"""Authorizes requests through a SubjectAccessReview webhook and caches the responses.

Source of the semantics: the page "Webhook Mode", and plugin/pkg/authorizer/webhook.
"""

import re
from hashlib import sha256
from typing import Final

import msgspec

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.authorization_v1 import SubjectAccessReviewStatus
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.serializer import ensure_decoder
from kube.apiserver.authorization.interface import (
    NO_OPINION,
    Attributes,
    AuthorizationPendingError,
    AuthorizationVerdict,
    Decision,
)
from kube.apiserver.authorization.options import WebhookAuthorization
from kube.apiserver.authorization.review_spec import (
    build_access_review_for_cel,
    build_access_review_for_webhook,
)
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.review import ReviewWebhookClient
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.base.logging import get_logger
lazy from kube.apiserver.authorization import match_conditions
lazy from kube.apiserver.authorization.match_conditions import ConditionMatcher

_SELECTOR: Final = re.compile(r"resourceAttributes\.\??(field|label)Selector")
_CACHE_SIZE: Final = 8192
_MIN_CACHE_SECONDS: Final = 1.0
"""The minimum seconds to cache a webhook response."""


class WebhookAuthorizer:
    def __init__(
        self,
        reviewer: ReviewWebhookClient,
        options: WebhookAuthorization,
        clock: Clock,
        features: EnabledFeatureGates = LATEST,
    ) -> None:
        """Raises ConfigurationError if a match condition reads label or field selectors while the
        AuthorizeWithSelectors feature gate is off.
        """
        self._sends_selectors = "AuthorizeWithSelectors" in features
        if not self._sends_selectors and any(map(_SELECTOR.search, options.match_conditions)):
            raise ConfigurationError(
                "matchConditions: selectors require the feature gate AuthorizeWithSelectors"
            )
        self._reviewer = reviewer
        self._options = options
        self._clock = clock
        self._matcher: ConditionMatcher | None = None
        if options.match_conditions:
            self._matcher = match_conditions.ConditionMatcher(options.match_conditions)
        self._on_error = Decision.DENY if options.denies_on_error else Decision.NO_OPINION
        # Cache keys are hashes, because anyone can send very long paths and selectors.
        self._known: LruCache[bytes, tuple[float, AuthorizationVerdict]] = LruCache(_CACHE_SIZE)
        self._log = get_logger(__name__)

    def authorize(self, attributes: Attributes) -> AuthorizationVerdict:
        """Raises AuthorizationPendingError if no webhook response is cached for this request."""
        if not self._sends_selectors:
            attributes = msgspec.structs.replace(attributes, field_selector="", label_selector="")
        if self._matcher is not None:
            matches, error = self._matcher.matches(build_access_review_for_cel(attributes))
            if error:
                return AuthorizationVerdict(self._on_error, error=error)
            if not matches:
                return NO_OPINION
        key = sha256(msgspec.json.encode(build_access_review_for_webhook(attributes))).digest()
        until, verdict = self._known.get(key, (0.0, NO_OPINION))
        if until > self._clock.monotonic():
            return verdict
        raise AuthorizationPendingError(lambda: self._fetch_verdict(key, attributes))

    async def _fetch_verdict(self, key: bytes, attributes: Attributes) -> None:
        options = self._options
        try:
            found = await self._reviewer.send_review(
                build_access_review_for_webhook(attributes), options.seconds
            )
            verdict = _verdict_from_status(msgspec.convert(found, ensure_decoder(SubjectAccessReviewStatus)))
            seconds = options.unauthorized_seconds
            if verdict.decision is Decision.ALLOW:
                seconds = options.authorized_seconds
        except (OutgoingRequestError, msgspec.ValidationError) as error:
            self._log.error("authorization webhook failed", error=str(error))
            verdict, seconds = AuthorizationVerdict(self._on_error, error=str(error)), 0.0
        # Always cache the response, because the waiting request reads it from the cache.
        self._known[key] = self._clock.monotonic() + max(seconds, _MIN_CACHE_SECONDS), verdict


def _verdict_from_status(status: SubjectAccessReviewStatus) -> AuthorizationVerdict:
    if status.denied:
        return AuthorizationVerdict(Decision.DENY, status.reason)
    return AuthorizationVerdict(Decision.ALLOW if status.allowed else Decision.NO_OPINION, status.reason)
