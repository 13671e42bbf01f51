"""Runs the operator under test as a local process that replaces the container in its Deployment's pod.

The kubelet runs a placeholder coroutine instead of the operator's container. This keeps the pod's files,
environment variables and ports in place while ``kube shake`` kills and restarts the real operator process.
"""

import asyncio
from collections.abc import Callable
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Final, get_args

from kube.api.types.core_v1 import Container, Pod, Service
from kube.apimachinery import serializer
from kube.base.shell import split_command
from kube.client.kubeconfig import kubeconfig
from kube.cluster.cluster import Cluster
from kube.cri.interface import RuntimeServiceError
from kube.cri.probes import Streams, run_network_probe
from kube.cri.programs.code_variables import loads_code
from kube.cri.programs.rules import IgnorableField, ImageRule
from kube.kubelet.containers.prober import resolve_probe
from kube.sdk.programs.program import PodProgram
from kube.shake.core.installation import OperatorDeployment
from kube.shake.core.report import format_section
from kube.shake.programs import SubprocessProgram
from kube.shake.settings import Command, ShakeSetupError

if TYPE_CHECKING:
    from kube.shake.real_nodes import NodeNetworkAccess

_PROBE_SECONDS: Final = 0.05


class OperatorPod:
    """The operator's pod in one test run.

    The caller must add ``self.rule`` to the cluster's ``programs`` setting.
    """

    def __init__(self, deployed: OperatorDeployment, cluster: Callable[[], Cluster]) -> None:
        self.rule = ImageRule(
            image=deployed.container["image"],
            run=self._run_placeholder_container,
            ignore=get_args(IgnorableField),
        )
        """Replaces the operator's container with a placeholder."""
        self._deployed = deployed
        self._cluster = cluster
        self._pod: asyncio.Future[PodProgram] = asyncio.get_running_loop().create_future()

    async def _run_placeholder_container(self, pod: PodProgram) -> None:
        deployed = self._deployed
        is_own = (pod.namespace, pod.container) == (deployed.namespace, deployed.container["name"])
        if is_own and not self._pod.done():
            self._pod.set_result(pod)
        else:  # this container is not the operator, but uses the same image (an init container, for example)
            spec = (await self._cluster().reader.get(Pod, pod.name, namespace=pod.namespace)).spec
            if any(each.name == pod.container and not each.restart_policy for each in spec.init_containers):
                return
        await asyncio.Event().wait()

    async def create_program(
        self, command: Command, folder: Path, seconds: float, network: NodeNetworkAccess | None
    ) -> SubprocessProgram:
        """Waits until the pod is ready and returns the operator's program. Raises ShakeSetupError on failure."""
        deployed, client = self._deployed, self._cluster().client
        try:
            async with asyncio.timeout(seconds):
                pod = await self._pod
            stored = await client.wait_for(
                Pod, pod.name, _is_ready_after_restart, namespace=pod.namespace, timeout=seconds
            )
            container = serializer.decode(Container, serializer.encode(deployed.container))
            if network is not None:
                services = await client.list(Service, namespace=pod.namespace)
                ports = {port.target_port for each in services for port in each.spec.ports}
                ports |= {port.container_port for each in stored.spec.containers for port in each.ports}
                for port in (each for each in ports if isinstance(each, int)):
                    # The program keeps the pod's port unless an argument names it.
                    await network.publish(pod.port(port), (pod.port(port), port))
            return _OperatorPodProcess(command, folder, pod, container, seconds, network=network)
        except (TimeoutError, RuntimeServiceError) as error:
            why = str(error) or f"the pod of {deployed.workload} does not run"
            raise ShakeSetupError(f"cannot start the operator: {why}") from None


def _is_ready_after_restart(pod: Pod) -> bool:
    # Each run restores a cluster snapshot, which restarts all non-simulated containers. Wait for that
    # restart.
    return all(each.ready and each.restart_count for each in pod.status.container_statuses)


class _OperatorPodProcess(SubprocessProgram):
    def __init__(
        self,
        command: Command,
        folder: Path,
        pod: PodProgram,
        container: Container,
        seconds: float,
        *,
        network: NodeNetworkAccess | None,
    ) -> None:
        assert pod.launch is not None
        self._launch = pod.launch
        words = split_command(command) if isinstance(command, str) else [*map(str, command)]
        # The paths of the operator's image don't exist on this machine.
        variables = {
            name: value
            for name, value in pod.environment.items()
            if not loads_code(name) and name not in ("HOME", "PYTHONPATH", "TMPDIR")
        }
        super().__init__(
            self._launch.command(words),
            folder,
            kubeconfig.load(pod.environment["KUBECONFIG"]),
            {"HOSTNAME": pod.name, **variables},  # some operators find their own pod by it
            prefix=network.build_command_prefix(folder, pod.namespace) if network else (),
        )
        self._network, self._host_port = network, pod.port
        probe = container.readiness_probe
        self._probe = probe and resolve_probe(probe, container)
        self._seconds = seconds
        # Link the volumes mounted under /tmp into the operator's temporary directory, where
        # controller-runtime looks for its serving certificate by default.
        for mount in container.volume_mounts:
            if (path := PurePosixPath(mount.mount_path)).parts[1:2] == ("tmp",) and len(path.parts) > 2:
                link = folder / path.relative_to("/")
                link.parent.mkdir(parents=True, exist_ok=True)
                link.symlink_to(pod.path(mount.mount_path))

    async def start(self) -> None:
        """Starts the operator's process. On the first start, also waits until its readiness probe succeeds,
        so that its webhooks are up.
        """
        await super().start()
        self._launch.adopt(self.pid)
        probe, self._probe = self._probe, None
        now = asyncio.get_running_loop().time
        deadline = now() + self._seconds
        while probe is not None and self.exit_reason() is None:
            is_ready, output = await run_network_probe(probe, "127.0.0.1", self._dial)
            if is_ready:
                return
            if now() > deadline:
                log = format_section("The operator's log", self.read_output_tail().splitlines()[-8:])
                raise ShakeSetupError(
                    f"the operator's readiness probe fails for {self._seconds:g} s: {output}{log}"
                )
            await asyncio.sleep(_PROBE_SECONDS)

    async def _dial(self, _host: str, port: int) -> Streams:
        if self._network is not None:
            return await self._network.dial((self._host_port(port), port))
        if (address := await self._launch.address(port)) is None:
            raise RuntimeServiceError(f"the operator is not listening on port {port}")
        return await asyncio.open_connection(*address)
