"""Authenticates OpenID Connect tokens. A provider's keys are fetched when its first token arrives.

Source of the semantics: plugin/pkg/authenticator/token/oidc, and OpenID Connect Discovery 1.0.
"""

import math
from collections.abc import Awaitable, Callable
from typing import Any, Final

import msgspec
from msgspec import Struct

from kube.apimachinery.gofmt import quote, quote_all
from kube.apiserver.authentication import jwt
from kube.apiserver.authentication.claims import ClaimMapper, Claims
from kube.apiserver.authentication.configuration import JWTAuthenticator
from kube.apiserver.authentication.interface import InvalidCredentialsError, TokenAuthenticationResult
from kube.apiserver.webhook.client import WebhookClient
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.target import Target
from kube.apiserver.webhook.tls import TlsConfig
from kube.base.cache import LruCache
from kube.base.clock import Clock
from kube.base.unpatched import asyncio

WELL_KNOWN: Final = "/.well-known/openid-configuration"
_REQUEST_TIMEOUT_SECONDS: Final = 30.0
"""The timeout for requests to a provider."""
_REFETCH_INTERVAL: Final = 10.0
_MAX_KEY_FETCHES: Final = 5
"""The maximum number of fetches of a provider's keys per ``_REFETCH_INTERVAL``. A token with an unknown key
ID triggers a fetch, so forged tokens could otherwise flood the provider.
"""
_GOOGLE_ISSUER: Final = "accounts.google.com"
"""The only issuer whose `iss` claim may omit the URL scheme."""
_LEEWAY: Final = 60.0
_CACHE_SIZE: Final = 1024


class _ProviderMetadata(Struct):
    issuer: str
    jwks_uri: str


class _KeySet(Struct):
    keys: list[dict[str, Any]] | None = None


class _TimeClaims(Struct):
    exp: float | None = None
    nbf: float | None = None


class _ClaimSource(Struct):
    endpoint: str = ""
    access_token: str = ""


class _DistributedClaims(Struct):
    """Distributed claims, which must be fetched from other servers (OpenID Connect Core 1.0, 5.6.2)."""

    names: dict[str, str] = msgspec.field(name="_claim_names")
    sources: dict[str, _ClaimSource] = msgspec.field(name="_claim_sources")


Get = Callable[[str], Awaitable[bytes]]
"""Returns the document at a URL. Raises OutgoingRequestError."""


class ProviderKeys:
    """The cached signing keys of one issuer. They are refetched when a token matches no cached key."""

    def __init__(self, issuer: str, discovery_url: str, get: Get, clock: Clock) -> None:
        self._issuer = issuer
        self._discovery_url = discovery_url or issuer.rstrip("/") + WELL_KNOWN
        self._get = get
        self._clock = clock
        self._keys: tuple[jwt.VerifyingKey, ...] = ()
        self._pause_ends = -math.inf
        self._fetched_key_ids: set[str | None] = set()
        self._problem = ""
        self._lock = asyncio.Lock()

    async def verify(self, token: jwt.ParsedJwt) -> None:
        """Verifies the token's signature, fetching the issuer's keys if necessary. Raises InvalidCredentialsError."""
        if self._has_valid_signature(token):
            return
        async with self._lock:
            if self._clock.monotonic() >= self._pause_ends:
                self._fetched_key_ids.clear()
            if (
                token.header.kid not in self._fetched_key_ids
                and len(self._fetched_key_ids) < _MAX_KEY_FETCHES
            ):
                await self._fetch_keys()
                if not self._fetched_key_ids:
                    self._pause_ends = self._clock.monotonic() + _REFETCH_INTERVAL
                self._fetched_key_ids.add(token.header.kid)
        if self._has_valid_signature(token):
            return
        if self._problem:
            raise _oidc_error(f"authenticator not initialized: {self._problem}")
        raise _oidc_error("verify token: failed to verify signature: failed to verify id token signature")

    async def require_keys(self) -> None:
        """Fetches the issuer's keys. Raises ConnectionError."""
        await self._fetch_keys()
        if self._problem:
            raise ConnectionError(f"cannot fetch the keys of {self._issuer}: {self._problem}")

    def _has_valid_signature(self, token: jwt.ParsedJwt) -> bool:
        try:
            jwt.verify_signature(token, self._keys)
        except jwt.SignatureError:
            return False
        return True

    async def _fetch_keys(self) -> None:
        try:
            provider = msgspec.json.decode(await self._get(self._discovery_url), type=_ProviderMetadata)
            if provider.issuer != self._issuer:
                got = quote(provider.issuer)
                self._problem = f"issuer did not match, expected {quote(self._issuer)} got {got}"
                return
            found = msgspec.json.decode(await self._get(provider.jwks_uri), type=_KeySet)
            self._keys = tuple(jwt.keys_from_jwks(found.keys or ()))
            self._problem = ""
        except (OutgoingRequestError, ValueError, msgspec.DecodeError) as error:
            self._problem = str(error)


