"""Measures how long real servers have been silent of their own accord, and not because the machine is slow."""

import os
import time
from ipaddress import ip_address
from typing import Final

from kube.base.process.thread_states import ThreadMonitor
from kube.cri.programs.listeners import find_listening_processes
from kube.simulation.network.findings import Findings
from kube.simulation.network.hosts import Address

SAMPLE_SECONDS: Final = 0.01
MAX_BUSY_SECONDS: Final = 300.0
_MAX_STEP_SECONDS: Final = 0.1
"""A longer gap between two updates means that this process was held up, and perhaps the servers with it."""


class ServerClock:
    """Real time, without the periods in which a server computes, or waits for a core or the disk."""

    def __init__(self, findings: Findings) -> None:
        self.now = 0.0
        self._findings = findings
        self._monitors: dict[int, ThreadMonitor] = {}
        self._has_hidden_server = False
        self._speed = 0.0
        self._last_update = self._last_sample = self._busy_seconds = 0.0

    def watch(self, address: Address) -> None:
        pids = find_listening_processes(address[1]) if ip_address(address[0]).is_loopback else []
        self._monitors |= {pid: ThreadMonitor() for pid in pids}
        self._has_hidden_server |= not pids

    def update(self) -> None:
        real = time.perf_counter()
        step, self._last_update = min(real - self._last_update, _MAX_STEP_SECONDS), real
        if real >= self._last_sample + SAMPLE_SECONDS:
            self._last_sample, self._speed = real, self._measure_speed()
        self.now += step * self._speed
        self._busy_seconds = 0.0 if self._speed else self._busy_seconds + step
        if self._busy_seconds > MAX_BUSY_SECONDS:
            self._monitors.clear()
            self._findings.warn(
                f"A real server was busy for {MAX_BUSY_SECONDS:g} s without a pause, so virtual time no longer "
                "waits for it, and timeouts may fire. Give it less work, or a server of its own to each test."
            )

    def _measure_speed(self) -> float:
        if any(monitor.has_runnable(pid) for pid, monitor in self._monitors.items()):
            return 0.0
        # For a server in a container or on macOS, only the machine's load is known. Windows reports none.
        load: float = getattr(os, "getloadavg", lambda: [0])()[0] if self._has_hidden_server else 0
        return 1 / max(1, load / (os.cpu_count() or 1))
