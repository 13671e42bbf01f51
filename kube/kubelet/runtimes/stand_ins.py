"""Connects the coroutines and the ``address`` rules of a real node, which run outside of the pod's network."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from kube.api.types.core_v1 import Container, Pod, Service
from kube.client.typed import TypedClient
from kube.cri.interface import ContainerConfig, Image, ImageSpec
from kube.cri.programs.network import find_target_ports
from kube.cri.programs.references import is_host_program_image
from kube.cri.programs.runner import HostProgramRunner
from kube.cri.programs.running import ProgramPod
from kube.cri.simulated.companions import mark_as_companion
from kube.cri.simulated.images import is_nonexistent_image
from kube.kubelet.container import all_containers
from kube.kubelet.containers.downward import PodRuntimeInfo
from kube.kubelet.containers.service_environment import MASTER, build_env_vars_for_service
from kube.kubelet.runtimes.programs import MAX_SERVICE_LINKS
from kube.kubelet.runtimes.real import RealContainerRuntimeHelper


class StandInRuntimeHelper(RealContainerRuntimeHelper):
    """The helper of the runtime ``process``."""

    def __init__(
        self,
        *arguments: Any,
        client: TypedClient,
        programs: HostProgramRunner | None,
        has_companions: bool = False,
        **options: Any,
    ) -> None:
        """``has_companions`` means that a container without a rule is simulated, and does not fail to pull."""
        assert programs is not None
        super().__init__(*arguments, client=client, programs=programs, **options)
        self._service_client = client
        self._runner = programs
        self._has_companions = has_companions

    def _is_companion(self, image: str) -> bool:
        return self._has_companions and not (
            self._runner.needs_program(image) or is_host_program_image(image)
        )

    async def pull_image(self, pod: Pod, spec: ImageSpec) -> Image:
        if self._is_companion(spec.image) and not is_nonexistent_image(spec.image):
            return Image(id=spec.image)
        return await super().pull_image(pod, spec)

    async def _resolve_env_command_and_mounts(
        self,
        config: ContainerConfig,
        container: Container,
        facts: PodRuntimeInfo,
        *,
        defaults: Mapping[str, str],
        services: Mapping[str, str],
    ) -> ContainerConfig:
        pod, rule = facts.pod, self._runner.find_image_rule(container.image)
        if self._is_companion(container.image):
            config = mark_as_companion(config)
        ports: list[int] = []
        if rule is not None and not rule.is_process:
            found = (await self._service_client.list(Service, namespace=pod.metadata.namespace)).items
            ports = _list_undeclared_ports(pod, container, found)
            if rule.run is not None:
                services = _link_services(self._runner, pod, found)
        config = await super()._resolve_env_command_and_mounts(
            config, container, facts, defaults=defaults, services=services
        )
        return replace(config, ports=(*config.ports, *(("", port) for port in ports)))

    async def remove(self, pod: Pod) -> None:
        self._runner.remove_pod(pod.metadata.uid)  # its listeners exist even if no container has started
        self._runner.logs.remove_pod(pod.metadata.uid)  # it may have run on a simulated node before
        await super().remove(pod)


def _list_undeclared_ports(pod: Pod, container: Container, services: Sequence[Service]) -> list[int]:
    """Returns the ports that the container's probes use, and for a pod's only container those of its Services."""
    used = set(_iter_probed_ports(container))
    if len(pod.spec.containers) == 1:
        used.update(port for each in services for port in find_target_ports(each, pod).values())
    declared = {port.container_port for each in all_containers(pod.spec) for port in each.ports}
    return sorted(used - declared)


def _iter_probed_ports(container: Container) -> Iterator[int]:
    for probe in filter(None, (container.startup_probe, container.readiness_probe, container.liveness_probe)):
        for action in (probe.http_get, probe.tcp_socket, probe.grpc):
            if action is not None and isinstance(action.port, int):
                yield action.port


def _link_services(programs: HostProgramRunner, pod: Pod, services: Sequence[Service]) -> dict[str, str]:
    """Returns the Services' variables with local addresses. A cluster IP would lead to the host's network."""
    linked = [
        each
        for each in services
        if each.spec.cluster_ip not in ("", "None")
        and (each.metadata.namespace, each.metadata.name) != MASTER
    ]
    if pod.spec.enable_service_links is False or len(linked) > MAX_SERVICE_LINKS:
        return {}
    uid = pod.metadata.uid
    if uid not in programs.pods:
        programs.add_pod(ProgramPod(uid, pod.metadata.namespace))
    variables: dict[str, str] = {}
    for service in linked:
        addresses = [
            (port, *address)
            for port in service.spec.ports
            if port.protocol == "TCP"
            and (address := programs.network.link_service(programs.pods[uid], service, port.port))
        ]
        variables |= build_env_vars_for_service(service.metadata.name, addresses)
    return variables
