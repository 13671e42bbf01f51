"""Creates a cluster's in-process nodes, each with its configured container runtime."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from hashlib import sha256
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kube.actors.node.machine import KubeletNode, SimulatedNodes
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.pods import is_mirror_pod
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Node, PersistentVolume, Pod
from kube.api.types.node_v1 import RuntimeClass
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError, is_too_many_requests
from kube.apiserver.authentication.interface import (
    NODE_REGISTRAR,
    PROXY,
    build_component_user_info,
    build_node_user_info,
)
from kube.apiserver.endpoints.pods import kubelets
from kube.base.chance import SeededRandom
from kube.base.clock import LoopClock
from kube.base.concurrency.offload import run_in_thread
from kube.base.logging import USER, get_logger
from kube.base.private_files import mark_secret
from kube.base.unpatched import asyncio
from kube.client.interface import Transport
from kube.client.keys import HasMetadata
from kube.client.skipped_renewals import SkippedRenewals
from kube.client.typed import TypedClient
from kube.cluster.api import ClusterApiServer
from kube.cluster.config import RUNTIMES, ClusterConfig, default_node_config, default_node_ip
from kube.cluster.nodes.assembly import assemble_nodes, choose_failure_rng
from kube.cluster.ownership.control_planes import NODE_KEY_PREFIX
from kube.controllers.nodeipam import CidrSet, default_cluster_cidr
from kube.cri.programs.references import RUNTIME as PROCESS
from kube.cri.programs.rules import ImageRule, has_rule, matches_any_spelling
from kube.kubelet.config import COMPONENT as KUBELET
from kube.kubelet.config import KubeletConfig
from kube.kubelet.container import all_containers
from kube.kubelet.programs.records import ProgramRecords
from kube.kubelet.server.streams import KubeletServer
from kube.store.errors import StoreError
from kube.store.kv import Store, WatchBatch, WatchFilter, WatchStream, prefix_end
lazy from kube.actors.node.cloud import SimulatedCloudProvider
lazy from kube.actors.node.failures import NodeFailureInjector
lazy from kube.actors.node.fake_nodes import FakeNodeManager
lazy from kube.actors.node.kubelet_api import KubeletApi
lazy from kube.cluster import rule_changes, volume_files
lazy from kube.cluster.ownership import node_owner
lazy from kube.cluster.ownership.node_owner import TakeoverWatcher
lazy from kube.cluster.process_limits import ProcessLimitReporter
lazy from kube.cluster.programs import ClusterPrograms
lazy from kube.cri import runtimes
lazy from kube.cri.programs import preflight
lazy from kube.cri.programs.capacity import divide_machine
lazy from kube.cri.programs.directories import VOLUMES_DIR_NAME
lazy from kube.cri.programs.rule_syntax import parse_host_images
lazy from kube.cri.runtimes import RuntimeChoice
lazy from kube.dns.service import dns_service_ip
lazy from kube.snapshots import files
lazy from kube.snapshots.contents import SnapshotContents
lazy from kube.snapshots.snapshot import SnapshotError

if TYPE_CHECKING:
    from kube.actors.node.container_node import ContainerNodeFactory

_RECORD_RETRY_SECONDS: Final = 1.0
_RECORDED_KEY: Final = b"/kube-actors/programs-recorded"
"""Tells a store whose records of programs were deleted on purpose from one of release 0.7.0, which wrote none."""
TransportFactory = Callable[[str, UserInfo], Transport]
"""A function that takes a component's name and user and returns its transport."""


