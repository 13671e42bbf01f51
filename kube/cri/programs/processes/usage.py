"""Measures the CPU and memory usage of the containers that are processes of the host."""

import asyncio
import os
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final

import psutil

from kube.base.clock import Clock
from kube.base.concurrency.offload import run_in_thread
from kube.cri.programs.processes.members import find_members
from kube.cri.programs.running import ContainerProcessOrTask, ProcessUsage

_CACHE_SECONDS: Final = 2.0
"""All nodes and all readers share a measurement for this long."""


class UsageMeter:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lock = asyncio.Lock()

    async def refresh(self, programs: Iterable[ContainerProcessOrTask]) -> None:
        """Updates the ``usage`` of each process."""
        async with self._lock:
            now = self._clock.now()
            due = [
                each
                for each in programs
                if each.pid and (each.usage is None or abs(now - each.usage.time) >= _CACHE_SECONDS)
            ]
            if due:
                await run_in_thread(lambda: _measure(due, now))


def _measure(programs: Collection[ContainerProcessOrTask], now: float) -> None:
    members = {} if os.name == "nt" else find_members([each.mark for each in programs])
    for program in programs:
        seconds, memory = 0.0, 0
        for pid in members.get(program.mark) or _list_tree(program.pid):
            with suppress(psutil.Error):
                process = psutil.Process(pid)
                seconds += sum(process.cpu_times()[:4])  # this includes the children that it has waited for
                memory += process.memory_info().rss
        # The sum drops when a process exits whose parent is not a member, but the counter must not.
        last = program.usage or ProcessUsage(now, 0.0, 0.0, 0)
        total = last.cpu_seconds + max(seconds - last.live_cpu_seconds, 0.0)
        program.usage = ProcessUsage(now, total, seconds, memory)


def _list_tree(pid: int) -> list[int]:
    with suppress(psutil.Error):
        return [pid, *(each.pid for each in psutil.Process(pid).children(recursive=True))]
    return []
