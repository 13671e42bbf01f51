"""How processes start on Windows. These tests run on every platform."""

import asyncio
import os
import subprocess
import sys
from asyncio.proactor_events import BaseProactorEventLoop
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kube.base.process import child
from kube.simulation.loop import UnsupportedIOError, run
from tests.platforms.foreign_modules import import_for_platform

COMMAND = (sys.executable, "-S", "-c", "print(end='words')")


@pytest.fixture(autouse=True)
def _windows_without_jobs(monkeypatch):
    monkeypatch.setattr(child.asyncio, "ProactorEventLoop", BaseProactorEventLoop, raising=False)
    monkeypatch.setattr(child, "sys", SimpleNamespace(platform="win32"))
    monkeypatch.setattr(child, "os", SimpleNamespace(name="nt", read=os.read))
    monkeypatch.setattr(child, "windows_jobs", None, raising=False)


def test_a_process_without_a_session_needs_neither_a_job_nor_a_loop_that_reads_pipes():
    async def main():
        process = await child.create_subprocess(*COMMAND, stdout=subprocess.PIPE)
        return await process.communicate()

    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        runner.get_loop().connect_read_pipe = Mock(side_effect=NotImplementedError)
        assert runner.run(main()) == (b"words", b"")


def test_virtual_time_refuses_a_process_on_windows_too():
    with pytest.raises(UnsupportedIOError, match="can't wait for a process"):
        run(child.create_subprocess(*COMMAND))


def test_a_process_that_cannot_join_its_job_is_not_resumed_and_leaves_no_job():
    system = Mock(
        CreateJobObjectW=lambda *_: 1, OpenProcess=lambda *_: 2, AssignProcessToJobObject=lambda *_: False
    )
    ctypes = Mock(WinDLL=Mock(return_value=system), WinError=PermissionError)
    jobs = import_for_platform("kube.base.process.windows_jobs", "win32", ctypes=ctypes)
    with pytest.raises(PermissionError):
        jobs.resume_in_new_job(7)
    with pytest.raises(ProcessLookupError):
        jobs.kill_job(7)
    assert [each.args[0].value for each in system.CloseHandle.mock_calls] == [1, 2]
    system.NtResumeProcess.assert_not_called()
