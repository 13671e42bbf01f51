"""Authenticates service account tokens. A token is only valid while its account and bound objects exist.

Source of the semantics: pkg/serviceaccount (claims.go, jwt.go).
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final, Protocol

import msgspec
from msgspec.structs import replace

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.gofmt import quote, quote_all
from kube.apimachinery.time import to_seconds
from kube.apiserver.authentication import jwt
from kube.apiserver.authentication.interface import (
    CREDENTIAL_ID,
    NODE_NAME,
    InvalidCredentialsError,
    TokenAuthenticationResult,
    service_account_user,
)
from kube.apiserver.authentication.service_account_claims import (
    ATTESTED_GROUPS,
    ClaimReference,
    Claims,
    TokenBinding,
    TokenIssuer,
)
from kube.apiserver.authentication.service_account_metrics import TokenMetrics
from kube.base.cache import LruCache
from kube.base.clock import Clock

POD_NAME: Final = "authentication.kubernetes.io/pod-name"
POD_UID: Final = "authentication.kubernetes.io/pod-uid"
NODE_UID: Final = "authentication.kubernetes.io/node-uid"

_LEEWAY: Final = 60.0
"""The allowed clock skew, in seconds."""
_CACHE_SIZE: Final = 4096
"""The number of verified tokens to cache. Verification takes 100 µs, and clients reuse their tokens."""

Find = Callable[[str, str, str], Awaitable[Any]]
"""Looks up an API object by resource, namespace and name. Returns None if it does not exist."""


class _HasIssuer(Protocol):
    @property
    def issuer(self) -> str: ...


class ClaimsVerifier[C: _HasIssuer]:
    """Verifies the tokens of one issuer, and decodes and caches their claims."""

    def __init__(self, issuer: str, keys: Sequence[jwt.VerifyingKey], claims: type[C]) -> None:
        self._issuer = issuer
        self._keys = keys
        self._decoder = msgspec.json.Decoder(claims)
        self._known: LruCache[str, C] = LruCache(_CACHE_SIZE, 8 << 20)

    def verify_token(self, token: str) -> C | None:
        """Returns the token's claims, or None if it is from another issuer. Raises InvalidCredentialsError if
        the signature is invalid.
        """
        known = self._known.get(token)
        if known is not None:
            return known
        parsed = jwt.parse_jwt(token)
        if parsed is None:
            return None
        try:
            claims = self._decoder.decode(parsed.payload)
        except msgspec.DecodeError:
            return None
        if claims.issuer != self._issuer:
            return None
        try:
            jwt.verify_signature(parsed, self._keys)
        except jwt.SignatureError as error:
            raise InvalidCredentialsError(str(error)) from None
        self._known[token] = claims
        return claims


class ServiceAccountAuthenticator:
    """Authenticates one issuer's service account tokens. Bound objects are looked up on every request."""

    def __init__(
        self,
        issuer: TokenIssuer,
        find: Find,
        clock: Clock,
        metrics: TokenMetrics,
        name: str = "",
        *,
        features: EnabledFeatureGates = LATEST,
    ) -> None:
        """Accepts tokens whose `iss` claim is ``name``, or by default the issuer's own name."""
        self._claims = ClaimsVerifier(name or issuer.issuer, issuer.keys, Claims)
        self._find = find
        self._accepts_webhook_tokens = "APIServerWebhookAuthenticationToken" in features
        self._metrics = metrics
        self._clock = clock

    async def authenticate_token(
        self, token: str, audiences: tuple[str, ...]
    ) -> TokenAuthenticationResult | None:
        claims = self._claims.verify_token(token)
        if claims is None:
            return None
        valid_for = (claims.audiences,) if isinstance(claims.audiences, str) else claims.audiences
        common = tuple(each for each in valid_for if each in audiences)
        if not common:
            raise InvalidCredentialsError(
                f"token audiences {quote_all(valid_for)} is invalid for the target audiences {quote_all(audiences)}"
            )
        now = self._clock.now()
        _check_time_claims(claims, now)
        await self._check_bound_objects(claims.binding, now)
        if claims.binding.warnafter:
            (self._metrics.stale if now > claims.binding.warnafter else self._metrics.valid).inc()
        return TokenAuthenticationResult(_user_from_claims(claims), common)

    async def _check_bound_objects(self, binding: TokenBinding, now: float) -> None:
        if binding.attestations and not self._accepts_webhook_tokens:
            raise InvalidCredentialsError(
                'feature gate "APIServerWebhookAuthenticationToken" is disabled, but token is webhook bound'
            )
        namespace, account = binding.namespace, binding.serviceaccount
        found = await self._find("serviceaccounts", namespace, account.name)
        if found is None:
            raise InvalidCredentialsError(f"serviceaccounts {quote(account.name)} not found")
        if found.metadata.uid != account.uid:
            raise InvalidCredentialsError(
                f"service account UID ({found.metadata.uid}) does not match claim ({account.uid})"
            )
        if _is_past_grace_period(found, now):
            raise InvalidCredentialsError(f"service account {namespace}/{account.name} has been deleted")
        for kind, bound in _bound_objects(binding).items():
            found = await self._find(f"{kind}s", namespace if kind in ("pod", "secret") else "", bound.name)
            if found is not None and found.metadata.uid != bound.uid:
                raise InvalidCredentialsError(
                    f"{kind} UID ({found.metadata.uid}) does not match service account {kind} ref claim "
                    f"({bound.uid})"
                )
            if found is None or _is_past_grace_period(found, now):
                raise InvalidCredentialsError("service account token has been invalidated")


