"""What a control plane records about itself and its nodes, in a store that outlives it or that others share.

In a private store in memory there is nothing to record, and these methods do nothing.
"""

from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress

from kube.base.clock import Clock
from kube.client.typed import TypedClient
from kube.cluster.config import ClusterConfig
from kube.cluster.membership.registration import Registration
from kube.cluster.nodes.in_process import ClusterNodes
from kube.cluster.start import StartupTaskRunner
from kube.kubelet.config import KubeletConfig
from kube.store.errors import StoreError
from kube.store.kv import Store
lazy from kube.cluster.membership import peers, restart, stored_nodes


class Membership:
    def __init__(
        self,
        config: ClusterConfig,
        registration: Registration,
        store: Store,
        *,
        reader: TypedClient,
        controllers: Collection[str],
        clock: Clock,
        steps: StartupTaskRunner,
    ) -> None:
        self.registration = registration
        self.registry = registration.registry if config.is_store_shared else None
        self.restored_nodes: set[str] = set()
        """The nodes that an earlier run added, until ``add_node`` is called for them again."""
        self._stored = stored_nodes.StoredNodes(store, registration) if config.has_lasting_store else None
        self._reader = reader
        self._controllers = controllers
        self._clock = clock
        self._steps = steps

    async def claim_initial_nodes(self) -> tuple[KubeletConfig, ...]:
        """Returns the nodes of the settings, and those that an earlier run added. Raises ConfigurationError."""
        await self.registration.claim_nodes(self.registration.configs)
        added = [] if self._stored is None else await self._stored.load_added()
        await self.registration.claim_nodes(added)
        self.restored_nodes = {each.node_name for each in added}
        return (*self.registration.configs, *added)

    async def clean_up_earlier_runs(self, machines: ClusterNodes, starting: Collection[str]) -> None:
        if self._stored is None:
            return
        wait = self._steps.wait_until_done_or_blocked
        self._steps.begin_startup_step("the statuses of the previous run were")
        await wait(machines.take_over_joined_nodes(starting))
        has_peers = self.registry is not None and bool(await self.registry.list_foreign_nodes())
        await wait(machines.check_volume_files(has_peers=has_peers))
        await wait(self._create_cleanup().run(self.registration, self._stored, starting))
        if self.registry is not None:
            await wait(peers.PeerMonitor(self.registry, machines, self._create_cleanup).retire_absent_peers())

    async def mark_pods_lost(self, uids: Collection[str]) -> None:
        """Corrects the statuses in a snapshot's copy, as a restart does."""
        if uids:
            self._steps.begin_startup_step("the statuses of the original were")
            await self._steps.wait_until_done_or_blocked(self._create_cleanup().mark_pods_lost(uids))

    def watch_peers(self, machines: ClusterNodes, clock: Clock) -> None:
        if self.registry is not None:
            monitor = peers.PeerMonitor(self.registry, machines, self._create_cleanup)
            self._steps.continue_in_background(monitor.run(clock), "peers")

    async def leave(self, machines: ClusterNodes) -> None:
        """Call this when the kubelets have stopped."""
        if self.registry is not None:
            await peers.PeerMonitor(self.registry, machines, self._create_cleanup).leave()

    def _create_cleanup(
        self, may_write: Callable[[], Awaitable[bool]] | None = None
    ) -> restart.RestartCleanup:
        return restart.RestartCleanup(
            self._reader, self._controllers, self._clock.now(), self._steps.report_progress, may_write
        )

    async def record_added_node(self, config: KubeletConfig) -> None:
        if self._stored is not None:
            await self._stored.record_added(config)

    async def record_killed_node(self, name: str) -> None:
        if self.registry is not None:
            with suppress(StoreError):  # a node can be killed while the store is unavailable
                await self.registry.mark_node_idle(name)

    async def record_eviction(self, name: str, *, is_evicted: bool) -> None:
        if self._stored is not None:
            await self._stored.record_eviction(name, is_evicted=is_evicted)
