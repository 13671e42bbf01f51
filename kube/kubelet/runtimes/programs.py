"""The runtime helper for simulated nodes on which some containers run a real program on the host."""

from collections.abc import Collection, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod, Service
from kube.client.typed import TypedClient
from kube.cri.interface import (
    NO_STATUS,
    ContainerConfig,
    ContainerState,
    ContainerStatus,
    Mount,
    PodStatus,
    RuntimeServiceError,
)
from kube.cri.linux import LinuxContainerConfig
from kube.cri.programs.entry_points import check_references
from kube.cri.programs.file_names import symlink_renamed_file_mounts
from kube.cri.programs.network import find_target_ports
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.programs.running import ProgramPod
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.cri.simulated.companions import find_container_rule, is_companion, mark_as_companion
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.kubelet import events
from kube.kubelet.container import VolumeError, all_containers
from kube.kubelet.containers.hooks import HandlerRunner
from kube.kubelet.containers.linux_resources import build_linux_container_resources
from kube.kubelet.containers.network import kernel_hostname
from kube.kubelet.containers.service_environment import MASTER, build_env_vars_for_service
from kube.kubelet.containers.termination import MAX_LOG_LINES, format_log_tail, read_termination_message
from kube.kubelet.node.state import NodeState
from kube.kubelet.programs.refusals import waits_for_services
from kube.kubelet.programs.unsupported_event import UnsupportedFieldReporter
from kube.kubelet.programs.volumes import HostProgramVolumeManager
from kube.kubelet.runtimes.files import VolumeMountingRuntimeHelper

MAX_SERVICE_LINKS: Final = 50
"""Coroutines in a namespace with more Services get no variables for them, because each needs a listener."""
_VOLUMES_RESTORED: Final = "VolumesRestored"


