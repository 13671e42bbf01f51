"""Simulates the pods without programs on a node whose runtime the cluster has chosen."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from kube.api.types.core_v1 import Pod
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.cri.address_pool import AddressPool
from kube.cri.interface import ImageService
from kube.cri.programs.log_store import LogStore
from kube.cri.simulated.pod import After
from kube.cri.simulated.probes import SimulatedProbes
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.cri.simulated.streams import SimulatedStreams
from kube.cri.streaming import ContainerLog
from kube.kubelet.container import all_containers
from kube.kubelet.node.runtime_helper import RuntimeHelper
from kube.kubelet.node.state import NodeState

_OWN_ATTRIBUTES: Final = frozenset(
    {"_needs_program", "_node", "helper", "images", "probes", "runtime", "streams"}
)


class GuestRuntime(SimulatedRuntime):
    """Takes its pods' IPs from the pools of the node's real runtime, so that no two pods get the same."""

    def __init__(
        self,
        clock: Clock,
        after: After,
        rng: SeededRandom,
        get_pools: Callable[[], Sequence[AddressPool]],
        logs: LogStore,
        *,
        assume_success: bool,
    ) -> None:
        super().__init__(clock, after, rng, assume_success=assume_success)
        self._get_pools = get_pools
        self._logs = logs

    def find_program_log(self, container_id: str) -> ContainerLog | None:
        """A data directory may have the logs of programs that ran on simulated nodes."""
        return self._logs.open(container_id)

    def set_pod_cidr(self, pod_cidr: str) -> None:  # noqa: ARG002  # the real runtime has divided it already
        self._addresses, *others = self._get_pools()
        self._second_addresses = others[0] if others else None


class GuestNodeState(NodeState):
    """A real node as the workers of its simulated pods see it. Only the runtime's services are its own."""

    def __init__(
        self,
        node: NodeState,
        runtime: GuestRuntime,
        images: ImageService,
        needs_program: Callable[[str], bool],
    ) -> None:
        self._node = node
        self._needs_program = needs_program
        self.runtime = runtime
        self.images = images
        self.probes = SimulatedProbes(runtime, node.clock)
        self.helper = RuntimeHelper(runtime, images, node.script, node.clock, node.record_warning)
        self.streams = SimulatedStreams(runtime, node.clock)

    def __getattr__(self, name: str) -> Any:
        return (
            self._explain_missing_program if name == "explain_missing_program" else getattr(self._node, name)
        )

    def __setattr__(self, name: str, value: object) -> None:
        if name in _OWN_ATTRIBUTES:
            super().__setattr__(name, value)
        else:
            setattr(self._node, name, value)

    def accepts(self, pod: Pod) -> bool:
        return not any(self._needs_program(each.image) for each in all_containers(pod.spec))

    async def _explain_missing_program(self, image: str) -> str:
        if self._needs_program(image):
            return f'the pod has started as a simulated one, so it can\'t run the program of "{image}": create the pod again'
        explain = self._node.explain_missing_program
        return "" if explain is None else await explain(image)