class OidcAuthenticator:
    def __init__(
        self,
        config: JWTAuthenticator,
        algorithms: tuple[str, ...],
        client: Callable[[], WebhookClient],
        clock: Clock,
    ) -> None:
        self._issuer = issuer = config.issuer
        self._groups = config.claim_mappings.groups.claim
        self._algorithms = algorithms
        self._client = client
        self._trust = TlsConfig(ca=issuer.certificate_authority.encode())
        self.keys = ProviderKeys(issuer.url, issuer.discovery_url, self._fetch_url, clock)
        self._keys_of_sources: LruCache[str, ProviderKeys] = LruCache(_CACHE_SIZE)
        self._mapper = ClaimMapper(config)
        self._clock = clock
        self._verified: LruCache[str, Claims] = LruCache(_CACHE_SIZE)

    async def authenticate_token(self, token: str, _: tuple[str, ...]) -> TokenAuthenticationResult | None:
        claims = self._verified.get(token)
        if claims is not None:
            self._check_audience_and_times(claims)
        else:
            parsed, claims = _parse_unverified(token)
            if parsed is None or _get_issuer(claims) != self._issuer.url:
                return None
            await self._verify_token(parsed, claims, self.keys)
            if self._groups and self._groups not in claims and "_claim_names" in claims:
                claims = {**claims, **await self._fetch_distributed_groups(claims)}
            self._verified[token] = claims
        return TokenAuthenticationResult(self._mapper.map_to_user(claims))

    async def _verify_token(self, token: jwt.ParsedJwt, claims: Claims, keys: ProviderKeys) -> None:
        if token.header.alg not in self._algorithms:
            expected, got = quote_all(self._algorithms), quote(token.header.alg)
            why = f"id token signed with unsupported algorithm, expected {expected} got {got}"
            raise _oidc_error(f"verify token: oidc: {why}")
        await keys.verify(token)
        self._check_audience_and_times(claims)

    def _check_audience_and_times(self, claims: Claims) -> None:
        audience, now = claims.get("aud") or [], self._clock.now()
        audiences = audience if isinstance(audience, list) else [audience]
        if not any(each in audiences for each in self._issuer.audiences):
            expected = quote_all(self._issuer.audiences)
            raise _oidc_error(
                f"verify token: oidc: expected audience in {expected} got {quote_all(map(str, audiences))}"
            )
        try:
            times = msgspec.convert(
                claims, _TimeClaims, strict=False
            )  # some providers send numbers as strings
        except msgspec.ValidationError as error:
            raise _oidc_error(f"verify token: oidc: failed to unmarshal claims: {error}") from None
        if not now <= (times.exp or 0):
            raise _oidc_error("verify token: oidc: token is expired")
        if not (times.nbf or 0) <= now + _LEEWAY:
            raise _oidc_error("verify token: oidc: current time before the nbf (not before) time")

    async def _fetch_distributed_groups(self, claims: Claims) -> Claims:
        """Resolves a distributed groups claim by fetching and verifying a token from the endpoint that
        ``claims`` names.
        """
        try:
            listed = msgspec.convert(claims, _DistributedClaims)
            if self._groups not in listed.names:
                return {}
            source = listed.sources[listed.names[self._groups]]
            if not source.endpoint:
                return {}
            response = await self._fetch_url(source.endpoint, source.access_token)
            token, found = _parse_unverified(response.decode("latin-1").strip())
            if token is None:
                raise _oidc_error(f"could not expand distributed claims: {source.endpoint} sent no token")
            await self._verify_token(token, found, self._get_issuer_keys(_get_issuer(found)))
            return {self._groups: found[self._groups]}
        except KeyError as error:
            raise _oidc_error(f"could not expand distributed claims: {error} is missing") from None
        except (OutgoingRequestError, msgspec.ValidationError) as error:
            raise _oidc_error(f"could not expand distributed claims: {error}") from None

    def _get_issuer_keys(self, issuer: str) -> ProviderKeys:
        if issuer == self._issuer.url:
            return self.keys
        keys = self._keys_of_sources.get(issuer)
        if keys is None:
            keys = self._keys_of_sources[issuer] = ProviderKeys(issuer, "", self._fetch_url, self._clock)
        return keys

    async def _fetch_url(self, url: str, token: str = "") -> bytes:
        """Returns the body of a GET response. Raises OutgoingRequestError if the request fails or the status
        is not 200.
        """
        headers = (("Authorization", f"Bearer {token}"),) if token else ()
        target = Target(url=url, trust=self._trust, headers=headers, is_guarded=False)
        response = await self._client().request(target, "GET", seconds=_REQUEST_TIMEOUT_SECONDS)
        if response.status != 200:
            raise OutgoingRequestError(f"{url} answered {response.status}")
        return response.body


def _parse_unverified(text: str) -> tuple[jwt.ParsedJwt | None, Claims]:
    """Returns a JWT and its unverified claims. The token is None if the string is not a JWT."""
    token = jwt.parse_jwt(text)
    try:
        return token, {} if token is None else msgspec.json.decode(token.payload, type=dict[str, Any])
    except msgspec.DecodeError:
        return None, {}


def _get_issuer(claims: Claims) -> str:
    issuer = str(claims.get("iss", ""))
    return f"https://{_GOOGLE_ISSUER}" if issuer == _GOOGLE_ISSUER else issuer


def _oidc_error(why: str) -> InvalidCredentialsError:
    return InvalidCredentialsError(f"oidc: {why}")
