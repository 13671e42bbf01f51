"""The probes of simulated containers, whose results come from the pod's annotations and the probe's command."""

from collections.abc import Coroutine, Mapping
from functools import partial
from typing import Any

from kube.api.types.core_v1 import Probe
from kube.base.clock import Clock, SteadyWallClock
from kube.cri.interface import ContainerState, RuntimeNotFoundError, RuntimeServiceError
from kube.cri.simulated.behaviour import ALWAYS_TRUE, has_readiness_annotation
from kube.cri.simulated.pod import SimulatedContainer
from kube.cri.simulated.runtime import SimulatedRuntime
lazy from kube.cri.probes import run_exec_probe, run_network_probe
lazy from kube.cri.simulated import exec_commands


class SimulatedProbes:
    """Answers the probes of containers on a simulated node. Implements ProbeRunner."""

    def __init__(self, runtime: SimulatedRuntime, clock: Clock) -> None:
        self._runtime = runtime
        self._clock = SteadyWallClock(clock)

    def has_simulated_readiness(self, annotations: Mapping[str, str], container: str) -> bool:
        return has_readiness_annotation(annotations, container)

    def probe(
        self, kind: str, container_id: str, pod_ip: str, probe: Probe
    ) -> tuple[bool, str] | Coroutine[Any, Any, tuple[bool, str]] | None:
        try:
            container = self._runtime.get_container(container_id)
        except RuntimeNotFoundError:
            return None
        if container.status.state is not ContainerState.RUNNING:
            return None
        if container.config is not None:
            return self._probe_host_program(container, pod_ip, probe)
        if container.steady_start is None:
            container.steady_start = self._clock.convert_past(container.status.started_at)
        age, behaviour = self._clock.now() - container.steady_start, container.behaviour
        match kind:
            case "Liveness":
                may_pass, results = age < behaviour.live_until, behaviour.liveness
            case "Startup":
                may_pass, results = age >= behaviour.started_after, behaviour.startup
            case _:
                may_pass, results = age >= behaviour.ready_after, behaviour.readiness
        is_scripted = results is not ALWAYS_TRUE
        if not may_pass or (is_scripted and not results.value_at(age)):
            return False, "the annotations of the simulated pod make the probe fail"
        return (True, "") if is_scripted else _interpret_probe(container, probe)

    async def _probe_host_program(
        self, container: SimulatedContainer, pod_ip: str, probe: Probe
    ) -> tuple[bool, str]:
        if probe.exec is not None:
            return await run_exec_probe(probe, self._runtime, container.status.id)
        return await run_network_probe(
            probe, pod_ip, partial(self._runtime.dial_pod, container.pod.sandbox.uid)
        )


def _interpret_probe(container: SimulatedContainer, probe: Probe) -> tuple[bool, str]:
    """A probe passes unless the manifest shows that it can't. Raises RuntimeServiceError for a port name that
    the container lacks: a kubelet discards such a probe's result, so it neither passes nor restarts anything.
    """
    action = probe.http_get or probe.tcp_socket
    if action is not None and isinstance(action.port, str) and not action.port.isdecimal():
        raise RuntimeServiceError(f'couldn\'t find port: "{action.port}"')
    if probe.exec is None:
        return True, ""
    command = tuple(probe.exec.command)
    outcome = exec_commands.predict_command(container, command)
    if outcome is None:
        return True, ""
    if outcome.seconds > (limit := probe.timeout_seconds or 1):
        return False, f'command timed out: "{" ".join(command)}" timed out after {limit}s'
    response = outcome.response
    return response.exit_code == 0, (response.stdout + response.stderr).decode(errors="replace")