class ClusterNodes:
    """Manages a cluster's nodes while the cluster runs. On shutdown, call ``stop_failure_injection`` before
    stopping the actors, and ``aclose`` afterwards.
    """

    def __init__(
        self,
        config: ClusterConfig,
        system: ActorSystem,
        rng: SeededRandom,
        *,
        configs: Sequence[KubeletConfig],
        nodes: dict[str, KubeletNode],
        api: ClusterApiServer,
        transport: TransportFactory,
        store: Store,
        renewals: SkippedRenewals,
        simulates_programs: bool = False,
    ) -> None:
        """``configs`` describes the initial nodes. ``nodes`` is the dict that ``Cluster.nodes`` exposes."""
        self.configs = configs
        self._config = config
        self._system = system
        self._nodes = nodes
        self._loopback = api.loopback
        self._access = api.get_url_and_ca
        self._transport = transport
        self._api = api
        self._store = store
        self._programs: ClusterPrograms | None = None
        self._containers: ContainerNodeFactory | None = None
        self._choices: dict[str, RuntimeChoice] = {}
        self._failures: NodeFailureInjector | None = None
        self._fakes: FakeNodeManager | None = None
        self._killed: dict[str, KubeletNode] = {}
        """The nodes that were powered off by ``kill_node``, by name, until their Node is deleted."""
        self._deletions: WatchStream | None = None
        self._kwok_servers: dict[str, KubeletServer] = {}
        """The kubelet servers of the nodes that are simulated by KWOK Stages, by node name."""
        self._rng = choose_failure_rng(rng, config.script)
        self._records = ProgramRecords(config.image_rules, are_required=config.require_programs)
        self._rules_lock = asyncio.Lock()
        obeys_records = config.may_have_existing_data and not simulates_programs
        self.shared = assemble_nodes(
            system,
            rng,
            TypedClient(self._loopback.transport(NODE_REGISTRAR, KUBELET)),
            self._create_node_transport,
            is_standalone=False,
            events_client=TypedClient(self._loopback.admin_transport(KUBELET)),
            script=config.script,
            programs=self.programs.runner
            if config.programs or config.print_logs or PROCESS in config.runtimes()
            else None,
            open_volumes=self.programs.open_volumes if config.programs else None,
            assume_success=config.assume_success,
            require_programs=config.require_programs,
            has_automatic_runtime=config.has_automatic_runtime,
            records=self._records if obeys_records else None,
            renewals=renewals,
        )
        """The services that all nodes share, such as the event broadcaster."""
        self._labels: Mapping[str, Mapping[str, str]] = {}
        """The labels of each Node restored from a snapshot, by node name."""
        self.cloud = self._create_simulated_cloud_provider(rng) if config.autoscales else None

    @property
    def programs(self) -> ClusterPrograms:
        if self._programs is None:
            self._programs = ClusterPrograms(self._config, self._system, self._api, self._nodes, self._store)
        return self._programs

    @property
    def running_names(self) -> set[str]:
        return set(self._nodes)

    def report_process_limits(self) -> None:
        """Programs on real nodes need no such Events, because their network reaches other machines."""
        config = self._config
        if (
            config.programs
            and config.runtimes() == {RUNTIMES[0]}
            and (config.is_store_shared or config.listen)
        ):
            create = partial(
                ProcessLimitReporter,
                self._api.reader,
                self.shared.broadcaster.recorder(KUBELET),
                lambda name: self.find_kubelet(name) is not None,
                has_external_store=config.store is not None,
            )
            self._system.components.spawn(create, name="program-limits")

    def watch_for_takeovers(self) -> None:
        if self._config.is_store_shared or self._config.listen:
            create = partial(
                TakeoverWatcher, self._api.reader, lambda name: name in self._nodes, self.remove_node
            )
            self._system.components.spawn(create, name="node-takeovers")

    async def take_over_joined_nodes(self, names: Collection[str]) -> None:
        """Raises ConfigurationError if ``kube join`` or ``kube kubelet`` runs one of these nodes."""
        reader = self._api.reader
        with suppress(ApiError):  # the kubelet reports whatever blocks its Node
            nodes = (
                [await reader.get(Node, min(names))] if len(names) == 1 else await self._list_with_retry(Node)
            )
            for node in nodes:
                if node.metadata.name in names and node.metadata.annotations.get(node_owner.OWNER):
                    await node_owner.take_over(reader, node, self._system.clock)

    async def recover_program_files(self) -> None:
        if self._config.programs:
            await self._recover_program_files()

    async def _recover_program_files(self) -> None:
        if self._config.nodes_dir is not None:
            self.programs.recover(self._config.nodes_dir, list(await self._list_with_retry(Pod)))

    async def check_volume_files(self, *, has_peers: bool) -> None:
        volumes = await self._list_with_retry(PersistentVolume)
        pods = await self._list_with_retry(Pod) if volumes else ()
        own = None
        if has_peers:
            configs = (*self.configs, *await self.find_autoscaled_nodes())
            own = volume_files.list_own_nodes(configs, await self._list_with_retry(Node))
        missing = await volume_files.check_volume_files(self._config, self._store, volumes, pods, own)
        await volume_files.record_missing_files(self._api.reader, missing)

    async def record_programs(self) -> None:
        """Stores which images have programs, if the nodes of another process could ever see this cluster."""
        config = self._config
        if self.shared.program_records is None and not (config.programs and self._api.url):
            return
        stored = await self._list_with_retry(RuntimeClass)
        predates_records = config.has_lasting_store and not (await self._store.range(_RECORDED_KEY)).kvs
        # A snapshot of an earlier release may lack the records too. A dump has no time, and describes another cluster.
        is_copy = config.snapshot_contents is not None and bool(config.snapshot_contents.time)
        pods = await self._list_with_retry(Pod) if predates_records or is_copy else ()
        inferred = self._records.infer_from_pods(pods)
        foreign = self._records.select_foreign(stored) | inferred
        if foreign and self.shared.program_records is not None:
            get_logger(USER).warning(
                "this cluster has run with other programs. A pod whose program is missing waits, and its status says what to do",
                images=" ".join(sorted(foreign.values())),
            )
        elif not config.is_store_shared:
            self.shared.program_records = None  # no record can appear, so spare each container a request
        while True:
            with suppress(ApiError, StoreError):  # the start reports a policy or a webhook that blocks this
                await self._records.create_missing(self._api.reader, stored, inferred)
                if predates_records and (config.programs or inferred):
                    await self._store.put(_RECORDED_KEY, b"")
                return
            await self._system.clock.sleep(_RECORD_RETRY_SECONDS)

    async def set_rule(self, rule: ImageRule) -> None:
        """Raises ConfigurationError, or ApiError if the rule can't be recorded."""
        config = self._config
        named = {*config.runtimes(), *(each.config.runtime for each in self._nodes.values())} - {""}
        runtimes = {self._choices[name].name if name in self._choices else name for name in named}
        starts_process = rule.is_process and not isinstance(config.clock, LoopClock)
        if starts_process:  # a misspelt program would seem to need containers
            await run_in_thread(partial(preflight.check_rules, [rule], strict=True))
        if why := rule_changes.explain_refusal(config, rule, runtimes):
            raise ConfigurationError(f"the rule for {rule.image} can't run: {why}")
        if starts_process and (rule.app or rule.host_image):
            await self._api.ensure_listening()
        async with self._rules_lock:
            await self._replace_rules(rule_changes.insert_rule(config.image_rules, rule), rule.image)

    async def remove_rule(self, image: str) -> None:
        """Raises KeyError or ApiError."""
        async with self._rules_lock:
            await self._replace_rules(rule_changes.remove_rule(self._config.image_rules, image), image)

    async def _replace_rules(self, rules: Sequence[ImageRule], pattern: str) -> None:
        # The record of a removed rule keeps its image from being simulated.
        await self.store_program_records(rules)
        had_programs = self.shared.open_volumes is not None
        programs = self.programs
        if not had_programs:
            await self._recover_program_files()
        self._config.replace_image_rules(rules)
        self._records.set_rules(rules)
        programs.set_rules(rules)
        self.shared.programs = programs.runner
        self.shared.open_volumes = programs.open_volumes
        self.shared.program_records = self._records
        for node in self._nodes.values():
            node.on_rules_changed(partial(matches_any_spelling, pattern))

    async def store_program_records(self, new: Sequence[ImageRule] = ()) -> None:
        """Records the current rules and the ``new`` ones. Raises ApiError."""
        if rules := (*self._config.image_rules, *new):
            records = ProgramRecords(rules, are_required=self._config.require_programs)
            await records.create_missing(self._api.reader, await self._list_with_retry(RuntimeClass), {})

    def _create_simulated_cloud_provider(self, rng: SeededRandom) -> SimulatedCloudProvider:
        async def start(config: KubeletConfig) -> None:
            node = self._nodes[config.node_name] = await self.create_node(config, self.shared)
            node.spawn(self._system)
            self.schedule_failures((config.node_name,))

        original = self._config.snapshot_contents
        return SimulatedCloudProvider(
            self._config.groups,
            (*self.configs, *(() if original is None else original.killed)),
            self._nodes,
            clock=self._system.clock,
            chance=rng.fork("cloud"),
            make=partial(default_node_config, grace_period=self._config.node_monitor_grace_period),
            start=start,
            stop=self.remove_node,
        )

    async def remove_node(self, name: str) -> None:
        self._killed.pop(name, None)
        if self._fakes is not None:
            await self._fakes.stop_machine(name)
        if name in self._nodes:
            await self._nodes.pop(name).kill()

    async def find_autoscaled_nodes(self) -> list[KubeletConfig]:
        """Returns the nodes that the autoscaler added in an earlier run."""
        if self.cloud is None or self._config.data_dir is None:
            return []
        return list(self.cloud.iter_autoscaled_configs(await self._list_with_retry(Node)))

    def launch_autoscaled_nodes(self, configs: Iterable[KubeletConfig]) -> None:
        for config in configs:
            assert self.cloud is not None, "only a cloud has autoscaled nodes"
            self.cloud.launch_machine(config, 0.0)

    def allocate_initial_pod_cidrs(self) -> Iterator[str]:
        """Yields a pod CIDR for each initial node of a new cluster, as the nodeipam controller would. The
        nodes can then register as Ready immediately.
        """
        config = self._config
        if config.may_have_existing_data or "," in config.cluster_cidr:
            return
        ranges = CidrSet(config.cluster_cidr, config.node_mask)
        for each in self.configs:
            if each.pod_cidr:
                ranges.occupy(each.pod_cidr)
        for each in self.configs:
            yield "" if each.pod_cidr else ranges.allocate() or ""

    def _create_node_transport(self, name: str) -> Transport:
        return self._transport("kubelet", build_node_user_info(name))

    async def create_node(self, config: KubeletConfig, shared: SimulatedNodes) -> KubeletNode:
        """Raises RuntimeUnavailableError, RuntimeServiceError, OSError."""
        runtime = config.runtime or self._config.default_runtime
        is_automatic = self._config.has_automatic_runtime and not config.runtime
        if self._config.fit_machine and (is_automatic or runtime == RUNTIMES[0]):
            config = self._fit_to_machine(config)
        if runtime != RUNTIMES[0]:
            await self._ensure_runtime_choice(runtime, is_automatic=is_automatic)
        if runtime == RUNTIMES[0] or self._choices[runtime].name == RUNTIMES[0]:
            return shared.create_node(config)
        factory = self._ensure_container_node_factory()  # only Linux can import it, so the choice comes first
        factory.choices |= self._choices
        return await factory.create_node(config, shared, runtime, self._system, is_automatic=is_automatic)

    async def _ensure_runtime_choice(self, name: str, *, is_automatic: bool) -> None:
        if name in self._choices:
            return
        config = self._config
        if is_automatic:
            self._choices[name] = await runtimes.choose_runtime_for_rules(
                config.image_rules, config.nodes_dir
            )
        else:
            self._choices[name] = await runtimes.choose_runtime(name, config.nodes_dir)

    def _fit_to_machine(self, config: KubeletConfig) -> KubeletConfig:
        return replace(config, capacity={**divide_machine(len(self.configs) or 1), **config.capacity})

    def default_config(self, name: str) -> KubeletConfig:
        """Returns the configuration for an additional node, with an unused IP address. Raises ValueError if
        the name is taken.
        """
        if name in self._nodes:
            raise ValueError(f"the node {name} is running already")
        taken = {node.config.node_ip for node in (*self._nodes.values(), *self._killed.values())}
        number = next(each for each in count() if default_node_ip(each) not in taken)
        return replace(default_node_config(number, self._config.node_monitor_grace_period), node_name=name)

    async def kill_node(self, name: str, store: Store) -> None:
        """Powers off a node. Raises KeyError if the node is not running."""
        if name not in self._nodes:
            raise KeyError(f"no node {name!r} is running: see Cluster.nodes for the names")
        node = self._killed[name] = self._nodes.pop(name)
        await self.get_failure_injector().destroy_machine(node)
        with suppress(StoreError):  # a node can be killed while the store is unavailable
            if self._deletions is None:
                watch = await store.watch(
                    NODE_KEY_PREFIX,
                    prefix_end(NODE_KEY_PREFIX),
                    filters=(WatchFilter.NOPUT,),
                    sink=self._forget_deleted_nodes,
                )
                self._stop_watching_deletions()  # a concurrent call may have started one too
                self._deletions = watch
            if not (await store.range(NODE_KEY_PREFIX + name.encode())).kvs:
                self._killed.pop(name, None)

    def _forget_deleted_nodes(self, batch: WatchBatch) -> None:
        for event in batch.events:
            self._killed.pop(event.kv.key.removeprefix(NODE_KEY_PREFIX).decode(), None)
        if batch.error is not None:
            self._deletions = None

    def _stop_watching_deletions(self) -> None:
        if self._deletions is not None:
            self._deletions.cancel()

    def get_repairable_node_config(self, name: str) -> KubeletConfig | None:
        """Like ``get_killed_node_config``, but an initial node can return even after its Node was deleted."""
        initial = (each for each in self.configs if each.node_name == name and name not in self._nodes)
        return self.get_killed_node_config(name) or next(initial, None)

    def get_killed_node_config(self, name: str) -> KubeletConfig | None:
        """Returns the configuration of a node stopped by ``kill_node``, or None if it was not killed or is
        running again.
        """
        return self._killed[name].config if name in self._killed and name not in self._nodes else None

    def running_and_killed_node_configs(self) -> tuple[list[KubeletConfig], list[KubeletConfig]]:
        """Returns the configurations of the running nodes and of the killed nodes. KWOK nodes are excluded,
        because their controller starts them.
        """
        fakes = self._fakes
        running = [
            node.config for name, node in self._nodes.items() if not (fakes and fakes.has_kubelet(name))
        ]
        return running, list(filter(None, map(self.get_killed_node_config, self._killed)))

    async def restore_from_snapshot(self, original: SnapshotContents) -> set[str]:
        """Prepares the nodes of a copy, and returns the UIDs of the pods whose containers must start again."""
        self._killed |= {config.node_name: self.shared.create_node(config) for config in original.killed}
        if original.files:
            await self._restore_volumes(original)
        if self._config.script is not None and self._config.script.failures:
            # Simulated failures select nodes by label, and the kubelet's configuration may lack some labels.
            self._labels = {
                node.metadata.name: node.metadata.labels for node in await self._list_with_retry(Node)
            }
        records = self.shared.program_records
        foreign = {} if records is None else records.select_foreign(await self._list_with_retry(RuntimeClass))

        def needs_program(image: str) -> bool:
            is_recorded = any(matches_any_spelling(each, image) for each in foreign.values())
            return is_recorded or has_rule(self._config.image_rules, image)

        lost = set()
        for pod in await self._list_with_retry(Pod):
            if pod.spec.node_name in ("", *self._killed) or is_mirror_pod(pod):
                continue
            if self._config.has_automatic_runtime or any(
                needs_program(each.image) for each in all_containers(pod.spec)
            ):
                lost.add(pod.metadata.uid)
            else:  # its kubelet will start with its containers already running
                self.shared.resumed.setdefault(pod.spec.node_name, []).append(pod)
        return lost

    async def _restore_volumes(self, original: SnapshotContents) -> None:
        """Raises SnapshotError."""
        has_containers = self._config.has_automatic_runtime
        if has_containers:
            await self._ensure_runtime_choice(self._config.default_runtime, is_automatic=True)
            folder = self._ensure_container_node_factory().ensure_volumes_folder()
        else:
            folder = self.programs.open_volumes().folder
        other_owners = has_containers and original.has_other_owners
        try:
            await run_in_thread(
                partial(files.write_volumes, folder, original.files, other_owners=other_owners)
            )
        except (OSError, ValueError) as error:
            raise SnapshotError(f"the snapshot's volumes can't be restored: {error}") from None

    def find_volumes_folder(self) -> Path | None:
        """Returns the directory that has the files of PersistentVolumes, if any pod may have written some."""
        if (nodes_dir := self._config.nodes_dir) is not None:
            return nodes_dir / VOLUMES_DIR_NAME
        if self._programs is not None and self._programs.volumes is not None:
            return self._programs.volumes.folder
        return None if self._containers is None else self._containers.ensure_volumes_folder()

    async def _list_with_retry[T: HasMetadata](self, kind: type[T]) -> Iterable[T]:
        return await list_with_retry(TypedClient(self._loopback.admin_transport(KUBELET)), kind)

    def find_kubelet(self, name: str) -> kubelets.KubeletStreamingAPI | None:
        found = self._nodes.get(name) or self._killed.get(name)
        return self._kwok_servers.get(name) if found is None else found.kubelet_endpoint

    def warn_of_unmatched_failures(self) -> None:
        script = self._config.script
        for index, plan in enumerate(() if script is None else script.failures):
            nodes = (
                (name, self._labels.get(name) or node.config.labels) for name, node in self._nodes.items()
            )
            if not any(plan.matches_node(*each) for each in nodes):
                get_logger(USER).warning(
                    f"failures[{index}] of the simulation matches no node: check its node, zone and labels, "
                    "unless it is for a node that is added later"
                )

    def describe_failures(self) -> dict[str, str]:
        """Returns the injected failures by node. The API shows them only much later, if at all."""
        active = [] if self._failures is None else self._failures.list_failures()
        found = {name: f"it has an injected failure of the kind {kind}" for name, kind in active}
        return found | {name: "it is powered off" for name in self._killed if name not in self._nodes}

    def get_failure_injector(self) -> NodeFailureInjector:
        if self._failures is None:
            self._failures = NodeFailureInjector(self._system, self._nodes)
        return self._failures

    def fake_nodes(self) -> FakeNodeManager:
        """Returns the simulator for user-created Nodes, creating it on first use."""
        if self._fakes is None:
            self._fakes = FakeNodeManager(
                self._system,
                self._nodes,
                self._kwok_servers,
                lambda: self.shared,
                default_node_config,
                killed=self.get_killed_node_config,
            )
        return self._fakes

    def schedule_failures(self, names: Iterable[str]) -> None:
        """Schedules the failures that the simulation script defines for these nodes."""
        simulation = self._config.script
        if simulation is not None and simulation.failures:
            failures = self.get_failure_injector()
            for name in names:
                failures.schedule_for_node(
                    self._nodes[name], simulation.failures, self._rng, self._labels.get(name)
                )

    def _ensure_container_node_factory(self) -> ContainerNodeFactory:
        if self._containers is None:
            from kube.actors.network.network import ClusterNetwork, get_reachable_host_address  # noqa: PLC0415  # lazy import: most clusters are simulated
            from kube.actors.node.container_node import ContainerNodeFactory  # noqa: PLC0415  # lazy import: most clusters are simulated

            config, system = self._config, self._system
            if config.data_dir is not None:
                mark_secret(config.data_dir)
            # With a new number at each start, the stored Nodes would look like those of another host, and get a tunnel.
            number = (
                0
                if config.nodes_dir is None
                else int.from_bytes(sha256(bytes(config.nodes_dir)).digest()[:3])
            )
            network = ClusterNetwork(
                system,
                self._loopback.admin_transport(),
                self._loopback.serve_on_additional_network,
                service_ip=dns_service_ip(config.service_cluster_ip_range),
                service_cidr=config.service_cluster_ip_range,
                upstreams=config.dns_upstreams,
                number=number,
                host="" if config.listen is None else get_reachable_host_address(config.listen[0]),
                cluster_cidr=config.cluster_cidr or default_cluster_cidr(len(self.configs), config.node_mask),
            )
            self._containers = ContainerNodeFactory(
                system,
                Path(config.image_dir).expanduser(),
                config.nodes_dir,
                self.programs.runner,  # rules may be added later
                registries=config.registry_settings(),
                host_images=parse_host_images(config.host_images),
                network=network,
                proxy=self._transport("kube-proxy", build_component_user_info(PROXY)),
                make_api=self._create_kubelet_api,
            )
        return self._containers

    def _create_kubelet_api(self) -> KubeletApi:
        """Creates the kubelet API server for a node with real containers."""
        access, shared = self._access(), self.shared
        assert access is not None
        return KubeletApi(shared.client, access[1], self._system.clock, shared.chance.fork("certificates"))

    @property
    def runtime(self) -> tuple[str, str]:
        return describe_container_runtime(self._config, self.configs, self._choices)

    async def stop_failure_injection(self) -> None:
        """Stops failure injection and the simulated cloud. Call this before stopping the actors, or nodes
        could be restarted during shutdown.
        """
        if self.cloud is not None:
            await self.cloud.aclose()
        if self._failures is not None:
            await self._failures.aclose()

    async def stop_programs(self) -> None:
        if self._programs is not None:
            await self._programs.runner.stop_all()

    async def aclose(self) -> None:
        """Stops all containers, and then the host programs."""
        self._stop_watching_deletions()
        try:
            if self._fakes is not None:
                await self._fakes.aclose()
            if self._containers is not None:
                await self._containers.aclose()
        finally:
            if self._programs is not None:
                await self._programs.runner.aclose()


async def list_with_retry[T: HasMetadata](client: TypedClient, kind: type[T]) -> Sequence[T]:
    """Lists all objects of a kind. Retries on 429, because the watch cache can be slow to initialize on a busy
    machine.
    """
    while True:
        try:
            return (await client.list(kind)).items
        except ApiError as error:
            if not is_too_many_requests(error):
                raise


def describe_container_runtime(
    cluster: ClusterConfig, configs: Iterable[KubeletConfig], choices: Mapping[str, tuple[str, str]]
) -> tuple[str, str]:
    """Returns the value of ``Cluster.runtime``. ``choices`` maps a name such as ``auto`` to the runtime
    that was chosen for it and the reason for that choice.
    """
    nodes = Counter(config.runtime or cluster.default_runtime for config in configs)
    names, reasons = zip(
        *[choices.get(name, (name, "")) for name in nodes or (cluster.default_runtime,)], strict=True
    )
    if len(nodes) > 1:
        names = tuple(f"{count} {name}" for name, count in zip(names, nodes.values(), strict=True))
    return ", ".join(names), "; ".join(filter(None, reasons))
