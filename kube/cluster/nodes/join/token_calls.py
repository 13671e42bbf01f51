"""The API calls of ``kube token``."""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

from kube.api.helpers.bootstrap_tokens import NAME_PREFIX, NAMESPACE, TYPE, expires_at
from kube.api.printers.duration import human_duration
from kube.api.types.core_v1 import ConfigMap, Secret
from kube.apimachinery.errors import ApiError, is_already_exists, is_not_found
from kube.apiserver.http.address import PLACEHOLDER_IP, advertised_address
from kube.apiserver.registry.services.allocation import ServiceIPAndPortRanges
from kube.base.chance import SeededRandom
from kube.base.unpatched import asyncio
from kube.client.kubeconfig.connection import Connection
from kube.client.typed import TypedClient
from kube.client.wait import watch_until_predicate_holds
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join.discovery import is_loopback
from kube.cluster.nodes.join.objects import build_bootstrap_objects, build_token_secret
from kube.cluster.nodes.join.token import JoinToken, ca_cert_hashes
from kube.controllers.bootstrap_tokens import CLUSTER_INFO, PUBLIC, SIGNATURE_PREFIX

SIGN_SECONDS: Final = 15.0
COLUMNS: Final = ("token", "ttl", "expires", "description")


class CreatedToken(NamedTuple):
    host: str
    token: JoinToken
    is_local: bool
    """Whether ``host`` is reachable only from this machine."""


async def create_join_token(
    client: TypedClient, connection: Connection, now: float, ttl: float, description: str
) -> CreatedToken:
    """Prepares the cluster for new nodes and creates a token. Waits until the token is usable. Raises
    ApiError or NodeError.
    """
    if not connection.ca:
        raise NodeError("the kubeconfig has no certificate authority, which the token must name")
    host = _advertised_host(connection)
    for obj in build_bootstrap_objects(
        f"https://{host}", connection.ca, ServiceIPAndPortRanges().cluster_ips
    ):
        await _ensure_object_exists(client, obj)
    token = JoinToken.new(ca_cert_hashes(connection.ca)[0], SeededRandom.system())
    await client.create(build_token_secret(token, now + ttl if ttl else None, description))
    key = f"{SIGNATURE_PREFIX}{token.id}"
    try:
        async with asyncio.timeout(SIGN_SECONDS):
            await watch_until_predicate_holds(
                client, ConfigMap, [(PUBLIC, CLUSTER_INFO)], lambda info: key in info.data
            )
    except TimeoutError:
        raise NodeError(
            "the cluster has not signed the token: its controller bootstrapsigner does not run"
        ) from None
    return CreatedToken(host, token, is_loopback(host))


async def _ensure_object_exists(client: TypedClient, obj: Any) -> None:
    """Creates the object if it is missing. An existing ConfigMap is updated, because the server's address can
    change. Raises ApiError.
    """
    try:
        await client.create(obj)
    except ApiError as error:
        if not is_already_exists(error):
            raise
        if not isinstance(obj, ConfigMap):
            return
        meta, patch = obj.metadata, {"data": dict(obj.data)}
        stored = await client.get(ConfigMap, meta.name, namespace=meta.namespace)
        # Don't overwrite a ConfigMap from kubeadm. kubeadm writes YAML values, while we write JSON.
        if all(stored.data.get(key, "{").startswith("{") for key in obj.data):
            await client.patch(ConfigMap, meta.name, patch, type="merge", namespace=meta.namespace)


def _advertised_host(connection: Connection) -> str:
    """Returns the host and port at which new nodes reach the API server, replacing a wildcard address with
    this machine's IP. Raises NodeError.
    """
    parts = urlsplit(connection.server)
    if parts.hostname not in ("0.0.0.0", "::"):
        return parts.netloc
    ip = advertised_address(parts.hostname)
    if ip == PLACEHOLDER_IP:
        raise NodeError(
            "this machine has no default route, which would show its address; start the cluster with kube up --host "
            "ADDRESS"
        )
    return f"{f'[{ip}]' if ':' in ip else ip}:{parts.port}"


async def list_tokens(client: TypedClient, now: float) -> list[dict[str, str]]:
    """Returns a table row for each bootstrap token. Raises ApiError."""
    secrets = await client.list(Secret, namespace=NAMESPACE, field_selector=f"type={TYPE}")
    rows = []
    for secret in secrets:
        data = {key: value.decode(errors="replace") for key, value in secret.data.items()}
        expiration = data.get("expiration", "")
        rows.append(
            {
                "token": data.get("token-id", ""),
                "ttl": human_duration(expires_at(expiration) - now) if expiration else "<forever>",
                "expires": expiration or "<never>",
                "description": data.get("description", "") or "<none>",
            }
        )
    return rows


async def delete_tokens(client: TypedClient, ids: Sequence[str]) -> None:
    """Deletes the bootstrap tokens with these IDs. Raises ApiError or NodeError."""
    for each in ids:
        try:
            await client.delete(Secret, f"{NAME_PREFIX}{each}", namespace=NAMESPACE)
        except ApiError as error:
            if is_not_found(error):
                raise NodeError(f"there is no token {each}; see kube token list") from None
            raise
