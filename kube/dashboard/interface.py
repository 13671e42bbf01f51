"""What the dashboard needs of a ``Cluster``."""

from collections.abc import Mapping
from typing import Protocol

lazy from kube.actors.node.machine import KubeletNode
lazy from kube.actors.runtime.system import ActorSystem
lazy from kube.apiserver.loopback import LoopbackBackend
lazy from kube.client.kubeconfig.kubeconfig import Kubeconfig
lazy from kube.client.typed import TypedClient
lazy from kube.health.evidence import Evidence
lazy from kube.health.ledger import Health
lazy from kube.scheduler.config.load import SchedulerConfiguration


class ObservedCluster(Protocol):
    """A ``Cluster`` that has been started."""

    loopback: LoopbackBackend
    published: dict[str, int]

    @property
    def nodes(self) -> Mapping[str, KubeletNode]: ...
    @property
    def reader(self) -> TypedClient: ...
    @property
    def system(self) -> ActorSystem: ...
    @property
    def scheduler_configuration(self) -> SchedulerConfiguration | None: ...

    def kubeconfig(self, name: str = ...) -> Kubeconfig: ...
    async def health(self) -> Health: ...


class Monitor(Protocol):
    """A cluster's ``HealthMonitor``."""

    evidence: Evidence

    async def check(self) -> Health: ...
    def get_store_delay(self) -> float: ...
    def measure_loop_delay(self, seconds: float) -> float: ...