def _bound_objects(binding: TokenBinding) -> Mapping[str, ClaimReference]:
    """Returns the objects that must exist for the token to be valid, keyed by kind."""
    node = binding.node if binding.pod is None else None
    bound = {"secret": binding.secret, "pod": binding.pod, "node": node}
    if binding.attestations:
        bound["validatingwebhookconfiguration"] = binding.validatingwebhookconfiguration
        bound["mutatingwebhookconfiguration"] = binding.mutatingwebhookconfiguration
    return {kind: reference for kind, reference in bound.items() if reference is not None}


def _is_past_grace_period(obj: Any, now: float) -> bool:
    """Returns whether the object's deletion grace period has passed."""
    deleted = obj.metadata.deletion_timestamp
    return deleted is not None and to_seconds(deleted) < now - _LEEWAY


def _check_time_claims(claims: Claims, now: float) -> None:
    if claims.not_before is not None and now + _LEEWAY < claims.not_before:
        raise InvalidCredentialsError("service account token is not valid yet")
    if claims.expires is not None and now - _LEEWAY > claims.expires:
        raise InvalidCredentialsError("service account token has expired")
    if claims.issued_at is not None and now + _LEEWAY < claims.issued_at:
        raise InvalidCredentialsError("service account token is issued in the future")


def _user_from_claims(claims: Claims) -> UserInfo:
    binding = claims.binding
    extra: dict[str, tuple[str, ...]] = {}
    if claims.id:
        extra[CREDENTIAL_ID] = (f"JTI={claims.id}",)
    if binding.node is not None and binding.node.name:
        extra[NODE_NAME] = (binding.node.name,)
        if binding.node.uid:
            extra[NODE_UID] = (binding.node.uid,)
    if binding.pod is not None:
        extra[POD_NAME], extra[POD_UID] = (binding.pod.name,), (binding.pod.uid,)
    if binding.attestations:
        for kind, bound in _bound_objects(binding).items():
            extra[f"authentication.kubernetes.io/{kind}-name"] = (bound.name,)
            extra[f"authentication.kubernetes.io/{kind}-uid"] = (bound.uid,)
        groups = binding.attestations.get(ATTESTED_GROUPS, ())
        extra[f"attestation.authentication.kubernetes.io/{ATTESTED_GROUPS}"] = groups
    user = service_account_user(binding.namespace, binding.serviceaccount.name, binding.serviceaccount.uid)
    return replace(user, extra=extra)
