"""Simulates logs, exec and resource usage for pods that are managed by KWOK Stages. No container runtime runs
these pods.

A pod's state is read from its API status. Its annotations define its log output, command output and resource
usage.
"""

import random
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, ContainerStateRunning, Pod
from kube.api.types.core_v1 import ContainerState as ApiState
from kube.api.types.core_v1 import ContainerStatus as ApiStatus
from kube.apimachinery.time import Time, to_seconds
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.cri.interface import (
    ContainerState,
    ContainerStatus,
    PodSandboxConfig,
    PodSandboxStatus,
    RuntimeNotFoundError,
    RuntimeServiceError,
    SandboxState,
)
from kube.cri.simulated.behaviour import (
    BehaviourError,
    ContainerRunBehaviour,
    default_behaviour,
    resolve_behaviour,
)
from kube.cri.simulated.files import list_empty_volumes
from kube.cri.simulated.pod import After, SimulatedContainer, SimulatedPod
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.cri.simulated.stats import build_sandbox_stats
from kube.cri.stats import PodSandboxStats
from kube.kubelet.container import find_container_status
from kube.kubelet.node.runtime_helper import iter_simulated_mounts

_POLL_SECONDS: Final = 1.0
"""How often the reader of a log checks whether the container still runs."""


class KwokPodRuntime(SimulatedRuntime):
    """A runtime for pods driven by KWOK Stages. A container ID consists of the pod UID and the container name."""

    def __init__(
        self, clock: Clock, after: After, rng: SeededRandom, pods: Callable[[], Iterable[Pod]]
    ) -> None:
        """``pods`` returns the pods on the node."""
        super().__init__(clock, after, rng)
        self._list_node_pods = pods

    def pods(self) -> Iterable[Pod]:
        """Returns the node's pods, with missing container statuses and IDs filled in."""
        return [_fill_container_statuses(pod) for pod in self._list_node_pods()]

    def find(self, namespace: str, name: str) -> Pod | None:
        for pod in self._list_node_pods():
            if (pod.metadata.namespace, pod.metadata.name) == (namespace, name):
                return _fill_container_statuses(pod)
        return None

    def iter_container_probers(self) -> tuple[()]:
        return ()

    def get_container(self, container_id: str) -> SimulatedContainer:
        uid, _, name = container_id.partition("/")
        for pod in self.pods():
            if pod.metadata.uid != uid:
                continue
            for container, status in _started_containers(pod):
                if container.name == name:
                    return SimulatedContainer(
                        _build_sandbox(pod), status, _container_behaviour(pod, container, status)
                    )
        raise RuntimeNotFoundError(f"there is no container {container_id}")

    async def sleep_until_exit(self, container: SimulatedContainer, seconds: float) -> None:
        await self._clock.sleep(min(seconds, _POLL_SECONDS))
        try:
            container.status = self.get_container(container.status.id).status
        except RuntimeNotFoundError:  # the pod was deleted
            container.status = replace(container.status, finished_at=self._clock.now())

    async def list_pod_sandbox_stats(self) -> tuple[PodSandboxStats, ...]:
        now = self._clock.now()
        return tuple(
            build_sandbox_stats(
                pod.metadata.uid,
                pod.metadata.uid,
                [
                    (status, _container_behaviour_if_valid(pod, container, status))
                    for container, status in _started_containers(pod)
                ],
                now,
            )
            for pod in self.pods()
        )


def _fill_container_statuses(pod: Pod) -> Pod:
    """Fills in container IDs and the statuses of running containers, which the status template of a KWOK
    Stage may omit.
    """
    known, since = pod.status, pod.status.start_time or pod.metadata.creation_timestamp
    statuses = []
    for container in pod.spec.containers:
        status = find_container_status(known.container_statuses, container.name)
        if status is None and known.phase == "Running":
            running = ApiState(running=ContainerStateRunning(started_at=since))
            status = ApiStatus(name=container.name, image=container.image, state=running)
        if status is not None:
            statuses.append(_set_container_id(status, pod.metadata.uid))
    of_init = tuple(_set_container_id(each, pod.metadata.uid) for each in known.init_container_statuses)
    shown = replace(known, container_statuses=tuple(statuses), init_container_statuses=of_init)
    return replace(pod, status=shown)


def _set_container_id(status: ApiStatus, uid: str) -> ApiStatus:
    container_id, state = f"kwok://{uid}/{status.name}", status.state
    if state.terminated is not None:
        state = replace(state, terminated=replace(state.terminated, container_id=container_id))
    return replace(status, container_id=container_id, state=state)


def _started_containers(pod: Pod) -> Iterator[tuple[Container, ContainerStatus]]:
    """Yields the running and exited containers with their runtime statuses."""
    since = pod.status.start_time or pod.metadata.creation_timestamp
    known = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        status = find_container_status(known, container.name)
        state = None if status is None else status.state.running or status.state.terminated
        if status is None or state is None:
            continue
        started, ended = _unix_seconds_or_zero(state.started_at or since), status.state.terminated
        yield (
            container,
            ContainerStatus(
                id=status.container_id.partition("://")[2],
                name=container.name,
                attempt=status.restart_count,
                state=ContainerState.RUNNING if ended is None else ContainerState.EXITED,
                created_at=started,
                image=container.image,
                image_ref=status.image_id,
                started_at=started,
                finished_at=0.0 if ended is None else _unix_seconds_or_zero(ended.finished_at) or started,
            ),
        )


def _unix_seconds_or_zero(time: Time | None) -> float:
    return 0.0 if time is None else to_seconds(time)


def _build_sandbox(pod: Pod) -> SimulatedPod:
    uid, metadata = pod.metadata.uid, pod.metadata
    status = PodSandboxStatus(id=uid, uid=uid, attempt=0, state=SandboxState.READY, created_at=0.0)
    return SimulatedPod(status, PodSandboxConfig(name=metadata.name, uid=uid, namespace=metadata.namespace))


def _container_behaviour_if_valid(
    pod: Pod, container: Container, status: ContainerStatus
) -> ContainerRunBehaviour | None:
    """Returns the simulated behaviour that the pod's annotations define for the container, or None if an
    annotation is invalid.
    """
    with suppress(RuntimeServiceError):
        return _container_behaviour(pod, container, status)
    return None


def _container_behaviour(pod: Pod, container: Container, status: ContainerStatus) -> ContainerRunBehaviour:
    """Returns the container's simulated behaviour, as defined by the pod's annotations. The result is
    deterministic. Raises RuntimeServiceError if an annotation is invalid.
    """
    kind = "init" if container in pod.spec.init_containers else ""
    variables = tuple((each.name, each.value) for each in container.env)
    command = (*container.command, *container.args)
    files = list_empty_volumes(iter_simulated_mounts(pod, container))
    default = default_behaviour(kind, pod.spec.restart_policy, command, variables, files)
    rng = random.Random(status.id)
    try:
        return resolve_behaviour(
            pod.metadata.annotations,
            container.name,
            status.attempt,
            default,
            rng,
            who=pod.metadata.name,
        )
    except BehaviourError as error:
        raise RuntimeServiceError(str(error)) from None
