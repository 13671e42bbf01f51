"""A stub of ``SimulatedMachines`` that starts no kubelets.

The KWOK controller uses this stub in a standalone controller manager.
"""

from collections.abc import Callable, Iterable

from kube.actors.jq_process import JqProcess
from kube.api.types.core_v1 import Node, Pod
from kube.kubelet.node.state import UsageProvider


class ExternalNodes:
    def __init__(self) -> None:
        jq = JqProcess()
        self.evaluate_jq = jq.evaluate
        self.aclose = jq.aclose

    async def start(self, node: Node) -> None:
        pass

    async def serve_kubelet_api(self, node: Node, pods: Callable[[], Iterable[Pod]]) -> None:
        pass

    async def stop_machine(self, name: str) -> None:
        pass

    def node_names(self) -> Iterable[str]:
        return ()

    def set_resource_usage_provider(self, usage: UsageProvider) -> None:
        pass

    def node_address(self, _: str) -> str:
        return ""