class HostProcessRuntimeHelper(VolumeMountingRuntimeHelper[HostProgramVolumeManager]):
    def __init__(
        self,
        programs: HostProgramRunner,
        runtime: SimulatedRuntime,
        volumes: HostProgramVolumeManager,
        client: TypedClient,
        node: NodeState,
    ) -> None:
        super().__init__(node, volumes)
        self._programs = programs
        self._simulated = runtime
        self._client = client
        self._unsupported = UnsupportedFieldReporter(programs, node, has_containers=False)

    # Pods

    async def run_sandbox(self, pod: Pod, attempt: int) -> str | None:
        if not any(self._programs.has_rule(each.image) for each in all_containers(pod.spec)):
            return await super().run_sandbox(pod, attempt)
        await self._volumes.set_up_all_volumes(self._downward_api_inputs(pod, NO_STATUS), self._node.objects)
        await super().run_sandbox(pod, attempt)
        return None  # the programs need the pod's IPs

    def _ensure_program_pod(self, pod: Pod, ips: tuple[str, ...]) -> ProgramPod:
        uid = pod.metadata.uid
        if uid not in self._programs.pods:
            record = partial(self._record_event, pod)
            self._programs.add_pod(ProgramPod(uid, pod.metadata.namespace, pod, ips, record_event=record))
        return self._programs.pods[uid]

    def _record_event(self, pod: Pod, container: str, reason: str, message: str, is_warning: bool) -> None:
        record = self._node.record_warning if is_warning else self._node.record_event
        record(events.pod_reference(pod, events.container_field_path(pod.spec, container)), reason, message)

    async def refresh_volumes(self, pod: Pod, status: PodStatus, *, changed: bool) -> float | None:
        try:
            await self._restore_volumes(pod)
        except (VolumeError, OSError, ValueError) as error:
            self._node.record_warning(events.pod_reference(pod), events.FAILED_MOUNT_VOLUME, str(error))
        return await super().refresh_volumes(pod, status, changed=changed)

    async def _restore_volumes(self, pod: Pod) -> None:
        uid = pod.metadata.uid
        if names := await self._volumes.restore_volumes(uid, self._node.objects):
            await self._programs.on_volumes_restored(uid)
            message = (
                f"The files of {', '.join(names)} were removed from the host, so these volumes were set up again. "
                "Anything that the pod had written there is lost."
            )
            self._node.record_warning(events.pod_reference(pod), _VOLUMES_RESTORED, message)

    def on_pod_terminated(self, pod: Pod) -> None:
        """Only the logs stay, as after upstream's ``SyncTerminatedPod``."""
        uid = pod.metadata.uid
        self._simulated.release_programs(uid, partial(self._read_termination_message, pod))
        self._volumes.forget_pod(uid)
        self._unsupported.forget_pod(uid)
        self._programs.admission.forget_pod(uid)
        self._programs.directories.remove_pod(uid)

    async def remove(self, pod: Pod) -> None:
        await super().remove(pod)
        self._programs.logs.remove_pod(pod.metadata.uid)  # after a restart, it has logs but no sandbox

    # Containers

    def begin_container_start(self, pod: Pod, container: Container) -> str:
        rule = self._programs.find_image_rule(container.image)
        if rule is None or not rule.is_process or self._programs.network.is_virtual:
            return ""
        return self._admit_process(self._programs.admission, pod.metadata.uid)

    def end_container_start(self, pod: Pod) -> None:
        self._programs.admission.finish_start(pod.metadata.uid)
        if (program_pod := self._programs.pods.get(pod.metadata.uid)) is not None:
            program_pod.is_starting_container = False

    async def add_env_mounts_and_limits(
        self, config: ContainerConfig, container: Container, pod: Pod, status: PodStatus
    ) -> ContainerConfig:
        config = await super().add_env_mounts_and_limits(config, container, pod, status)
        if self._needs_to_wait(pod, container):
            config = mark_as_companion(config)
        rule = find_container_rule(self._programs, config)
        if rule is None:
            if container in pod.spec.init_containers:
                self._unsupported.check(pod, container, ())
            return config
        facts = self._downward_api_inputs(pod, status)
        program_pod = self._ensure_program_pod(pod, facts.pod_ips)
        program_pod.is_starting_container = True
        await self._restore_volumes(pod)
        if rule.is_process:
            config = replace(
                config, linux=LinuxContainerConfig(build_linux_container_resources(pod, container, 0))
            )
        if rule.is_process:
            program_pod.target_ports = await self._list_target_ports(pod)
        gaps = await self._list_cluster_gaps(pod)
        services = await self._list_linked_services(pod)
        if not rule.is_process and len(services) > MAX_SERVICE_LINKS:
            services = ()
            gaps.append(
                f"there are no variables for Services, because the namespace has more than {MAX_SERVICE_LINKS}: "
                "call pod.address, and set enableServiceLinks to false"
            )
        config = await self._resolve_env_command_and_mounts(
            config,
            container,
            facts,
            defaults={"HOSTNAME": kernel_hostname(pod, self._node.config.cluster_domain)},
            services=self._build_service_env_vars(program_pod, services),
        )
        if rule.host_image:
            config = replace(config, mounts=(*config.mounts, *self._volumes.mount_host_paths(container, pod)))
        check_references(rule, dict(config.envs))
        self._unsupported.check(pod, container, config.envs)
        if rule.is_process and not self._programs.network.is_virtual:
            await self._programs.check_mounts(rule, config, pod)
        if rule.address:
            program_pod.target = rule.target
        self._unsupported.report(pod, gaps)
        folder = self._programs.directories.ensure_pod_dir(pod.metadata.uid)
        config = symlink_renamed_file_mounts(config, folder)
        message = folder / f"{container.name}.{config.attempt}.message"
        if not is_companion(config) and self._programs.find_image_rule(container.image) != rule:
            raise RuntimeServiceError(f"the rule for {container.image} has just changed")
        return replace(
            config, mounts=(*config.mounts, Mount(container.termination_message_path, str(message)))
        )

    async def create_container(
        self, sandbox_id: str, config: ContainerConfig, pod: Pod, status: PodStatus
    ) -> str:
        if find_container_rule(self._programs, config) is None:
            return await super().create_container(sandbox_id, config, pod, status)
        return await self._runtime.create_container(sandbox_id, config, self._build_sandbox_config(pod, 0))

    def _needs_to_wait(self, pod: Pod, container: Container) -> bool:
        has_rule = self._programs.has_rule
        return (
            waits_for_services(pod.spec, container)
            and not has_rule(container.image)
            and any(has_rule(each.image) for each in all_containers(pod.spec))
        )

    async def _list_cluster_gaps(self, pod: Pod) -> list[str]:
        volumes = sorted(self._volumes.substituted.get(pod.metadata.uid, ()))
        return [
            *await self._programs.network.list_unsupported(pod),
            *(
                f"a directory of the cluster replaces the storage of the PersistentVolume {name}"
                for name in volumes
            ),
        ]

    async def _list_target_ports(self, pod: Pod) -> frozenset[int]:
        services = await self._client.list(Service, namespace=pod.metadata.namespace)
        return frozenset(port for each in services for port in find_target_ports(each, pod).values())

    async def _list_linked_services(self, pod: Pod) -> Sequence[Service]:
        if pod.spec.enable_service_links is False:
            return ()
        return [
            each
            for each in await self._client.list(Service, namespace=pod.metadata.namespace)
            if each.spec.cluster_ip not in ("", "None")
            and (each.metadata.namespace, each.metadata.name) != MASTER
        ]

    def _build_service_env_vars(self, pod: ProgramPod, services: Sequence[Service]) -> dict[str, str]:
        variables: dict[str, str] = {}
        for service in services:
            addresses = [
                (port, *address)
                for port in service.spec.ports
                if port.protocol == "TCP"
                and (address := self._programs.network.link_service(pod, service, port.port))
            ]
            variables |= build_env_vars_for_service(service.metadata.name, addresses)
        return variables

    def _find_hook_runner(self, pod: Pod, container_id: str) -> HandlerRunner | None:
        if not container_id.startswith(PROGRAM_ID_PREFIX):
            return None
        return HandlerRunner(
            self._runtime, partial(self._simulated.dial_pod, pod.metadata.uid), self._clock.sleep
        )

    # The status

    def add_kubelet_fields_to_status(self, pod: Pod, status: PodStatus, hooked: Collection[str]) -> PodStatus:
        containers = list(status.containers)
        for index, each in enumerate(containers):
            if each.state is ContainerState.EXITED and self._simulated.has_program(each.id):
                containers[index] = replace(each, message=self._read_termination_message(pod, each))
            elif each.id in hooked:
                containers[index] = replace(each, state=ContainerState.CREATED)
        return replace(status, containers=tuple(containers))

    def _read_termination_message(self, pod: Pod, status: ContainerStatus) -> str:
        policy = next(
            each.termination_message_policy for each in all_containers(pod.spec) if each.name == status.name
        )
        config = self._simulated.get_container(status.id).config
        assert config is not None
        path = Path(config.mounts[-1].host_path)  # add_env_mounts_and_limits puts it last
        message = read_termination_message(path, policy, status)
        uses_log = not message and policy == "FallbackToLogsOnError" and status.exit_code
        log = self._programs.logs.open(status.id) if uses_log else None
        if log is None:
            return message or status.message
        with closing(log):
            lines = log.available_line_range()[-MAX_LOG_LINES:]
            return format_log_tail(log.read_line(number).text for number in lines) or status.message
