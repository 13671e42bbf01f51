"""Runs the node of ``kube join``, with a client certificate that it requests and renews."""

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from socket import SOCK_DGRAM, getaddrinfo, socket
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from msgspec.structs import replace

from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.core_v1 import Node
from kube.apimachinery.errors import ApiError, is_not_found
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.client.certificates import (
    CLIENT,
    CSRRejectedError,
    request_certificate,
    run_certificate_rotation_loop,
    validity_period,
)
from kube.client.errors import KubeconfigError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.typed import TypedClient
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join.discovery import discover_cluster
from kube.cluster.nodes.join.identity import FILE, NodeIdentity
from kube.cluster.nodes.join.token import JoinToken, ca_cert_hashes
from kube.cluster.nodes.standalone import lock_node_directory, start_node
from kube.cri.programs.rules import ImageRule
from kube.cri.registries import RegistrySettings
from kube.kubelet.config import KubeletConfig
from kube.tracing.options import TracingOptions
from kube.tracing.standalone import create_cause_factory

SIGN_SECONDS: Final = 60.0
"""How long the cluster may take to approve and sign the node's certificate."""
SERVING_CERT_TIMEOUT_SECONDS: Final = 10.0
_SERVING_CERT_PENDING_WARNING: Final = (
    "the certificate of the kubelet's server is not approved yet, so kubectl logs and exec may not reach this node; "
    "see kubectl get csr, and approve it with kubectl certificate approve"
)


class JoinOptions(NamedTuple):
    """The options for joining. ``server`` is the API server's URL, and ``folder`` stores the node's certificate."""

    server: str
    token: JoinToken | None
    name: str
    node_ip: str | None
    port: int | None
    folder: Path
    runtime: str = "simulated"
    keep_containers: bool = False
    rules: Sequence[ImageRule] = ()
    """Rules that map images to the programs on this host that pods may run."""
    tracing: TracingOptions | None = None
    registries: RegistrySettings | None = None
    image_dir: Path | None = None
    taint: bool | None = None


@asynccontextmanager
async def run_joined_node(wanted: JoinOptions) -> AsyncIterator[ActorSystem]:
    """Runs the node for the duration of the block. Raises NodeError."""
    async with AsyncExitStack() as stack:
        folder = lock_node_directory(wanted.folder, wanted.name, stack)
        clock = SystemClock()
        identity = await _load_or_bootstrap_identity(wanted, clock.now())
        own = create_cause_factory(wanted.tracing, clock, stack)
        transport = HTTPTransport(identity.connection, clock=clock, credentials=identity, tracer=own.tracer)
        stack.push_async_callback(transport.aclose)
        config = _build_kubelet_config(wanted)
        async with ActorSystem(clock=clock, causes=own) as system:
            renewals = await stack.enter_async_context(TaskOwner("node certificate"))
            request = partial(request_certificate, TypedClient(transport), CLIENT, wanted.name)
            rng = system.rng.fork("node certificate")
            renewing = run_certificate_rotation_loop(
                identity.current, request, identity.update_credential, clock=clock, chance=rng
            )
            renewals.start(renewing, name="renewal")
            api = await start_node(
                system,
                transport,
                stack,
                config,
                wanted.port,
                folder=folder,
                lasting=wanted.keep_containers,
                rules=wanted.rules,
                registries=wanted.registries,
                image_dir=wanted.image_dir,
                taint=wanted.taint,
            )
            api.register_certificate_ttl_metric("client", lambda: identity.current)
            try:
                async with asyncio.timeout(SERVING_CERT_TIMEOUT_SECONDS):
                    await api.certified.wait()
            except TimeoutError:
                get_logger(__name__).warning(_SERVING_CERT_PENDING_WARNING)
            yield system


def _build_kubelet_config(wanted: JoinOptions) -> KubeletConfig:
    """Builds the node's kubelet configuration from the join options. Raises NodeError."""
    try:
        node_ip = wanted.node_ip or find_local_address(wanted.server)
        return KubeletConfig(node_name=wanted.name, node_ip=node_ip, runtime=wanted.runtime)
    except ValueError as error:
        raise NodeError(str(error)) from None


def find_local_address(server: str) -> str:
    """Returns the local address that this machine uses to reach the server, without sending a packet. Raises
    NodeError.
    """
    parts = urlsplit(server)
    try:
        family, kind, _, _, address = getaddrinfo(parts.hostname, parts.port, type=SOCK_DGRAM)[0]
        with socket(family, kind) as probe:
            probe.connect(address)
            return str(probe.getsockname()[0])
    except OSError as error:
        raise NodeError(f"cannot reach the API server at {server}: {error.strerror}") from None


async def _load_or_bootstrap_identity(wanted: JoinOptions, now: float) -> NodeIdentity:
    """Returns the stored identity, or requests a new one on the first start or if the token is for another
    cluster.

    Raises NodeError.
    """
    path, token = wanted.folder / FILE, wanted.token
    try:
        known = NodeIdentity.load(path, wanted.name)
        if known is not None and validity_period(known.current.client_certificate_data)[1] > now:
            same = token is None or token.authority in ca_cert_hashes(known.connection.ca)
            if same:
                known.connection = replace(known.connection, server=wanted.server)
                return known
        if token is None:
            raise NodeError(
                "a new node needs a --token; create one on the cluster's machine: kube token create"
            )

        connection = await discover_cluster(wanted.server, token)
        identity = NodeIdentity(
            path, wanted.name, connection, await _bootstrap_certificate(wanted.name, connection, token)
        )
        identity.write()
    except KubeconfigError as error:
        raise NodeError(str(error)) from None
    except ValueError as error:
        raise NodeError(
            f"{path} has no valid certificate: {error}; delete it, and join with a --token"
        ) from None
    return identity


async def _bootstrap_certificate(name: str, connection: Connection, token: JoinToken) -> Credential:
    """Requests a node's first client certificate with the bootstrap token. Raises NodeError."""
    transport = HTTPTransport(replace(connection, token=token.bearer_token))
    client = TypedClient(transport)
    try:
        await _check_node_name_available(name, client)
        async with asyncio.timeout(SIGN_SECONDS):
            return await request_certificate(client, CLIENT, name)
    except TimeoutError:
        raise NodeError(
            "the cluster has not signed the node's certificate; see kubectl get csr, and approve it with kubectl "
            "certificate approve"
        ) from None
    except (CSRRejectedError, OSError) as error:
        raise NodeError(str(error)) from None
    except ApiError as error:
        raise NodeError(f"the cluster rejected the new node: {error.message}") from None
    finally:
        await transport.aclose()


async def _check_node_name_available(name: str, client: TypedClient) -> None:
    """Rejects a name that a Ready node already has, since both machines would run the same pods. Raises
    ApiError or NodeError.
    """
    try:
        node = await client.get(Node, name)
    except ApiError as error:
        if is_not_found(error):
            return
        raise
    if is_node_ready(node):
        raise NodeError(
            f"the cluster has a node with the name {name} already, and it is Ready; choose another name with "
            f"--node-name, or delete that node first: kubectl delete node {name}"
        )
