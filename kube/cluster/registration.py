"""Registers a starting control plane in the store, to assign its node names (``node-N``) and its leader
election identity.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from kube.actors.elected import LeaderElectionSettings, new_leader_election_identity
from kube.apiserver.coordination.control_planes import ControlPlaneRegistration, ControlPlaneRegistry
from kube.apiserver.coordination.session import KeepAliveLeaseSession
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.process.pids import unique_process_id
from kube.cluster.config import ClusterConfig
from kube.kubelet.config import KubeletConfig, parse_generated_node_number
from kube.store.kv import Store, prefix_end

_NODE_KEY_PREFIX: Final = b"/registry/minions/"


async def register_control_plane_instance(
    config: ClusterConfig,
    store: Store,
    session: KeepAliveLeaseSession | None,
    clock: Clock,
    rng: SeededRandom,
) -> tuple[Sequence[KubeletConfig], LeaderElectionSettings | None]:
    """Return this control plane's node configurations and its leader election settings (None for no election)."""
    identity = new_leader_election_identity(rng.fork("identity"))
    configs = config.node_configs()
    predecessors: tuple[str, ...] = ()
    if config.may_have_existing_data:
        process = unique_process_id() if config.clock is None else ""
        me = ControlPlaneRegistration(
            identity=identity, place=config.stable_control_plane_id(), process=process
        )
        wanted = len(config.runtimes_by_node_index())
        entered = await ControlPlaneRegistry(store, session, clock).register(
            me, wanted, partial(_read_node_numbers, store)
        )
        configs = config.node_configs(entered.assigned_node_indexes())
        predecessors = entered.predecessors
    election = config.resolve_leader_election_config()
    if election is None:
        return configs, None
    return configs, LeaderElectionSettings(identity=identity, config=election, predecessors=predecessors)


async def _read_node_numbers(store: Store) -> set[int]:
    """Returns the numbers of the stored Nodes. Reads only keys, so that an undecodable Node does not block startup."""
    found = await store.range(_NODE_KEY_PREFIX, prefix_end(_NODE_KEY_PREFIX), keys_only=True)
    names = [kv.key.removeprefix(_NODE_KEY_PREFIX).decode() for kv in found.kvs]
    return {number for name in names if (number := parse_generated_node_number(name)) is not None}
