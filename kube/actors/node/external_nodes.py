"""A ``Machines`` implementation (``kube.controllers.kwok.controller``) for a standalone controller manager.
It starts no kubelets, because other programs run them.
"""

from collections.abc import Callable, Iterable

from kube.actors.jq_process import JqProcess
from kube.api.types.core_v1 import Node, Pod
from kube.kubelet.node.state import Declare


class ExternalNodes:
    def __init__(self) -> None:
        jq = JqProcess()
        self.evaluate = jq.evaluate
        self.aclose = jq.aclose

    async def start(self, node: Node) -> None:
        pass

    async def play(self, node: Node, pods: Callable[[], Iterable[Pod]]) -> None:
        pass

    async def leave(self, name: str) -> None:
        pass

    def names(self) -> Iterable[str]:
        return ()

    def declare(self, usage: Declare) -> None:
        pass

    def address(self, _: str) -> str:
        return ""
