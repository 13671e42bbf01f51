"""The probes of simulated containers, whose results come from the pod's annotations."""

from collections.abc import Mapping
from functools import partial

from kube.api.types.core_v1 import Probe
from kube.base.clock import Clock
from kube.cri.interface import ContainerState, NotFoundError
from kube.cri.simulated.behaviour import has_readiness_annotation
from kube.cri.simulated.pod import SimulatedContainer
from kube.cri.simulated.runtime import SimulatedRuntime


class SimulatedProbes:
    """Answers the probes of containers on a simulated node. Implements ProbeRunner."""

    def __init__(self, runtime: SimulatedRuntime, clock: Clock) -> None:
        self._runtime = runtime
        self._clock = clock

    def has_simulated_readiness(self, annotations: Mapping[str, str], container: str) -> bool:
        return has_readiness_annotation(annotations, container)

    async def probe(self, kind: str, container_id: str, pod_ip: str, probe: Probe) -> tuple[bool, str]:
        try:
            container = self._runtime.get_container(container_id)
        except NotFoundError:
            return False, "the container is not running"
        if container.status.state is not ContainerState.RUNNING:
            return False, "the container is not running"
        if container.config is not None:
            return await self._probe_host_program(container, pod_ip, probe)
        age, behaviour = self._clock.now() - container.status.started_at, container.behaviour
        match kind:
            case "Liveness":
                good = age < behaviour.live_until and behaviour.liveness.value_at(age)
            case "Startup":
                good = age >= behaviour.started_after and behaviour.startup.value_at(age)
            case _:
                good = age >= behaviour.ready_after and behaviour.readiness.value_at(age)
        return (True, "") if good else (False, "the annotations of the simulated pod make the probe fail")

    async def _probe_host_program(
        self, container: SimulatedContainer, pod_ip: str, probe: Probe
    ) -> tuple[bool, str]:
        from kube.cri.probes import run_exec_probe, run_network_probe  # noqa: PLC0415  # lazy import: most clusters run no host programs

        if probe.exec is not None:
            return await run_exec_probe(probe, self._runtime, container.status.id)
        return await run_network_probe(
            probe, pod_ip, partial(self._runtime.dial_pod, container.pod.sandbox.uid)
        )
