"""What the dashboard needs of a ``Cluster``."""

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from kube.actors.runtime.system import ActorSystem
    from kube.apiserver.loopback import LoopbackBackend
    from kube.client.kubeconfig.kubeconfig import Kubeconfig
    from kube.client.typed import TypedClient
    from kube.scheduler.config.load import SchedulerConfiguration


class RunningCluster(Protocol):
    loopback: "LoopbackBackend"

    @property
    def reader(self) -> "TypedClient": ...
    @property
    def system(self) -> "ActorSystem": ...
    @property
    def scheduler_configuration(self) -> "SchedulerConfiguration | None": ...

    def kubeconfig(self, name: str = ...) -> "Kubeconfig": ...
