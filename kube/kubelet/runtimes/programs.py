"""The runtime helper for simulated containers, some of which run a host program."""

from kube.api.types.core_v1 import Container, Pod
from kube.client.typed import TypedClient
from kube.cri.interface import ContainerConfig, PodStatus
from kube.cri.programs.file_names import with_file_names
from kube.cri.programs.runner import HostPrograms
from kube.kubelet.node.state import NodeState
from kube.kubelet.objects.manager import ObjectReader
from kube.kubelet.runtimes.files import FilesHelper
from kube.kubelet.volumes.manager import Memory, ProgramVolumes


class ProgramHelper(FilesHelper[ProgramVolumes]):
    def __init__(
        self, programs: HostPrograms, client: TypedClient, reader: ObjectReader, node: NodeState
    ) -> None:
        super().__init__(
            node, ProgramVolumes(programs.folder, Memory(programs.memory_folder), client, reader)
        )
        self._programs = programs

    async def complete_config(
        self, config: ContainerConfig, container: Container, pod: Pod, status: PodStatus
    ) -> ContainerConfig:
        config = await super().complete_config(config, container, pod, status)
        if self._programs.rule(container.image) is None:
            return config
        defaults = {"HOSTNAME": pod.spec.hostname or pod.metadata.name}  # real runtimes set it themselves
        config = await self._resolved(
            config, container, self._facts(pod, status), defaults=defaults, services={}
        )
        return with_file_names(config, self._programs.folder(pod.metadata.uid))
