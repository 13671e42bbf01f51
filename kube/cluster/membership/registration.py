"""Registers a starting control plane in the store, to assign its node names (``node-N``) and its leader
election identity.
"""

from collections.abc import Collection, Sequence
from functools import partial
from socket import gethostname

from msgspec import Struct

from kube.actors.elected import LeaderElectionSettings, new_leader_election_identity
from kube.api.helpers.volume_files import list_volume_nodes
from kube.api.helpers.volumes import BOUND
from kube.api.types.core_v1 import PersistentVolume
from kube.apimachinery.errors import ApiError
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.process.pids import unique_process_id
from kube.client.typed import TypedClient
from kube.cluster.config import ClusterConfig
from kube.cluster.nodes.in_process import list_with_retry
from kube.cluster.ownership.control_planes import (
    DIRECTORY_PLACE_PREFIX,
    IN_STORE_PROCESS,
    ControlPlaneRegistration,
    ControlPlaneRegistry,
)
from kube.kubelet.config import KubeletConfig
from kube.store.kv import Store
lazy from kube.cluster.ownership.directory import DirectoryIdentity


class Registration(Struct, kw_only=True):
    identity: str
    configs: Sequence[KubeletConfig]
    owns_store: bool
    """Whether no other control plane can use the store."""
    is_alone: bool = True
    """Whether no other control plane is running."""
    predecessors: tuple[str, ...] = ()
    node_names: Collection[str] = ()
    """The names of its nodes, in this run and earlier ones."""
    candidacy: LeaderElectionSettings | None = None
    """None means no leader election."""
    registry: ControlPlaneRegistry | None = None
    """None if the store is private and new."""

    async def claim_nodes(self, configs: Sequence[KubeletConfig]) -> None:
        """Raises ConfigurationError if another control plane owns one of them."""
        if self.registry is not None and configs:
            await self.registry.claim_nodes([each.node_name for each in configs])


async def register_control_plane_instance(
    config: ClusterConfig,
    store: Store,
    session: KeepAliveLeaseSession | None,
    clock: Clock,
    rng: SeededRandom,
    *,
    directory: DirectoryIdentity | None,
    reader: TypedClient,
) -> Registration:
    identity = new_leader_election_identity(rng.fork("identity"))
    result = Registration(
        identity=identity, configs=config.node_configs(), owns_store=not config.is_store_shared
    )
    if config.may_have_existing_data:
        process = unique_process_id() if config.clock is None else ""
        place, former_place = config.stable_control_plane_id(), ""
        if directory is not None:
            former_place = IN_STORE_PROCESS if directory.was_moved else place
            place = DIRECTORY_PLACE_PREFIX + directory.id
        location = gethostname() if config.data_dir is None else f"{gethostname()}:{str(config.data_dir)!r}"
        me = ControlPlaneRegistration(identity=identity, place=place, process=process, location=location)
        registry = result.registry = ControlPlaneRegistry(
            store, session, clock, me, partial(_list_bound_nodes, reader)
        )
        await registry.register(len(config.runtimes_by_node_index()), former_place)
        result.configs = config.node_configs(registry.own.assigned_node_indexes())
        result.node_names = registry.own.list_node_names()
        result.predecessors = registry.own.predecessors
        result.is_alone = await registry.is_alone()
    if (election := config.resolve_leader_election_config()) is not None:
        result.candidacy = LeaderElectionSettings(
            identity=identity, config=election, predecessors=result.predecessors, owns_store=result.owns_store
        )
    return result


async def _list_bound_nodes(reader: TypedClient) -> set[str]:
    try:
        volumes = await list_with_retry(reader, PersistentVolume)
    except ApiError:  # an undecodable object must not block the start, and kubelets still check for the files
        return set()
    return {name for each in volumes if each.status.phase == BOUND for name in list_volume_nodes(each)}
