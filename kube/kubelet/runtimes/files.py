"""Builds environment variables and volume contents from API objects. Used for real containers, and for
simulated containers that run a program on the host.

Semantics: ``generateContainerConfig`` of pkg/kubelet/kuberuntime.
"""

from collections.abc import Mapping
from functools import partial
from typing import Generic, TypeVar

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod
from kube.cri.interface import ContainerConfig, PodStatus
from kube.kubelet import events
from kube.kubelet.containers.downward import PodRuntimeInfo
from kube.kubelet.containers.environment import expand_variables_in_all, make_environment_variables
from kube.kubelet.node.runtime_helper import RuntimeHelper
from kube.kubelet.node.state import NodeState
from kube.kubelet.volumes.manager import VolumeManager

V = TypeVar("V", bound=VolumeManager)


class VolumeMountingRuntimeHelper(RuntimeHelper, Generic[V]):
    def __init__(self, node: NodeState, volumes: V) -> None:
        super().__init__(node.runtime, node.images, node.script, node.clock)
        self._node = node
        self._volumes = volumes

    def supports_downward_api_volumes(self) -> bool:
        return True

    def has_volumes(self, uid: str) -> bool:
        return self._volumes.has_pod(uid)

    async def refresh_volumes(self, pod: Pod, status: PodStatus, *, changed: bool) -> float | None:  # noqa: ARG002  # a subclass needs it
        warn = partial(self._node.record_warning, events.pod_reference(pod), events.FAILED_MOUNT_VOLUME)
        return await self._volumes.refresh_projected_volumes(pod, self._node.objects, warn, changed=changed)

    async def remove(self, pod: Pod) -> None:
        self._volumes.forget_pod(pod.metadata.uid)

    async def _resolve_env_command_and_mounts(
        self,
        config: ContainerConfig,
        container: Container,
        facts: PodRuntimeInfo,
        *,
        defaults: Mapping[str, str],
        services: Mapping[str, str],
    ) -> ContainerConfig:
        """Resolves the container's environment, command and mounts."""
        objects = self._node.objects
        from_file = partial(self._volumes.read_env_file_value, facts, objects)
        # The container's ``env`` can refer to the variables in ``services`` with ``$(NAME)``.
        own = await make_environment_variables(container, facts, objects.reader, from_file, services)
        variables = {**services, **defaults, **own}
        return replace(
            config,
            command=expand_variables_in_all(container.command, variables),
            args=expand_variables_in_all(container.args, variables),
            envs=tuple(variables.items()),
            mounts=await self._volumes.set_up_container_mounts(container, facts, variables, objects),
            ports=tuple((port.name, port.container_port) for port in container.ports),
        )

    def _downward_api_inputs(self, pod: Pod, status: PodStatus) -> PodRuntimeInfo:
        """Returns the pod's downward API inputs. A hostNetwork pod gets the node's IP address."""
        node, host_ip = self._node, self._node.config.node_ip
        ips = status.sandbox.ips if status.sandbox is not None else ()
        return PodRuntimeInfo(
            pod,
            ips or (host_ip,),
            host_ip,
            node.node.status.allocatable,
            node.runtime.supports_recursive_read_only,
        )
