"""Verifies that an API server belongs to the cluster that issued a join token.

The first request does not verify the server's certificate, so it sends no secrets. The cluster-info in the
response must be signed with the token, and its CA must match the hash in the token. The behavior follows
cmd/kubeadm/app/discovery/token.
"""

import hmac
from base64 import b64decode
from collections.abc import Mapping
from ipaddress import ip_address
from typing import Final
from urllib.parse import urlsplit

from msgspec import json
from msgspec.structs import replace

from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError
from kube.base.unpatched import asyncio
from kube.base.wire import pem
from kube.client.documents import parse_manifest_documents
from kube.client.errors import ConnectionFailedError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.connection import Connection
from kube.client.typed import TypedClient
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join.token import JoinToken, ca_cert_hashes
from kube.controllers.bootstrap_tokens import (
    CLUSTER_INFO,
    PUBLIC,
    SIGNATURE_PREFIX,
    SIGNED_KEY,
    compute_detached_jws,
)

SERVER_NAME: Final = "kubernetes"
"""A name that is in every API server's certificate, regardless of the address that a node connects to."""
CONNECT_SECONDS: Final = 10.0
_LOOPBACK_HINT: Final = (
    ". This address is the machine's own: if the cluster runs on another one, start it there with kube up --host 0.0.0.0, "
    "and create a new token"
)


def is_loopback(host: str) -> bool:
    """Returns whether ``host``, which may include a port, is a loopback address or localhost."""
    name = urlsplit(f"//{host}").hostname or ""
    try:
        return ip_address(name).is_loopback
    except ValueError:
        return name == "localhost"


async def discover_cluster(server: str, token: JoinToken) -> Connection:
    """Fetches the cluster's CA from ``server`` and verifies it with the join token. Returns a connection that
    trusts this CA and has no credentials. Raises NodeError.
    """
    stranger = Connection(server=server, insecure=True)
    info = await _fetch_cluster_info(stranger)
    content = info.get(SIGNED_KEY, "")
    ca, hashes = _extract_ca(content, server)
    if token.authority not in hashes:
        raise NodeError(
            f"{server} is not the cluster for which the token was made: it has another certificate authority. "
            "A cluster in memory has a new one after each start."
        )
    shown = info.get(f"{SIGNATURE_PREFIX}{token.id}", "")
    if not shown:
        raise NodeError(
            f"the token {token.id} has expired or was deleted; create a new one: kube token create"
        )
    if not hmac.compare_digest(shown, compute_detached_jws(content, token.id, token.secret)):
        raise NodeError("the second part of the token is wrong; copy the whole command again")
    known = replace(stranger, insecure=False, ca=ca, tls_server_name=SERVER_NAME)
    if (await _fetch_cluster_info(known)).get(SIGNED_KEY) != content:
        raise NodeError(f"{server} has changed what it says about the cluster; try again")
    return known


async def _fetch_cluster_info(connection: Connection) -> Mapping[str, str]:
    """Returns the data of the public cluster-info ConfigMap, including its signatures. Raises NodeError."""
    transport = HTTPTransport(connection)
    try:
        async with asyncio.timeout(CONNECT_SECONDS):
            return (await TypedClient(transport).get(ConfigMap, CLUSTER_INFO, namespace=PUBLIC)).data
    except ConnectionFailedError as error:
        hint = _LOOPBACK_HINT if is_loopback(urlsplit(connection.server).netloc) else ""
        raise NodeError(f"cannot reach the API server at {error.message}{hint}") from None
    except TimeoutError:
        raise NodeError(f"cannot reach the API server at {connection.server}: no response") from None
    except ApiError as error:
        if error.code in (401, 403, 404):
            why = "it accepts no new nodes; create a token on the cluster's machine: kube token create"
            raise NodeError(f"{connection.server}: {why}") from None
        raise NodeError(f"{connection.server} does not respond like an API server: {error.message}") from None
    finally:
        await transport.aclose()


def _extract_ca(content: str, server: str) -> tuple[bytes, tuple[str, ...]]:
    """Returns the CA (as PEM) in the cluster-info kubeconfig, and its hashes. Raises NodeError."""
    try:
        tree = json.decode(next(parse_manifest_documents(content)).json)
        ca = pem.normalize_certificates(
            b64decode(tree["clusters"][0]["cluster"]["certificate-authority-data"])
        )
        return ca, ca_cert_hashes(ca)
    except ValueError, LookupError, TypeError, StopIteration:
        raise NodeError(f"{server} describes its cluster in a form that can't be read") from None
