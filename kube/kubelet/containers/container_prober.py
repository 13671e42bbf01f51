"""Probes real containers, using exec or network requests."""

from collections.abc import Mapping
from typing import Any

from kube.cri.interface import ExecTimeoutError, RuntimeService
from kube.cri.probes import run_network_probe
from kube.cri.streaming import StreamingService


class ContainerProber:
    """Implements ProbeRunner."""

    def __init__(self, runtime: RuntimeService, streams: StreamingService) -> None:
        self._runtime = runtime
        self._streams = streams

    def has_simulated_readiness(self, annotations: Mapping[str, str], container: str) -> bool:  # noqa: ARG002  # used only for simulated pods
        return False

    async def probe(self, kind: str, container_id: str, pod_ip: str, probe: Any) -> tuple[bool, str]:  # noqa: ARG002  # used only for simulated pods
        if probe.exec is None:
            return await run_network_probe(probe, pod_ip, self._streams.dial)
        seconds = probe.timeout_seconds or 1
        try:
            response = await self._runtime.exec_sync(container_id, probe.exec.command, seconds)
        except ExecTimeoutError:
            words = " ".join(probe.exec.command)
            return False, f'command timed out: "{words}" timed out after {seconds}s'
        return response.exit_code == 0, (response.stdout + response.stderr).decode(errors="replace")
