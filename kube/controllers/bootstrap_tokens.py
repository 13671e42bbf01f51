"""Deletes expired bootstrap tokens, and signs the cluster-info ConfigMap with the valid ones, so that a
joining node can verify it. Modelled on pkg/controller/bootstrap.
"""

import hmac
import json
import re
from base64 import urlsafe_b64encode
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.bootstrap_tokens import NAME_PREFIX, NAMESPACE, TYPE, expires_at
from kube.api.types.core_v1 import ConfigMap, Secret
from kube.apimachinery.meta.v1 import Preconditions
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    make_filtered_enqueue_handler,
    own_key,
)

PUBLIC: Final = "kube-public"
CLUSTER_INFO: Final = "cluster-info"
SIGNED_KEY: Final = "kubeconfig"
"""The ConfigMap key whose value is signed."""
SIGNATURE_PREFIX: Final = "jws-kubeconfig-"
_TOKEN_ID: Final = re.compile(r"[a-z0-9]{6}")


def compute_detached_jws(content: str, token_id: str, token_secret: str) -> str:
    """Returns a JSON Web Signature with detached content (RFC 7515, appendix F)."""
    header = _encode_base64url(json.dumps({"alg": "HS256", "kid": token_id}, separators=(",", ":")).encode())
    signed = f"{header}.{_encode_base64url(content.encode())}".encode()
    return f"{header}..{_encode_base64url(hmac.digest(token_secret.encode(), signed, 'sha256'))}"


def _encode_base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def update_signatures(data: Mapping[str, str], tokens: Mapping[str, str]) -> dict[str, str]:
    """Returns the ConfigMap data with one signature for each token, and without the signatures of other tokens."""
    rest = {key: value for key, value in data.items() if not key.startswith(SIGNATURE_PREFIX)}
    return rest | {
        f"{SIGNATURE_PREFIX}{token_id}": compute_detached_jws(data[SIGNED_KEY], token_id, token_secret)
        for token_id, token_secret in tokens.items()
    }


def _token_expiry_time(secret: Secret) -> float:
    return expires_at(secret.data.get("expiration", b"").decode(errors="replace"))


def _is_bootstrap_token(secret: Secret) -> bool:
    return secret.type == TYPE and secret.metadata.namespace == NAMESPACE


_token_key: Final = make_filtered_enqueue_handler(_is_bootstrap_token)


class TokenCleaner:
    """Deletes expired bootstrap token Secrets. Work queue keys are the Secret's ``namespace/name``."""

    name = "tokencleaner"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._secrets = environment.listers.lister(Secret)

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Secret, _token_key),)

    async def reconcile(self, key: str) -> Result:
        secret = self._secrets.get_by_key(key)
        if secret is None:
            return Result()
        left = _token_expiry_time(secret) - self._now()
        if left > 0:
            return Result(left) if left < float("inf") else Result()
        await delete(self._client, secret, preconditions=Preconditions(uid=secret.metadata.uid))
        return Result()


def _queue_keys_for_cluster_info_change(old: ConfigMap | None, new: ConfigMap | None) -> Iterable[str]:
    return (key for key in own_key(old, new) if key == f"{PUBLIC}/{CLUSTER_INFO}")


def _queue_keys_for_token_change(old: Secret | None, new: Secret | None) -> Iterable[str]:
    return (f"{PUBLIC}/{CLUSTER_INFO}",) if _token_key(old, new) else ()


class BootstrapSigner:
    """Signs the ``cluster-info`` ConfigMap with the bootstrap tokens, if that ConfigMap exists."""

    name = "bootstrapsigner"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._secrets = environment.listers.lister(Secret)
        self._config_maps = environment.listers.lister(ConfigMap)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(ConfigMap, _queue_keys_for_cluster_info_change),
            Watch(Secret, _queue_keys_for_token_change),
        )

    async def reconcile(self, key: str) -> Result:
        info = self._config_maps.get_by_key(key)
        if info is None or SIGNED_KEY not in info.data:
            return Result()
        data = update_signatures(info.data, self._get_signing_tokens())
        if data != info.data:
            await self._client.update(replace(info, data=data))
        return Result()

    def _get_signing_tokens(self) -> dict[str, str]:
        """Maps the ID of each token that is valid for signing to its secret."""
        found = {}
        for secret in self._secrets.list(namespace=NAMESPACE):
            token_id = secret.data.get("token-id", b"").decode(errors="replace")
            if (
                _is_bootstrap_token(secret)
                and _TOKEN_ID.fullmatch(token_id)
                and secret.metadata.name == f"{NAME_PREFIX}{token_id}"
                and secret.data.get("token-secret")
                and secret.data.get("usage-bootstrap-signing") == b"true"
                and _token_expiry_time(secret) > self._now()
            ):
                found[token_id] = secret.data["token-secret"].decode(errors="replace")
        return found
