"""Probes real containers, using exec or network requests."""

from collections.abc import Callable, Mapping
from typing import Any

from kube.cri.interface import RuntimeService
from kube.cri.probes import run_exec_probe, run_network_probe
from kube.cri.streaming import StreamingService


class ContainerProber:
    """Implements ProbeRunner."""

    def __init__(
        self,
        runtime: RuntimeService,
        streams: StreamingService,
        is_simulated: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._is_simulated = is_simulated
        self._runtime = runtime
        self._streams = streams

    def has_simulated_readiness(self, annotations: Mapping[str, str], container: str) -> bool:  # noqa: ARG002  # used only for simulated pods
        return False

    async def probe(self, kind: str, container_id: str, pod_ip: str, probe: Any) -> tuple[bool, str]:  # noqa: ARG002  # used only for simulated pods
        if self._is_simulated(container_id):
            return True, ""
        if probe.exec is None:
            return await run_network_probe(probe, pod_ip, self._streams.dial)
        return await run_exec_probe(probe, self._runtime, container_id)
