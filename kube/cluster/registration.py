"""Registers a starting control plane in the store, to assign its node names (``node-N``) and its leader
election identity.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec import Struct

from kube.actors.elected import LeaderElectionSettings, new_leader_election_identity
from kube.apiserver.coordination.control_planes import ControlPlaneRegistration, ControlPlaneRegistry
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.process.pids import unique_process_id
from kube.cluster.config import ClusterConfig
from kube.kubelet.config import NODE_PREFIX, KubeletConfig, parse_generated_node_number
from kube.store.kv import Store, prefix_end

NODE_KEY_PREFIX: Final = b"/registry/minions/"


class Registration(Struct, kw_only=True):
    identity: str
    configs: Sequence[KubeletConfig]
    owns_store: bool
    """Whether no other control plane can use the store."""
    is_alone: bool = True
    """Whether no other control plane is running."""
    predecessors: tuple[str, ...] = ()
    node_names: Sequence[str] = ()
    """The generated names of its nodes, in this run and earlier ones."""
    candidacy: LeaderElectionSettings | None = None
    """None means no leader election."""


async def register_control_plane_instance(
    config: ClusterConfig,
    store: Store,
    session: KeepAliveLeaseSession | None,
    clock: Clock,
    rng: SeededRandom,
) -> Registration:
    identity = new_leader_election_identity(rng.fork("identity"))
    result = Registration(
        identity=identity, configs=config.node_configs(), owns_store=not config.is_store_shared
    )
    if config.may_have_existing_data:
        process = unique_process_id() if config.clock is None else ""
        me = ControlPlaneRegistration(
            identity=identity, place=config.stable_control_plane_id(), process=process
        )
        wanted = len(config.runtimes_by_node_index())
        registry = ControlPlaneRegistry(store, session, clock)
        entered = await registry.register(me, wanted, partial(_read_node_numbers, store))
        numbers = entered.assigned_node_indexes()
        result.configs = config.node_configs(numbers)
        result.node_names = [f"{NODE_PREFIX}{number}" for number in numbers]
        result.predecessors = entered.predecessors
        if config.is_store_shared:
            result.is_alone = await registry.list_live_identities() <= {identity, *entered.predecessors}
    if (election := config.resolve_leader_election_config()) is not None:
        result.candidacy = LeaderElectionSettings(
            identity=identity, config=election, predecessors=result.predecessors
        )
    return result


async def _read_node_numbers(store: Store) -> set[int]:
    """Returns the numbers of the stored Nodes. Reads only keys, so that an undecodable Node does not block startup."""
    found = await store.range(NODE_KEY_PREFIX, prefix_end(NODE_KEY_PREFIX), keys_only=True)
    names = [kv.key.removeprefix(NODE_KEY_PREFIX).decode() for kv in found.kvs]
    return {number for name in names if (number := parse_generated_node_number(name)) is not None}
