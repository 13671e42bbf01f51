"""The PID of a process that has exited may belong to any other process."""

import asyncio
import sys
from contextlib import aclosing

import pytest

from kube.cri.interface import ContainerConfig, PodSandboxConfig
from kube.cri.programs.processes import supervisor
from kube.cri.programs.processes.pipes import OutputCopy
from kube.cri.programs.processes.watchdog import Watchdog
from kube.cri.programs.rules import ImageRule
from kube.cri.programs.runner import HostProgramRunner
from tests.clock import FakeClock


@pytest.mark.long
async def test_a_finished_exec_is_forgotten_before_its_output_is_read(monkeypatch):
    async def report_drain(output):
        has_exited.set()
        await drain(output)

    has_exited, may_read = asyncio.Event(), asyncio.Event()
    drain, killed, forgotten = OutputCopy.drain, [], []
    monkeypatch.setattr(OutputCopy, "drain", report_drain)
    monkeypatch.setattr(Watchdog, "forget_process", lambda _, pid: forgotten.append(pid))
    rule = ImageRule(
        image="a", host_image=True, command=[sys.executable, "-c", "import time; time.sleep(600)"]
    )
    async with aclosing(HostProgramRunner((), FakeClock(), lambda: None)) as runner:
        program = await runner.start(rule, PodSandboxConfig("a", "a", "a"), ContainerConfig("a", "a", ""), id)
        command = [sys.executable, "-c", "print(1)"]
        execution = asyncio.create_task(program.execute(command, None, lambda *_: may_read.wait()))
        await has_exited.wait()
        forgotten_early = len(forgotten)
        monkeypatch.setattr(supervisor, "kill_group", killed.append)
        await program.stop(60)
        may_read.set()
        assert await execution == 0
    assert (forgotten_early, killed) == (1, [program.pid])
