"""The runtime helper for simulated nodes on which some containers run a real program on the host."""

from kube.api.types.core_v1 import Container, Pod
from kube.client.typed import TypedClient
from kube.cri.interface import ContainerConfig, PodStatus
from kube.cri.programs.file_names import symlink_renamed_file_mounts
from kube.cri.programs.runner import HostProgramRunner
from kube.kubelet.node.state import NodeState
from kube.kubelet.objects.manager import ReferencedObjectReader
from kube.kubelet.runtimes.files import VolumeMountingRuntimeHelper
from kube.kubelet.volumes.manager import HostProgramVolumeManager, InMemoryVolumeStorage


class HostProcessRuntimeHelper(VolumeMountingRuntimeHelper[HostProgramVolumeManager]):
    def __init__(
        self,
        programs: HostProgramRunner,
        client: TypedClient,
        reader: ReferencedObjectReader,
        node: NodeState,
    ) -> None:
        super().__init__(
            node,
            HostProgramVolumeManager(
                programs.ensure_pod_dir, InMemoryVolumeStorage(programs.pod_tmpfs_dir), client, reader
            ),
        )
        self._programs = programs

    async def add_env_mounts_and_limits(
        self, config: ContainerConfig, container: Container, pod: Pod, status: PodStatus
    ) -> ContainerConfig:
        config = await super().add_env_mounts_and_limits(config, container, pod, status)
        if self._programs.find_image_rule(container.image) is None:
            return config
        defaults = {"HOSTNAME": pod.spec.hostname or pod.metadata.name}  # real runtimes also set HOSTNAME
        config = await self._resolve_env_command_and_mounts(
            config, container, self._downward_api_inputs(pod, status), defaults=defaults, services={}
        )
        return symlink_renamed_file_mounts(config, self._programs.ensure_pod_dir(pod.metadata.uid))
