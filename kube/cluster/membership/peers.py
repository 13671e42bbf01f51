"""Reacts to the other control planes on a shared store: to those that end, and those that take over a node."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from kube.apimachinery.errors import ApiError
from kube.base.clock import Clock
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.cluster.membership.restart import RestartCleanup
from kube.cluster.nodes.in_process import ClusterNodes
from kube.cluster.ownership.control_planes import (
    IN_STORE_PROCESS,
    ControlPlaneRegistration,
    ControlPlaneRegistry,
)
from kube.store.errors import StoreError

POLL_SECONDS: Final = 1.0
"""The exit of a killed process changes no key, so a watch would not do."""
_LEAVE_TIMEOUT_SECONDS: Final = 2.0


class PeerMonitor:
    def __init__(
        self,
        registry: ControlPlaneRegistry,
        machines: ClusterNodes,
        create_cleanup: Callable[..., RestartCleanup],
    ) -> None:
        self._registry = registry
        self._machines = machines
        self._create_cleanup = create_cleanup

    async def retire_absent_peers(self) -> None:
        """Runs during the start, so that no wait succeeds on their statuses."""
        for peer in await self._registry.list_absent_peers():
            # If a store runs without the process that it was built into, it has been moved.
            await self._retire(peer, evict=peer.place == IN_STORE_PROCESS and bool(self._machines.configs))

    async def run(self, clock: Clock) -> None:
        retired: set[str] = set()
        while True:
            await clock.sleep(POLL_SECONDS)
            with suppress(ApiError, StoreError):  # the next round tries again
                peers = await self._registry.list_peers()
                await self._stop_nodes_of(peers)
                # An expired lease is no proof: after an outage of the store, all of them may have expired.
                ended = [each for each in peers if each.has_ended()]
                for peer in ended:
                    if peer.identity not in retired:
                        await self._retire(peer)
                retired = {each.identity for each in ended}

    async def leave(self) -> None:
        """Call this when the kubelets have stopped. If it fails, a peer or the next start does the same."""
        with suppress(ApiError, StoreError, TimeoutError):
            async with asyncio.timeout(_LEAVE_TIMEOUT_SECONDS):
                if not await self._registry.is_alone():
                    await self._retire(self._registry.own)

    async def _stop_nodes_of(self, peers: list[ControlPlaneRegistration]) -> None:
        foreign = {name for each in peers for name in each.list_node_names()}
        for name in sorted(foreign & self._machines.running_names):
            # The list may be older than a call of add_node.
            if name in await self._registry.list_foreign_nodes():
                get_logger(USER).error(
                    f"the node {name} stops here, because another process took it over while this one did not respond"
                )
                await self._machines.remove_node(name)

    async def _retire(self, ended: ControlPlaneRegistration, *, evict: bool = False) -> None:
        cleanup = self._create_cleanup(may_write=partial(self._registry.is_unchanged, ended))
        await cleanup.retire(ended.list_node_names(), evict=evict)
