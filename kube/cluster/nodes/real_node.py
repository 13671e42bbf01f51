"""A standalone node with real containers, whose pods can reach the pods on all other machines."""

import os
from collections.abc import Iterable
from contextlib import AsyncExitStack
from hashlib import sha256
from ipaddress import ip_network
from pathlib import Path
from socket import socket
from typing import Final
from urllib.parse import urlsplit

from msgspec.structs import replace

from kube.actors.network.network import ClusterNetwork
from kube.actors.node.container_node import ContainerNodeFactory
from kube.actors.node.kubelet_api import KubeletApi
from kube.actors.node.machine import KubeletNode, SimulatedNodes
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Node
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.networking_v1 import NetworkPolicy
from kube.apimachinery.errors import ApiError, ForbiddenError, is_already_exists
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.http.address import NetworkListener
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient
from kube.client.wait import watch_until_predicate_holds
from kube.cluster.nodes.errors import NodeError
from kube.controllers.nodeipam import LARGE_DEFAULT_CIDR, SMALL_DEFAULT_CIDR
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from kube.cri.registries import RegistrySettings
from kube.cri.relay import Streams, TCPProxy
from kube.kubelet.config import KubeletConfig

POD_CIDR_TIMEOUT_SECONDS: Final = 15.0


async def create_real_node(
    system: ActorSystem,
    transport: HTTPTransport,
    stack: AsyncExitStack,
    config: KubeletConfig,
    shared: SimulatedNodes,
    *,
    kubelet_api: KubeletApi,
    folder: Path | None,
    image_dir: Path,
    lasting: bool = False,
    registries: RegistrySettings | None = None,
    is_automatic: bool = False,
) -> KubeletNode:
    """Creates a node that runs real containers. Raises NodeError.

    The API server reaches the kubelet at ``config.node_ip``. If ``lasting`` is true, containers outlive this
    process, and the next process with the same ``folder`` adopts them.
    """
    server = urlsplit(transport.connection.server)

    async def dial(_: socket) -> Streams:
        return await asyncio.open_connection(server.hostname, server.port or 443)

    api = TCPProxy("API server", dial)
    stack.push_async_callback(api.aclose)

    async def serve_api_sockets(entrance: NetworkListener) -> None:
        for each in entrance.sockets:
            await api.start_accepting(each.dup())

    client = TypedClient(transport)
    for_network = transport if await _has_network_permissions(client) else None
    cidrs = await _wait_for_pod_cidrs(client, config.node_name)
    others = await client.list(Node) if for_network else ()
    known = [cidr for node in others for cidr in node.spec.pod_cidrs]
    own = tuple(str(ip_network(cidr)[1]) for cidr in cidrs)
    number = int.from_bytes(sha256(os.fsencode(folder)).digest()[:3]) if folder is not None else 0
    network = ClusterNetwork(
        system,
        for_network,
        serve_api_sockets,
        host=config.node_ip if for_network else "",
        node_ips=own,
        number=number,
        lasting=lasting,
        cluster_cidr=",".join(guess_cluster_cidr(cidr, known) for cidr in cidrs),
    )
    nodes = ContainerNodeFactory(
        system,
        image_dir,
        folder,
        shared.programs,
        network=network,
        proxy=for_network,
        make_api=lambda: kubelet_api,
        lasting=lasting,
        registries=registries,
    )
    stack.push_async_callback(nodes.aclose)
    try:
        return await nodes.create_node(
            replace(config, external_ip=config.node_ip),
            shared,
            config.runtime,
            system,
            is_automatic=is_automatic,
        )
    except (RuntimeServiceError, RuntimeUnavailableError, OSError) as error:
        raise NodeError(str(error)) from None


def guess_cluster_cidr(cidr: str, others: Iterable[str]) -> str:
    """Guesses the cluster CIDR, which the API does not report. Returns a well-known default range if one
    fits, and otherwise the smallest range that covers all pod CIDRs.
    """
    own = ip_network(cidr)
    for usual in (SMALL_DEFAULT_CIDR, LARGE_DEFAULT_CIDR):
        if own[0] in ip_network(usual):
            return usual
    ranges = [other for other in map(ip_network, others) if other.version == own.version]
    while not all(other[0] in own for other in ranges):
        own = own.supernet()
    return str(own)


async def _has_network_permissions(client: TypedClient) -> bool:
    """Returns whether the node's credentials may list the objects that kube-proxy, DNS and the network plugin
    need. In a kubeadm cluster, nodes lack these permissions. Raises NodeError.
    """
    try:
        for kind in (Node, EndpointSlice, NetworkPolicy):
            await client.list(kind, limit=1)
    except ForbiddenError as error:
        lacks = "its pods reach no Services, cluster DNS or pods of other machines, and no NetworkPolicy is enforced"
        remedy = "kube token create binds the roles for that"
        get_logger(USER).warning(f"this node runs only a kubelet: {lacks}, because {error.message}; {remedy}")
        return False
    except ApiError as error:
        raise NodeError(error.message) from None
    return True


async def _wait_for_pod_cidrs(client: TypedClient, name: str) -> tuple[str, ...]:
    """Registers the Node and waits until it is assigned pod CIDRs. Call this before starting the node, whose
    own IP address comes from those CIDRs. Raises NodeError.
    """
    try:
        await client.create(Node(metadata=ObjectMeta(name=name)))
    except ApiError as error:
        if not is_already_exists(error):
            raise NodeError(f"the cluster rejected the new node: {error.message}") from None
    try:
        async with asyncio.timeout(POD_CIDR_TIMEOUT_SECONDS):
            await watch_until_predicate_holds(
                client, Node, [("", name)], lambda node: bool(node.spec.pod_cidr)
            )
        node = await client.get(Node, name)
    except TimeoutError:
        raise NodeError(
            "the cluster has given the node no pod CIDR: either all are in use, or the "
            "controller nodeipam does not run; delete nodes that are gone, and try again"
        ) from None
    return node.spec.pod_cidrs or (node.spec.pod_cidr,)
