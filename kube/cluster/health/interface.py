"""What the health checks need of a ``Cluster``."""

from collections.abc import Callable, Collection, Iterable
from typing import TYPE_CHECKING, NamedTuple

from kube.actors.runtime.system import ActorSystem
from kube.cluster.api import ClusterApiServer
from kube.cluster.config import ClusterConfig
from kube.cluster.nodes.in_process import ClusterNodes
from kube.store.kv import Store

if TYPE_CHECKING:
    from kube.apiserver.testbench.faults import Rule


class CheckedCluster(NamedTuple):
    config: ClusterConfig
    system: ActorSystem
    store: Store
    api: ClusterApiServer
    machines: ClusterNodes
    nodes: Collection[str]
    """The nodes whose kubelets run in this process."""
    list_faults: "Callable[[], Iterable[Rule]]"
