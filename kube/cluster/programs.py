"""Connects the programs of pods to their cluster: to its Services, its volumes and its API server."""

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import cast

from kube.actors.network.loopback_ports import RealNodeNetworkAccess
from kube.actors.network.programs.faults import LocalNodes
from kube.actors.network.programs.network import LoopbackServiceNetwork
from kube.actors.node.machine import KubeletNode
from kube.actors.runtime.system import ActorSystem
from kube.actors.volume_reclaimer import VolumeReclaimer
from kube.api.types.core_v1 import Pod
from kube.apiserver.authentication.interface import service_account_user
from kube.base.unpatched import asyncio
from kube.cluster.api import ClusterApiServer
from kube.cluster.config import ClusterConfig
from kube.cluster.pod_backend import PodBackend
from kube.cluster.volume_files import forget_volume_use, record_volume_use
from kube.cri.programs.context import ContainerContext
from kube.cri.programs.directories import VOLUMES_DIR_NAME, PodDirectories
from kube.cri.programs.network import Address, LoopbackNetwork, check_address
from kube.cri.programs.rules import ImageRule, has_rule
from kube.cri.programs.runner import HostProgramRunner
from kube.kubelet.programs.volumes import open_provisioned_volumes
from kube.kubelet.volumes.provisioned import ProvisionedVolumes
from kube.sdk.programs.program import connect_over_https, enter_shared_process, require_token
from kube.store.kv import Store
lazy from kube.cri.node_runtime import NodeRuntime
lazy from kube.sdk.client import Client


class ClusterPrograms:
    def __init__(
        self,
        config: ClusterConfig,
        system: ActorSystem,
        api: ClusterApiServer,
        nodes: Mapping[str, KubeletNode],
        store: Store,
    ) -> None:
        self._store = store
        self._config = config
        self._system = system
        self._api = api
        self.volumes: ProvisionedVolumes | None = None
        self.real_nodes = RealNodeNetworkAccess(partial(_list_real_node_runtimes, nodes))
        self.runner = HostProgramRunner(
            config.image_rules,
            system.clock,
            api.get_url_and_ca,
            partial(enter_shared_process, connect=self._create_pod_client),
            network=self._create_network(nodes),
            prints_logs=config.print_logs,
            fits_machine=config.fit_machine,
            directories=PodDirectories(config.nodes_dir),
        )

    def _create_network(self, nodes: Mapping[str, KubeletNode]) -> LoopbackNetwork:
        # The virtual-time loop has its own network, in a layer that this one can't import.
        if create := getattr(asyncio.get_running_loop(), "create_pod_network", None):
            network = create(self._system, self._api.reader, nodes, self._config.image_rules)
        else:
            local = LocalNodes(
                nodes, self.real_nodes, lambda image: has_rule(self._config.image_rules, image)
            )
            network = LoopbackServiceNetwork(self._system, self._api.reader, local, lambda: self._api.pod_url)
            if self._config.image_rules:  # adding a fault can't wait for the lists of pods and nodes
                network.ensure_watching()
        self._api.loopback.interceptor.pod_traffic = network.faults
        return cast("LoopbackNetwork", network)

    def set_rules(self, rules: Sequence[ImageRule]) -> None:
        self.runner.rules = rules
        if isinstance(self.runner.network, LoopbackServiceNetwork):
            self.runner.network.ensure_watching()

    async def resolve_address(self, name: str, port: int) -> Address:
        check_address(name, port)
        return await self.runner.network.resolve_address(None, name, port)

    def recover(self, nodes_dir: Path, pods: Sequence[Pod]) -> None:
        """Takes over the files of an earlier process."""
        self.runner.recover({pod.metadata.uid for pod in pods})
        if (nodes_dir / VOLUMES_DIR_NAME).is_dir():
            self.open_volumes()

    def open_volumes(self) -> ProvisionedVolumes:
        """From the first call on, the files of deleted PersistentVolumes are removed. Raises OSError or ValueError."""
        if self.volumes is None:
            self._require_data_dir()
            self.volumes = open_provisioned_volumes(
                self.runner.directories,
                partial(record_volume_use, self._store) if self._config.has_lasting_store else None,
                partial(forget_volume_use, self._store) if self._config.has_lasting_store else None,
            )
            reclaimer = partial(
                VolumeReclaimer, self._api.reader.transport, self.volumes, reports_orphans=False
            )
            self._system.components.spawn(reclaimer, name="program-volume-reclaimer")
        return self.volumes

    def _require_data_dir(self) -> None:
        if self._config.store is not None and self._config.data_dir is None:
            raise ValueError(
                "the store would keep the PersistentVolume, but its files would be lost when this cluster stops: "
                "pass --data-dir or data_dir too"
            )

    def _create_pod_client(self, context: ContainerContext) -> Client:
        pod = context.pod
        if pod is None:
            return connect_over_https(context)
        token_file = require_token(context)
        user = service_account_user(context.namespace, pod.spec.service_account_name)
        return self._api.create_client(
            user, context.namespace, PodBackend(self._api.loopback, token_file, context.has_ended)
        )


def _list_real_node_runtimes(nodes: Mapping[str, KubeletNode]) -> list[NodeRuntime]:
    return [node.machine for node in nodes.values() if hasattr(node, "machine")]
