"""Stops the pods that run the user's code when their cluster stops, on every kind of node, and stores how they ended."""

from collections.abc import Collection, Iterable
from contextlib import AsyncExitStack, suppress
from math import ceil, inf
from typing import Final

from msgspec.structs import replace

from kube.actors.node.kubelet import Kubelet
from kube.actors.node.machine import KubeletNode, SimulatedNode
from kube.actors.runtime.system import ActorSystem
from kube.api.helpers.pods import is_phase_terminal
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError
from kube.apimachinery.time import to_seconds
from kube.base.concurrency.host_tasks import STOP_SECONDS
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import USER, get_logger
from kube.base.process.exit_codes import KILLED_EXIT_CODE
from kube.base.unpatched import asyncio
from kube.cluster.config import ClusterConfig
from kube.cri.interface import ContainerState, ContainerStatus, PodStatus, RuntimeServiceError
from kube.cri.programs.references import RUNTIME as PROCESS
from kube.cri.programs.rules import has_rule
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.kubelet.node.state import NodeState
from kube.kubelet.pods.container_stop import ContainerStopper
from kube.kubelet.pods.worker import PodWorker
lazy from kube.cri.programs.rule_syntax import parse_host_images

_RECORD_SECONDS: Final = 30.0
"""Limits the write of a pod's last status, because the store may have no quorum."""
_MAX_NAMES: Final = 10


class ProgramShutdown:
    def __init__(self, config: ClusterConfig) -> None:
        self.waiting: dict[str, float] = {}
        """The grace period of each pod that is still stopping, by name."""
        self._config = config
        self._graceful_stops: list[asyncio.Task[None]] = []
        self._is_killing = False
        self._limit = config.shutdown_grace_period
        if self._limit is None and config.has_lasting_store:
            self._limit = inf
        self._killed: list[str] = []
        self._unrecorded: dict[str, str] = {}
        """Why a pod's last status could not be stored, by the pod's name."""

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
            afterwards.push_async_callback(self._stop_pods, system, nodes)
            await system.stop_all(Kubelet)

    async def _stop_pods(self, system: ActorSystem, nodes: Iterable[KubeletNode]) -> None:
        records = self._config.has_lasting_store and system.failure is None
        async with TaskOwner("shutdown") as tasks:
            stops = [
                self._stop_pod(node, worker, tasks, records=records)
                for node in nodes
                if node.nodes.programs is not None or not isinstance(node, SimulatedNode)
                for worker in node.workers.values()
                if not is_phase_terminal(worker.pod.status.phase)
            ]
            await asyncio.gather(*stops)
        self._graceful_stops.clear()
        if self._killed:
            get_logger(USER).warning(
                f"These containers were killed before they had stopped: {join_names(self._killed)}.{self._remedy}"
            )
        if self._unrecorded:
            get_logger(USER).warning(
                f"The exits of these pods could not be stored, so they may run again: {join_names(self._unrecorded)}.",
                reason=min(self._unrecorded.values()),
            )

    def _runs_code(self, node: KubeletNode, state: NodeState, container: ContainerStatus) -> bool:
        """A pulled image gets a grace period only if its data lasts."""
        if isinstance(node, SimulatedNode):
            return container.id.startswith(PROGRAM_ID_PREFIX)
        if self._config.has_lasting_store or state.runtime.name == PROCESS:
            return True
        rules = (*self._config.image_rules, *parse_host_images(self._config.host_images))
        return has_rule(rules, container.user_specified_image)

    async def _stop_pod(
        self, node: KubeletNode, worker: PodWorker, tasks: TaskOwner, *, records: bool
    ) -> None:
        state, pod = node.state, worker.pod
        if state is None:
            return
        name = f"{pod.metadata.namespace}/{pod.metadata.name}".removeprefix("default/")
        with suppress(RuntimeServiceError):  # the containers end with their node
            status = await state.runtime.pod_status(pod.metadata.uid)
            own = [each for each in status.containers if self._runs_code(node, state, each)]
            # Stopping a simulated container, or one that has not started, would invent an exit code.
            running = tuple(each for each in own if each.state is ContainerState.RUNNING)
            if running:
                await self._stop_containers(state, pod, name, replace(status, containers=running), tasks)
            if own and records:
                await self._record_exits(worker, name, was_interrupted=bool(running))

    async def _stop_containers(
        self, node: NodeState, pod: Pod, name: str, running: PodStatus, tasks: TaskOwner
    ) -> None:
        if self._limit is not None and not self._is_killing:
            self.waiting[name] = min(_compute_remaining_grace(pod, node.clock.now()), self._limit)
            stop = tasks.start(ContainerStopper(node).stop_all(pod, running, self.waiting[name]), name=name)
            self._graceful_stops.append(stop)
            await asyncio.gather(stop, return_exceptions=True)  # its owner logs a failure
            self.waiting.pop(name, None)
        ids = [each.id for each in running.containers]
        seconds = 0 if self._is_killing else STOP_SECONDS
        await asyncio.gather(*[node.runtime.stop_container(each, seconds) for each in ids])
        for each in (await node.runtime.pod_status(pod.metadata.uid)).containers:
            if each.id in ids and each.exit_code == KILLED_EXIT_CODE:
                self._killed.append(f"{name}/{each.name}")

    async def _record_exits(self, worker: PodWorker, name: str, *, was_interrupted: bool) -> None:
        try:
            async with asyncio.timeout(_RECORD_SECONDS):
                await worker.record_node_shutdown(was_interrupted=was_interrupted)
        except ApiError as error:
            self._unrecorded[name] = error.message
        except TimeoutError:
            self._unrecorded[name] = "the API server did not respond"

    @property
    def _remedy(self) -> str:
        if self._is_killing:
            return ""
        if self._limit is None:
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
