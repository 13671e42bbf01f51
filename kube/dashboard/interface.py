"""What the dashboard needs of a ``Cluster``."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from kube.actors.node.machine import KubeletNode
    from kube.actors.runtime.system import ActorSystem
    from kube.apiserver.loopback import LoopbackBackend
    from kube.client.kubeconfig.kubeconfig import Kubeconfig
    from kube.client.typed import TypedClient
    from kube.health.evidence import Evidence
    from kube.health.ledger import Health
    from kube.scheduler.config.load import SchedulerConfiguration


class ObservedCluster(Protocol):
    """A ``Cluster`` that has been started."""

    loopback: "LoopbackBackend"
    published: dict[str, int]

    @property
    def nodes(self) -> "Mapping[str, KubeletNode]": ...
    @property
    def reader(self) -> "TypedClient": ...
    @property
    def system(self) -> "ActorSystem": ...
    @property
    def scheduler_configuration(self) -> "SchedulerConfiguration | None": ...

    def kubeconfig(self, name: str = ...) -> "Kubeconfig": ...
    async def health(self) -> "Health": ...


class Monitor(Protocol):
    """A cluster's ``HealthMonitor``."""

    evidence: "Evidence"

    async def check(self) -> "Health": ...
    def get_store_delay(self) -> float: ...
    def measure_loop_delay(self, seconds: float) -> float: ...
