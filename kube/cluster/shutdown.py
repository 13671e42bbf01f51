"""Stops the pods that run the user's programs when their cluster stops, on every kind of node."""

from collections.abc import Collection, Coroutine, Iterable
from contextlib import AsyncExitStack, suppress
from math import ceil
from typing import Any, Final

from kube.actors.node.kubelet import Kubelet
from kube.actors.node.machine import KubeletNode
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Pod
from kube.apimachinery.time import to_seconds
from kube.base.concurrency.host_tasks import STOP_SECONDS
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, get_logger
from kube.base.process.exit_codes import KILLED_EXIT_CODE
from kube.base.unpatched import asyncio
from kube.cluster.config import ClusterConfig
from kube.cri.interface import ContainerState, RuntimeServiceError
from kube.cri.programs.rules import has_rule
from kube.kubelet.container import all_containers
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.container_stop import ContainerStopper
lazy from kube.cri.programs.rule_syntax import parse_host_images

_MAX_NAMES: Final = 10


class ProgramShutdown:
    def __init__(self, config: ClusterConfig) -> None:
        self.waiting: dict[str, float] = {}
        """The grace period of each pod that is still stopping, by name."""
        self._config = config
        self._graceful_stops: list[asyncio.Task[None]] = []
        self._is_killing = False

    def kill(self) -> None:
        """Ends all grace periods now."""
        self._is_killing = True
        for each in self._graceful_stops:
            each.cancel()

    async def stop_nodes(self, system: ActorSystem, nodes: Collection[KubeletNode]) -> None:
        """Stops the kubelets first, because they would restart the containers, and then the pods."""
        async with AsyncExitStack() as afterwards:
            for node in nodes:
                if node.state is not None:
                    node.state.pre_stop_hooks.outlives_kubelet = True
                    afterwards.push_async_callback(node.state.pre_stop_hooks.aclose)
            afterwards.push_async_callback(self._stop_pods, nodes)
            await system.stop_all(Kubelet)

    async def _stop_pods(self, nodes: Iterable[KubeletNode]) -> None:
        rules = self._config.image_rules
        if self._config.host_images:
            rules = (*rules, *parse_host_images(self._config.host_images))
        async with TaskOwner("shutdown") as tasks:
            stops: list[Coroutine[Any, Any, list[str]]] = []
            for node in nodes if rules else ():
                for pod in node.workers.pods():
                    programs = {each.name for each in all_containers(pod.spec) if has_rule(rules, each.image)}
                    if programs and node.state is not None:
                        stops.append(self._stop_pod(node.state, pod, programs, tasks))
            killed = [name for names in await asyncio.gather(*stops) for name in names]
        self._graceful_stops.clear()
        if killed:
            get_logger(USER).warning(
                f"These containers were killed before they had stopped: {join_names(killed)}.{self._remedy}"
            )

    async def _stop_pod(
        self, node: NodeState, pod: Pod, programs: Collection[str], tasks: TaskOwner
    ) -> list[str]:
        """Returns the names of the containers that were killed."""
        name = f"{pod.metadata.namespace}/{pod.metadata.name}".removeprefix("default/")
        limit = self._config.shutdown_grace_period
        with suppress(RuntimeServiceError):  # the containers end with their node
            status = await node.runtime.pod_status(pod.metadata.uid)
            running = [
                each.id
                for each in status.containers
                if each.name in programs and each.state is ContainerState.RUNNING
            ]
            if running and limit is not None and not self._is_killing:
                self.waiting[name] = min(_compute_remaining_grace(pod, node.clock.now()), limit)
                stop = tasks.start(
                    ContainerStopper(node).stop_all(pod, status, self.waiting[name]), name=name
                )
                self._graceful_stops.append(stop)
                await asyncio.gather(stop, return_exceptions=True)  # its owner logs a failure
                self.waiting.pop(name, None)
            seconds = 0 if self._is_killing else STOP_SECONDS
            await asyncio.gather(*[node.runtime.stop_container(each, seconds) for each in running])
            return [
                f"{name}/{each.name}"
                for each in (await node.runtime.pod_status(pod.metadata.uid)).containers
                if each.id in running and each.exit_code == KILLED_EXIT_CODE
            ]
        return []

    @property
    def _remedy(self) -> str:
        if self._is_killing:
            return ""
        if self._config.shutdown_grace_period is None:
            return f" Pass shutdown_grace_period to give them more than {STOP_SECONDS:g} s."
        return " Let them exit on SIGTERM, or give them a longer grace period."


def _compute_remaining_grace(pod: Pod, now: float) -> float:
    """A deleted pod keeps its deadline. Its timestamp was rounded down to a second."""
    if pod.metadata.deletion_timestamp:
        return max(ceil(to_seconds(pod.metadata.deletion_timestamp) - now), 0)
    return pod.spec.termination_grace_period_seconds or 0


def join_names(names: Collection[str]) -> str:
    text = ", ".join(sorted(names)[:_MAX_NAMES])
    return text if len(names) <= _MAX_NAMES else f"{text} and {len(names) - _MAX_NAMES} more"
