"""Follows which rules in the arguments ``programs`` and ``simulation`` of a test's markers have matched."""

from contextlib import suppress
from typing import Any, Final

from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import ApiError
from kube.base.unpatched import asyncio
from kube.cluster.config import ClusterConfig
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.unmatched_rules import UnmatchedRules
lazy from kube.cluster.cluster import Cluster

_READ_SECONDS: Final = 5.0


class MarkerRules(UnmatchedRules):
    def __init__(self, argument: str, value: object) -> None:
        """Takes one argument of ``Cluster``. Raises whatever ``Cluster`` would."""
        settings: dict[str, Any] = {argument: value}
        config = ClusterConfig(**settings)
        script = config.script or ClusterScript()
        super().__init__((*config.image_rules, *script.pods, *script.images, *script.failures))

    async def observe_cluster(self, cluster: Cluster) -> None:
        """Reads the nodes, and the pods that have not reached one. The test may have broken or stopped the cluster."""
        if not self.unmatched:
            return
        for name, machine in cluster.nodes.items():
            self.observe_node(name, machine.config.labels)
        with suppress(ApiError, RuntimeError, OSError):
            async with asyncio.timeout(_READ_SECONDS):
                for pod in await cluster.reader.list(Pod, resource_version="0"):
                    self.observe_pod(pod)
                for node in await cluster.reader.list(Node, resource_version="0"):
                    self.observe_node(node.metadata.name, node.metadata.labels)
