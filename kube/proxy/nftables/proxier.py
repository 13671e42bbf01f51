"""The kube-proxy mode that forwards Service traffic with nftables rules."""

import socket
import struct
import sys
from asyncio.subprocess import PIPE
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from kube.base.logging import Routine, get_logger
from kube.base.process.child import Process
from kube.base.process.interpreter import require_python
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.network.nftables import Table, replace_table_script
from kube.cri.network.nftables import build_table_update_script as differences
from kube.proxy.change_tracker import Changes
from kube.proxy.conntrack import NETLINK_NETFILTER, delete_stale_udp_flows
from kube.proxy.endpoints import Address
from kube.proxy.network import NodeNetworkNamespace
from kube.proxy.nftables import session
from kube.proxy.nftables.ruleset import Ruleset
from kube.proxy.proxier import ProxierError
from kube.proxy.service_port import IPV6
from kube.proxy.settings import ProxierSettings
from kube.proxy.virtual_server import VirtualServer

assert sys.platform == "linux", "only Linux has nftables"

_LOG: Final = get_logger(__name__)

_KERNEL_SUPPORT_TEST_SCRIPT: Final = """\
table ip kube-proxy-probe {
    chain probe {
        type nat hook output priority -100;
        ip daddr 0.0.0.0 meta l4proto tcp dnat ip addr . port to numgen random mod 1 map { 0 : 0.0.0.0 . 1 }
    }
}
delete table ip kube-proxy-probe
"""


class NftablesProxier:
    """The nftables proxier. Its rules outlive it, so that connections keep working while kube-proxy restarts.
    ``clean_up`` removes them.
    """

    def __init__(self, network: NodeNetworkNamespace, settings: ProxierSettings) -> None:
        self._network = network
        self._name = f"{settings.ip} kube-proxy"
        self._ruleset = Ruleset(settings)
        self._applied: Table | None = None
        """The rules currently in the kernel, or None if they are unknown."""
        self._process: Process | None = None
        self._netlink: socket.socket | None = None

    async def sync(self, changes: Changes, settings: ProxierSettings, now: float) -> None:
        """Applies the changes. After an error, whose message comes from libnftables, the next call replaces
        the whole table.
        """
        if settings != self._ruleset.settings:
            servers, self._ruleset = self._ruleset.servers, Ruleset(settings)
            self._ruleset.update(servers, now)
        self._ruleset.update(changes, now)
        applied, self._applied = self._applied, None
        if applied is not None:
            try:
                await self._run_nft_script(differences(self._name, applied, self._ruleset.table))
            except ProxierError as error:
                _LOG.warning(
                    Routine("nftables rejected an update, replacing the whole table"), error=str(error)
                )
                applied = None
        if applied is None:
            await self._run_nft_script(replace_table_script(self._name, self._ruleset.table))
        self._applied = self._ruleset.table
        if served := [server for server in changes.values() if server is not None and server.serving]:
            await self._delete_stale_udp_flows(served)

    async def check_kernel_support(self) -> None:
        """Checks that the kernel supports the nftables features that kube-proxy needs, by adding a
        load-balancing DNAT rule to a temporary table. Raises ProxierError.
        """
        await self._run_nft_script(_KERNEL_SUPPORT_TEST_SCRIPT)

    async def clean_up(self) -> None:
        """Remove all rules. Raises ProxierError."""
        await self._run_nft_script(f"add table {self._name}\ndelete table {self._name}\n")

    async def aclose(self) -> None:
        if self._netlink is not None:
            self._netlink.close()
            self._netlink = None
        process, self._process = self._process, None
        if process is not None:
            assert process.stdin is not None
            process.stdin.close()
            await process.wait()

    async def _run_nft_script(self, script: str) -> None:
        if not script:
            return
        if self._process is None:
            self._process = await self._network.spawn(
                *(require_python(), "-I", "-S", session.__file__), stdin=PIPE, stdout=PIPE, stderr=PIPE
            )
        process, data = self._process, script.encode()
        assert process.stdin is not None
        assert process.stdout is not None
        assert process.stderr is not None
        try:
            process.stdin.write(struct.pack("!I", len(data)) + data)
            with suppress(ConnectionError):  # the process has exited, which the next read reports
                await process.stdin.drain()
            (length,) = struct.unpack("!I", await process.stdout.readexactly(4))
            error = await process.stdout.readexactly(length)
        except asyncio.IncompleteReadError:
            error = await process.stderr.read()
            self._process = None
            await process.wait()
            raise ProxierError(
                error.decode(errors="replace").strip() or "the nftables process exited"
            ) from None
        if error:
            raise ProxierError(error.decode(errors="replace").partition("\n")[0])

    async def _delete_stale_udp_flows(self, servers: Iterable[VirtualServer]) -> None:
        services: dict[Address, frozenset[Address]] = {}
        for server in servers:
            port, endpoints = server.port, frozenset(server.serving)
            for ip in (port.cluster_ip, *port.external_ips, *port.load_balancer_ips):
                services[ip, port.port] = endpoints
            if port.node_port:
                services["", port.node_port] = endpoints
        version = 6 if self._ruleset.settings.family == IPV6 else 4
        try:
            if self._netlink is None:
                self._netlink = await self._network.open_socket(
                    socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER
                )
            # Use a thread, because scanning a large conntrack table would block the event loop.
            await asyncio.to_thread(delete_stale_udp_flows, self._netlink, version, services)
        except (OSError, RuntimeServiceError) as error:
            _LOG.warning("failed to delete stale UDP conntrack entries", error=str(error))
