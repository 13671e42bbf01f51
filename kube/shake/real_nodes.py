"""Runs the operator and the test in the network of a node with real containers, where they reach pods and Services."""

import asyncio
import re
import socket
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from kube.actors.node.container_node import ContainerNode
from kube.cluster.cluster import Cluster
from kube.cri.relay import Streams, TCPProxy

_LOOPBACK: Final = "127.0.0.1"
_RESOLVER_SCRIPT: Final = (
    'for name in resolv.conf nsswitch.conf; do [ ! -e "/etc/$name" ] || mount --bind "$0/$name" "/etc/$name"; done; '
    'exec "$@"'
)


class NodeNetworkAccess:
    """The cluster's process stays in the host's network, where it pulls images. So the connections between the API
    server and the programs are relayed.
    """

    def __init__(self, node: ContainerNode) -> None:
        self._machine = node.machine.machine
        self._name_servers = node.config.cluster_dns
        self._proxies: list[TCPProxy] = []

    @classmethod
    async def open(cls, cluster: Cluster) -> NodeNetworkAccess | None:
        """Returns None if there is no real node."""
        node = next((each for each in cluster.nodes.values() if isinstance(each, ContainerNode)), None)
        if node is None:
            return None
        access, port = cls(node), urlsplit(cluster.url).port
        access._proxies.append(proxy := TCPProxy("API", lambda _: asyncio.open_connection(_LOOPBACK, port)))
        listening = await access._machine.open_socket()
        listening.bind((_LOOPBACK, port))
        await proxy.start_accepting(listening)
        return access

    def build_command_prefix(self, folder: Path, namespace: str) -> list[str]:
        """Returns the words that make a command resolve names and connect as a pod in ``namespace`` does."""
        lines = [f"nameserver {each}" for each in self._name_servers]
        lines += [
            f"search {namespace}.svc.cluster.local svc.cluster.local cluster.local",
            "options ndots:5",
            "",
        ]
        (folder / "resolv.conf").write_text("\n".join(lines))
        with suppress(
            FileNotFoundError
        ):  # systemd-resolved and mDNS would answer before the cluster's DNS server
            sources = Path("/etc/nsswitch.conf").read_bytes()
            (folder / "nsswitch.conf").write_bytes(re.sub(rb"(?m)^hosts:.*", b"hosts: files dns", sources))
        enter = [
            "nsenter",
            "--target",
            str(self._machine.pid),
            "--net",
            *self._machine.enter_user_options,
        ]
        return [*enter, "unshare", "--mount", "sh", "-ec", _RESOLVER_SCRIPT, str(folder)]

    async def publish(self, host_port: int, ports: Sequence[int]) -> None:
        """Forwards a port of the host's loopback address to the first of ``ports`` at which a program listens."""
        self._proxies.append(proxy := TCPProxy("operator", lambda _: self.dial(ports)))
        await proxy.start_accepting(socket.create_server((_LOOPBACK, host_port)))

    async def dial(self, ports: Sequence[int]) -> Streams:
        """Raises OSError if no program listens at any of the ports."""
        connection = await self._machine.open_socket()
        try:
            await asyncio.get_running_loop().sock_connect(connection, (_LOOPBACK, ports[0]))
        except BaseException as error:
            connection.close()
            if isinstance(error, OSError) and ports[1:]:
                return await self.dial(ports[1:])
            raise
        return await asyncio.open_connection(sock=connection)

    async def aclose(self) -> None:
        for proxy in self._proxies:
            await proxy.aclose()
