"""Registers a starting control plane in its store, which determines its node numbers and its leader election
identity.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from kube.actors.cluster.config import ClusterConfig
from kube.actors.elected import Candidacy, new_identity
from kube.apiserver.coordination.control_planes import ControlPlane, ControlPlaneRegistry
from kube.apiserver.coordination.session import Session
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.base.processes import process_identity
from kube.kubelet.config import KubeletConfig, node_number
from kube.store.kv import Store, prefix_end

_NODES: Final = b"/registry/minions/"


async def register_control_plane(
    config: ClusterConfig, store: Store, session: Session | None, clock: Clock, chance: SeededRandom
) -> tuple[Sequence[KubeletConfig], Candidacy | None]:
    """Return the nodes of this control plane, and its candidacy in elections."""
    identity = new_identity(chance.fork("identity"))
    configs = config.node_configs()
    predecessors: tuple[str, ...] = ()
    if config.may_have_existing_data:
        process = process_identity() if config.clock is None else ""
        me = ControlPlane(identity=identity, place=config.control_plane_location(), process=process)
        wanted = len(config.numbered_runtimes())
        entered = await ControlPlaneRegistry(store, session, clock).register(
            me, wanted, partial(_read_node_numbers, store)
        )
        configs = config.node_configs(entered.node_numbers())
        predecessors = entered.predecessors
    election = config.election_config()
    if election is None:
        return configs, None
    return configs, Candidacy(identity=identity, config=election, predecessors=predecessors)


async def _read_node_numbers(store: Store) -> set[int]:
    """Returns the numbers of the stored Nodes. Reads only keys, so that an undecodable Node does not block startup."""
    found = await store.range(_NODES, prefix_end(_NODES), keys_only=True)
    names = [kv.key.removeprefix(_NODES).decode() for kv in found.kvs]
    return {number for name in names if (number := node_number(name)) is not None}
