"""Authenticates bootstrap tokens, which new nodes use to request a certificate. They are stored as Secrets in
``kube-system``.

Source of the semantics: the page "Authenticating with Bootstrap Tokens", and upstream's authenticator.
"""

import hmac
import re
from typing import Final

from kube.api.helpers.bootstrap_tokens import NAME_PREFIX, NAMESPACE, TYPE, expires_at
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Secret
from kube.apiserver.authentication.interface import TokenAuthenticationResult
from kube.apiserver.authentication.service_account_tokens import Find
from kube.base.clock import Clock
from kube.base.logging import get_logger

DEFAULT_GROUP: Final = "system:bootstrappers"
_TOKEN_PATTERN: Final = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
_GROUP_PATTERN: Final = re.compile(r"system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]")


class BootstrapTokenAuthenticator:
    """Authenticates bootstrap tokens. ``find`` looks up their Secrets in a cache, so that token guessing puts
    no load on the store.
    """

    def __init__(self, find: Find, clock: Clock) -> None:
        self._find = find
        self._clock = clock
        self._log = get_logger(__name__)

    async def authenticate_token(self, token: str, _: tuple[str, ...]) -> TokenAuthenticationResult | None:
        parts = _TOKEN_PATTERN.fullmatch(token)
        if parts is None:
            return None
        token_id, token_secret = parts.groups()
        secret: Secret | None = await self._find("secrets", NAMESPACE, f"{NAME_PREFIX}{token_id}")
        if secret is None:
            return None
        data = {key: value.decode(errors="replace") for key, value in secret.data.items()}
        extra = data.get("auth-extra-groups", "")
        groups = extra.split(",") if extra else []
        if why := self._validate_token_secret(secret, data, token_id, token_secret, groups):
            self._log.info("bootstrap token rejected", secret=secret.metadata.name, why=why)
            return None
        known = tuple(sorted({DEFAULT_GROUP, *groups}))
        return TokenAuthenticationResult(UserInfo(username=f"system:bootstrap:{token_id}", groups=known))

    def _validate_token_secret(
        self, secret: Secret, data: dict[str, str], token_id: str, token_secret: str, groups: list[str]
    ) -> str:
        """Returns the reason the token is invalid for this Secret, or "" if it is valid."""
        if secret.metadata.deletion_timestamp is not None:
            return "is deleted and awaiting removal"
        if secret.type != TYPE:
            return f"has invalid type, expected {TYPE}"
        if not hmac.compare_digest(data.get("token-secret", "").encode(), token_secret.encode()):
            return "has invalid value for key token-secret"
        if data.get("token-id") != token_id:
            return "has invalid value for key token-id"
        if expires_at(data.get("expiration", "")) <= self._clock.now():
            return "has expired"
        if data.get("usage-bootstrap-authentication") != "true":
            return "not marked usage-bootstrap-authentication=true"
        if not all(map(_GROUP_PATTERN.fullmatch, groups)):
            return "has invalid value for key auth-extra-groups"
        return ""
