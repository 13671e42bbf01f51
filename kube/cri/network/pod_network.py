"""Connects the pods of one node: each has a network namespace and a link to the node, which routes its packets."""

import ipaddress
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from typing import Final

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.unpatched import asyncio
from kube.cri.address_pool import AddressPool
from kube.cri.interface import PortMapping, RuntimeServiceError
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.network import bandwidth, host_ports, links, nftables

_VETH_NAME_PREFIX: Final = "veth"
_SEPARATOR: Final = "---\n"
_INIT_AND_LIST_SCRIPT: Final = f"""\
{links.ENABLE_ROUTING_SCRIPT}
{" ".join(links.LIST_VETH_LINKS_COMMAND)}
printf -- '{_SEPARATOR}'
ls /run/netns
printf -- '{_SEPARATOR}'
nft --json list table {host_ports.NAME} 2>/dev/null || true  # no pod has had a host port
"""
"""A script that enables routing on the node and lists its links, namespaces and host ports. One script is
faster than a separate program for each step.
"""


class PodNetwork:
    """The pod network of one node. After a restart, existing pods are recovered from their veth links.

    ``on_range`` is called with the node's pod CIDRs before the first pod IP is allocated.
    """

    def __init__(
        self,
        machine: NodeLinuxNamespaces,
        on_range: Callable[[tuple[str, ...]], Awaitable[None]] | None = None,
    ) -> None:
        self._machine = machine
        self._on_range = on_range
        self._cidrs: tuple[str, ...] = ()
        self._pools: tuple[AddressPool, ...] = ()
        self._gateways: tuple[str, ...] = ()
        self._pods: dict[str, tuple[str, ...]] = {}
        self._ports = nftables.EMPTY
        self._lock = asyncio.Lock()
        self._is_ready = False

    def set_pod_cidr(self, pod_cidr: str) -> None:
        """Sets the pod CIDR, or two comma-separated CIDRs for dual stack. Raises RuntimeServiceError."""
        cidrs = tuple(pod_cidr.split(","))
        pools = tuple(AddressPool() for _ in cidrs)
        for pool, cidr in zip(pools, cidrs, strict=True):
            pool.set_range(cidr)
        self._cidrs, self._pools = cidrs, pools
        self._gateways = tuple(str(ipaddress.ip_network(cidr)[1]) for cidr in cidrs)

    def get_address_pools(self) -> tuple[AddressPool, ...]:
        return self._pools

    async def get_sandbox_ips(self, sandbox_id: str) -> tuple[str, ...]:
        """Returns a sandbox's IPs, or an empty tuple if it is not attached."""
        await self._ensure_initialized()
        return self._pods.get(sandbox_id, ())

    async def attach(
        self,
        sandbox_id: str,
        ports: Iterable[PortMapping] = (),
        annotations: Mapping[str, str] = EMPTY_MAP,
        *,
        make_namespace: Callable[[], Awaitable[None]] | None = None,
    ) -> tuple[str, ...]:
        """Connects a sandbox to the pod network, and returns the pod's IPs. Creates the network namespace
        ``/run/netns/SANDBOX_ID`` on the node, using ``make_namespace`` if given.

        On failure, cleans up and raises RuntimeServiceError.
        """
        name = _veth_name_for_sandbox(sandbox_id)
        limits = (
            bandwidth.build_tc_command(annotations, bandwidth.INGRESS, name),
            bandwidth.build_tc_command(annotations, bandwidth.EGRESS, "eth0"),
        )
        await self._ensure_initialized()
        if not self._pools:
            raise RuntimeServiceError("the node has no pod CIDR")
        ips = self._pods[sandbox_id] = self._allocate_ips()
        link = links.VethLink(name, ips, self._gateways, sandbox_id)
        namespace = [f"netns add {sandbox_id}"] if make_namespace is None else []
        batches = (
            ("ip", (*namespace, *link.build_link_creation_commands(sandbox_id))),
            (f"ip -n {sandbox_id}", link.build_in_namespace_ip_commands()),
            ("tc", limits[:1]),
            (f"tc -n {sandbox_id}", limits[1:]),
        )
        script = "".join(
            _build_ip_or_tc_batch_command(program, commands) for program, commands in batches if any(commands)
        )
        try:
            if make_namespace is not None:
                await make_namespace()
            await self._machine.run("sh", "-e", stdin=script.encode())
            wanted = [port for port in ports if port.host_port]
            if wanted:
                await self._update_host_ports(lambda table: host_ports.add_host_ports(table, ips, wanted))
        except BaseException:
            await asyncio.shield(self.detach(sandbox_id))
            raise
        return ips

    async def detach(self, sandbox_id: str) -> None:
        """Removes the pod's interfaces, namespace and host ports. Idempotent; unknown IDs are ignored."""
        await self._ensure_initialized()
        ips = self._pods.get(sandbox_id)
        if ips is None:
            return
        if self._ports is not nftables.EMPTY:
            await self._update_host_ports(lambda table: host_ports.remove_host_ports(table, ips))
        await self._delete_links_and_namespaces((_veth_name_for_sandbox(sandbox_id),), (sandbox_id,))
        if self._pods.pop(sandbox_id, None) is not None:
            for pool, ip in zip(self._pools, ips, strict=True):
                pool.release(ip)

    def _allocate_ips(self) -> tuple[str, ...]:
        taken: list[str] = []
        try:
            taken.extend(pool.allocate() for pool in self._pools)
        except RuntimeServiceError:
            for pool, ip in zip(self._pools, taken, strict=False):
                pool.release(ip)
            raise
        return tuple(taken)

    async def _update_host_ports(self, change: Callable[[nftables.Table], nftables.Table]) -> None:
        async with self._lock:
            old = self._ports
            new = change(host_ports.TABLE_WITHOUT_HOST_PORTS if old is nftables.EMPTY else old)
            if old is nftables.EMPTY:
                commands = nftables.replace_table_script(host_ports.NAME, new)
                await self._machine.run("nft", "-f", "-", stdin=commands.encode())
                await self._machine.run("sh", "-c", host_ports.ENABLE_ROUTE_LOCALNET)
            elif commands := nftables.build_table_update_script(host_ports.NAME, old, new):
                await self._machine.run("nft", "-f", "-", stdin=commands.encode())
            self._ports = new

    async def _delete_links_and_namespaces(
        self, interfaces: Iterable[str], namespaces: Iterable[str]
    ) -> None:
        """Deletes the given interfaces and namespaces, ignoring those that don't exist."""
        commands = [f"link del {name}" for name in interfaces] + [f"netns del {name}" for name in namespaces]
        if commands:
            with suppress(NodeCommandError):
                await self._machine.run("ip", "-force", "-batch", "-", stdin="\n".join(commands).encode())

    async def _ensure_initialized(self) -> None:
        """On first use, recovers the network state of the pods that a previous process created. Incomplete
        setups are removed.
        """
        async with self._lock:
            if self._is_ready or not self._cidrs:
                return
            if self._on_range is not None:
                await self._on_range(self._cidrs)
            found = await self._machine.run("sh", "-e", stdin=_INIT_AND_LIST_SCRIPT.encode())
            listing, namespaces, ports = found.split(_SEPARATOR.encode())
            aliases = links.parse_interface_aliases(listing)
            pods = {name: alias for name, alias in aliases.items() if name.startswith(_VETH_NAME_PREFIX)}
            self._pods = {alias[0]: tuple(alias[1:]) for alias in pods.values() if alias}
            for number, pool in enumerate(self._pools):
                pool.mark_allocated([ips[number] for ips in self._pods.values()])
            await self._delete_links_and_namespaces(
                [name for name, alias in pods.items() if not alias],
                [name for name in namespaces.decode().split() if name not in self._pods],
            )
            if ports:
                self._ports = host_ports.parse_nft_table_json(ports)
            self._is_ready = True


def _veth_name_for_sandbox(sandbox_id: str) -> str:
    """Returns the sandbox's veth name, truncated to the kernel's limit of 15 characters."""
    return f"{_VETH_NAME_PREFIX}{sandbox_id[:11]}"


def _build_ip_or_tc_batch_command(program: str, commands: Iterable[str]) -> str:
    """Returns a shell command that runs ``ip`` or ``tc`` in batch mode."""
    return "\n".join((f"{program} -batch - <<END", *commands, "END\n"))
