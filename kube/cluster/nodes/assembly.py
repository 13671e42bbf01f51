"""The one place that connects nodes to an API server, wherever they run."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from kube.actors.node.machine import SimulatedNodes
from kube.actors.runtime.system import ActorSystem
from kube.base.chance import SeededRandom
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.interface import Transport
from kube.client.skipped_renewals import SkippedRenewals
from kube.client.typed import TypedClient
from kube.kubelet.programs.records import ProgramRecords
from kube.kubelet.simulated.node_connection import FaultInjectingNodeTransport

if TYPE_CHECKING:
    from kube.cri.programs.runner import HostProgramRunner
    from kube.kubelet.simulated.cluster_script import ClusterScript
    from kube.kubelet.volumes.provisioned import ProvisionedVolumes


def assemble_nodes(
    system: ActorSystem,
    rng: SeededRandom,
    client: TypedClient,
    connect: Callable[[str], Transport],
    *,
    is_standalone: bool,
    assume_success: bool,
    records: ProgramRecords | None,
    script: ClusterScript | None = None,
    programs: HostProgramRunner | None = None,
    open_volumes: Callable[[], ProvisionedVolumes] | None = None,
    events_client: TypedClient | None = None,
    require_programs: bool = False,
    has_automatic_runtime: bool = False,
    renewals: SkippedRenewals | None = None,
) -> SimulatedNodes:
    """Returns the services that the nodes of one process share. Their ``create_node`` builds a simulated node.

    ``client`` registers the Nodes, and ``connect`` returns the transport of the kubelet with that node name.
    The caller closes the result's ``broadcaster``.
    """

    def create_client(name: str) -> TypedClient:
        transport = FaultInjectingNodeTransport(name, connect, system.clock)
        return TypedClient(transport, resources=client.resources)

    return SimulatedNodes(
        client,
        EventBroadcaster(events_client or client, system.clock, rng.fork("events"), metrics=system.metrics),
        rng.fork("nodes"),
        programs,
        create_client,
        simulation=script,
        open_volumes=open_volumes,
        is_standalone=is_standalone,
        assume_success=assume_success,
        require_programs=require_programs,
        has_automatic_runtime=has_automatic_runtime,
        program_records=records,
        renewals=renewals,
    )


def choose_failure_rng(rng: SeededRandom, script: ClusterScript | None) -> SeededRandom:
    """A script with a seed has the same failures in every run."""
    if script is None or script.seed is None:
        return rng.fork("failures")
    return SeededRandom(script.seed)
