"""Legacy tokens stored in ``kubernetes.io/service-account-token`` Secrets. They stay valid until the Secret
is deleted.

Source of the semantics: pkg/serviceaccount/legacy.go; KEP-2799 (the last-used label).
"""

import hmac
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from msgspec import Struct, field

from kube.api.helpers.legacy_tokens import INVALID_SINCE, LAST_USED, format_date
from kube.api.types.core_v1 import Secret, ServiceAccount
from kube.apiserver.authentication.interface import (
    InvalidCredentialsError,
    TokenAuthenticationResult,
    service_account_user,
    service_account_username,
)
from kube.apiserver.authentication.jwt import SigningKey, VerifyingKey
from kube.apiserver.authentication.service_account_metrics import TokenMetrics
from kube.apiserver.authentication.service_account_tokens import ClaimsVerifier, Find
from kube.base.clock import Clock

ISSUER: Final = "kubernetes/serviceaccount"
_PREFIX: Final = "kubernetes.io/serviceaccount/"
_DAY: Final = 86400.0
_AUTO_GENERATED_WARNING: Final = (
    "Use tokens from the TokenRequest API or manually created secret-based tokens instead of auto-generated "
    "secret-based tokens."
)


class LegacyClaims(Struct, frozen=True, kw_only=True):
    issuer: str = field(default=ISSUER, name="iss")
    subject: str = field(default="", name="sub")
    namespace: str = field(default="", name=f"{_PREFIX}namespace")
    secret: str = field(default="", name=f"{_PREFIX}secret.name")
    account: str = field(default="", name=f"{_PREFIX}service-account.name")
    uid: str = field(default="", name=f"{_PREFIX}service-account.uid")


def sign_legacy_token(key: SigningKey, account: ServiceAccount, secret: str) -> str:
    meta = account.metadata
    subject = service_account_username(meta.namespace, meta.name)
    return key.sign(
        LegacyClaims(
            subject=subject, namespace=meta.namespace, secret=secret, account=meta.name, uid=meta.uid
        )
    )


class LegacyTokenAuthenticator:
    """Authenticates Secret-based service account tokens. The ``note_use`` callback labels a token's Secret
    with the date on which the token was last used.
    """

    def __init__(
        self,
        keys: Sequence[VerifyingKey],
        find: Find,
        clock: Clock,
        note_use: Callable[[Secret, str], Awaitable[None]],
        metrics: TokenMetrics,
    ) -> None:
        self._claims = ClaimsVerifier(ISSUER, keys, LegacyClaims)
        self._find = find
        self._clock = clock
        self._note_use = note_use
        self._metrics = metrics

    async def authenticate_token(self, token: str, _: tuple[str, ...]) -> TokenAuthenticationResult | None:
        claims = self._claims.verify_token(token)
        if claims is None:
            return None
        self._metrics.legacy.inc()
        if claims.subject != service_account_username(claims.namespace, claims.account):
            raise InvalidCredentialsError("sub claim is invalid")
        secret: Secret | None = await self._find("secrets", claims.namespace, claims.secret)
        if secret is None or secret.metadata.deletion_timestamp is not None:
            raise InvalidCredentialsError("Token has been invalidated")
        if not hmac.compare_digest(secret.data.get("token", b""), token.encode()):
            raise InvalidCredentialsError("Token does not match server's copy")
        account = await self._get_service_account(claims)
        await self._update_last_used(secret)
        if secret.metadata.labels.get(INVALID_SINCE):
            self._metrics.invalidated.inc()
            raise InvalidCredentialsError(_invalidated_token_message(claims))
        is_automatic = any(reference.name == claims.secret for reference in account.secrets)
        (self._metrics.automatic if is_automatic else self._metrics.manual).inc()
        user = service_account_user(claims.namespace, claims.account, claims.uid)
        return TokenAuthenticationResult(user, warning=_AUTO_GENERATED_WARNING if is_automatic else "")

    async def _get_service_account(self, claims: LegacyClaims) -> ServiceAccount:
        account: ServiceAccount | None = await self._find("serviceaccounts", claims.namespace, claims.account)
        if account is None:
            raise InvalidCredentialsError(f'serviceaccounts "{claims.account}" not found')
        if account.metadata.deletion_timestamp is not None:
            raise InvalidCredentialsError(
                f"ServiceAccount {claims.namespace}/{claims.account} has been deleted"
            )
        if account.metadata.uid != claims.uid:
            raise InvalidCredentialsError(
                f"ServiceAccount UID ({account.metadata.uid}) does not match claim ({claims.uid})"
            )
        return account

    async def _update_last_used(self, secret: Secret) -> None:
        now = self._clock.now()
        today, tomorrow = (format_date(when) for when in (now, now + _DAY))
        if secret.metadata.labels.get(LAST_USED) not in (today, tomorrow):
            await self._note_use(secret, today)


def _invalidated_token_message(claims: LegacyClaims) -> str:
    return (
        f"the token in secret {claims.namespace}/{claims.secret} for service account "
        f"{claims.namespace}/{claims.account} has been marked invalid. Use tokens from the TokenRequest API or manually "
        f"created secret-based tokens, or remove the '{INVALID_SINCE}' label from the secret to temporarily allow use "
        "of this token"
    )
