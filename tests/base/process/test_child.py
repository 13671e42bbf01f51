"""Programs that this process starts."""

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path
from subprocess import DEVNULL, PIPE

import pytest

if sys.platform == "win32":
    pytest.skip("nodes need Linux", allow_module_level=True)

import uvloop

from kube.base.process.child import _UvloopPipe, communicate_or_kill, start_process


@pytest.mark.parametrize("has_pidfd", [True, False])
async def test_a_program_has_streams_and_an_exit_code(monkeypatch, has_pidfd):
    if not has_pidfd:
        monkeypatch.delattr(os, "pidfd_open", raising=False)
    script = "cat; echo problem >&2; exit 3"
    process = await start_process("sh", "-c", script, stdin=PIPE, stdout=PIPE, stderr=PIPE)
    assert process.returncode is None
    assert await process.communicate(b"words") == (b"words", b"problem\n")
    assert (process.returncode, await process.wait()) == (3, 3)


async def test_a_program_without_pipes(tmp_path):
    with (tmp_path / "output").open("wb") as output:
        process = await start_process("echo", "words", stdin=DEVNULL, stdout=output, stderr=DEVNULL)
    assert (process.stdin, process.stdout, await process.wait()) == (None, None, 0)
    assert (tmp_path / "output").read_text() == "words\n"


@pytest.mark.parametrize("start", [start_process, asyncio.create_subprocess_exec])
async def test_a_program_whose_output_is_no_longer_wanted_is_killed(start):
    process = await start("sh", "-c", "echo begun; exec sleep 600", stdout=PIPE)
    await process.stdout.readline()
    asking = asyncio.create_task(communicate_or_kill(process))
    await asyncio.sleep(0)
    asking.cancel()
    with pytest.raises(asyncio.CancelledError):
        await asking
    assert process.returncode == -signal.SIGKILL


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lists the open files")
def test_uvloop_leaves_no_pipe_open(caplog):
    async def run() -> None:
        for _ in range(3):
            process = await start_process("true", stdin=PIPE, stdout=PIPE, stderr=PIPE)
            await process.communicate()
        for _ in range(10):  # the loop closes them in its next turns
            await asyncio.sleep(0)

    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        counts = []
        for _ in range(2):
            runner.run(run())
            counts.append(len(list(Path("/proc/self/fd").iterdir())))
    assert counts[0] == counts[1]
    assert caplog.messages == []


def test_a_uvloop_that_no_longer_closes_a_pipe_itself_is_reported():
    reading, writing = os.pipe()
    os.close(writing)
    pipe = _UvloopPipe(os.fdopen(reading, "rb"))
    descriptor = pipe.fileno()
    with pytest.raises(RuntimeError, match="uvloop does not close the descriptors"):
        pipe.close()
    os.close(descriptor)
    pipe.close()


@pytest.mark.parametrize("turns", [1, 3, 5])
async def test_a_cancelled_start_leaves_no_pipe_open(monkeypatch, turns):
    started, popen = [], subprocess.Popen

    def start(*arguments, **options):
        started.append(popen(*arguments, **options))
        return started[-1]

    monkeypatch.setattr(subprocess, "Popen", start)
    starting = asyncio.create_task(start_process("cat", stdin=PIPE, stdout=PIPE, stderr=PIPE))
    for _ in range(turns):
        await asyncio.sleep(0)
    starting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await starting
    (running,) = started
    assert [pipe.closed for pipe in (running.stdin, running.stdout, running.stderr)] == [True] * 3


async def test_a_missing_program_raises_an_error():
    with pytest.raises(FileNotFoundError):
        await start_process("no-such-program")
