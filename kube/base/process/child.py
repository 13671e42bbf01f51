"""Starts subprocesses quickly, even from a large process.

uvloop forks the whole process to start a subprocess, which blocks the event loop for 10 ms in a process that
runs a cluster. Python's subprocess module avoids copying the process by using vfork.

It also works on Windows' selector loop, where asyncio can't start processes. On Windows, only ``write_input`` can write to stdin.
"""

import os
import subprocess
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import IO, Any, cast

from kube.base.process.forks import close_in_forks
from kube.base.unpatched import asyncio

if sys.platform == "win32":
    from kube.base.process import windows_jobs


class _UvloopPipe:
    """Wraps a pipe to avoid a double close. uvloop closes the descriptor and then also calls the pipe's
    ``close``. That second close could hit a descriptor that another thread has just opened.
    """

    def __init__(self, pipe: IO[bytes]) -> None:
        self._number = os.dup(pipe.fileno())
        self._status = os.fstat(self._number)
        pipe.close()

    def fileno(self) -> int:
        return self._number

    def close(self) -> None:
        """Closes nothing, because uvloop closes the file descriptor itself before it calls this method.
        Raises RuntimeError if the descriptor is still open.
        """
        number, self._number = self._number, -1
        with suppress(OSError):
            if os.path.samestat(os.fstat(number), self._status):
                raise RuntimeError(
                    "this version of uvloop does not close the descriptors of pipes itself, so each child "
                    "process leaks some. Use uvloop 0.23 or a newer kube-actors."
                )


class _ThreadReadTransport(asyncio.ReadTransport):
    """Lets a StreamReader pause the thread that feeds it."""

    def __init__(self) -> None:
        super().__init__()
        self.may_read = threading.Event()
        self.may_read.set()
        self._is_closed = False

    def pause_reading(self) -> None:
        if not self._is_closed:
            self.may_read.clear()

    def resume_reading(self) -> None:
        self.may_read.set()

    def is_closing(self) -> bool:
        return self._is_closed

    def close(self) -> None:
        self._is_closed = True
        self.may_read.set()


def _is_uvloop(loop: asyncio.AbstractEventLoop) -> bool:
    return type(loop).__module__.startswith("uvloop")


def _open_pidfd(pid: int) -> int | None:
    if hasattr(os, "pidfd_open"):
        with suppress(OSError):  # old kernels and some sandboxes lack the system call
            return int(os.pidfd_open(pid))
    return None


class Process:
    """A subprocess with the subset of the ``asyncio.subprocess.Process`` interface that this project uses."""

    def __init__(self, running: subprocess.Popen[bytes]) -> None:
        self.pid = running.pid
        self.returncode: int | None = None
        self.stdin: asyncio.StreamWriter | None = None
        self.stdout: asyncio.StreamReader | None = None
        self.stderr: asyncio.StreamReader | None = None
        self._running = running
        self._transports: list[asyncio.BaseTransport] = []
        self._loop = asyncio.get_running_loop()
        self._exit: asyncio.Future[int] = self._loop.create_future()
        if (file := _open_pidfd(running.pid)) is not None:
            self._loop.add_reader(file, self._reap_exited_child, file)
        else:
            # A few long-lived children would occupy all threads of the loop's default executor.
            thread = ThreadPoolExecutor(1, "kube child")
            waiting = self._loop.run_in_executor(thread, running.wait)
            thread.shutdown(wait=False)
            waiting.add_done_callback(lambda _: self._reap_exited_child(None))

    def _reap_exited_child(self, file: int | None) -> None:
        if file is not None:
            self._loop.remove_reader(file)
            os.close(file)
        self.returncode = self._running.wait()
        self._exit.set_result(self.returncode)

    async def connect_stdio_pipes(self) -> None:
        running = self._running
        if running.stdin is not None and os.name != "nt":
            transport, protocol = await self._loop.connect_write_pipe(
                lambda: asyncio.StreamReaderProtocol(asyncio.StreamReader()), self._wrap_pipe(running.stdin)
            )
            self._transports.append(transport)
            self.stdin = asyncio.StreamWriter(transport, protocol, None, self._loop)
        self.stdout, self.stderr = (
            await self._connect_reader(running.stdout),
            await self._connect_reader(running.stderr),
        )

    def _wrap_pipe(self, pipe: IO[bytes]) -> IO[bytes]:
        """Wraps the pipe if the event loop is uvloop, which would otherwise close the pipe twice."""
        return close_in_forks(cast("IO[bytes]", _UvloopPipe(pipe)) if _is_uvloop(self._loop) else pipe)

    async def _connect_reader(self, pipe: IO[bytes] | None) -> asyncio.StreamReader | None:
        if pipe is None:
            return None
        reader = asyncio.StreamReader()
        if os.name == "nt":  # neither event loop can wait for an anonymous pipe
            flow = _ThreadReadTransport()
            reader.set_transport(flow)
            self._transports.append(flow)
            threading.Thread(
                target=self._copy_pipe, args=(pipe, reader, flow), name="kube pipe", daemon=True
            ).start()
            return reader
        transport, _ = await self._loop.connect_read_pipe(
            lambda: asyncio.StreamReaderProtocol(reader), self._wrap_pipe(pipe)
        )
        self._transports.append(transport)
        return reader

    def _copy_pipe(self, pipe: IO[bytes], reader: asyncio.StreamReader, flow: _ThreadReadTransport) -> None:
        """Runs in a thread. It waits for the loop after each chunk, so that a fast writer can't fill the memory."""
        delivered = threading.Semaphore(0)
        with pipe, suppress(RuntimeError):  # the loop is closed
            while not flow.is_closing() and (data := os.read(pipe.fileno(), 65536)):
                self._loop.call_soon_threadsafe(reader.feed_data, data)
                self._loop.call_soon_threadsafe(delivered.release)
                delivered.acquire(timeout=1)
                flow.may_read.wait()
            self._loop.call_soon_threadsafe(reader.feed_eof)

    async def write_input(self, read: Callable[[], Awaitable[bytes]]) -> None:
        """Copies to stdin, and closes it when ``read`` returns b"". Start the process with ``bufsize=0``."""
        pipe = self._running.stdin
        assert pipe is not None
        with suppress(OSError):  # the process need not read all of its input
            if self.stdin is None:
                thread = ThreadPoolExecutor(1, "kube pipe")
                try:
                    while data := await read():
                        await self._loop.run_in_executor(thread, pipe.write, data)
                finally:
                    thread.submit(pipe.close)
                    thread.shutdown(wait=False)
                return
            while (data := await read()) and not self.stdin.is_closing():
                self.stdin.write(data)
                await self.stdin.drain()
            self.stdin.close()

    def kill(self) -> None:
        self._running.kill()

    async def wait(self) -> int:
        """Waits for the process to exit, closes its pipes and returns the exit code. Read any output before
        calling this.
        """
        code = await self.wait_for_exit()
        self.close_pipes()
        return code

    async def wait_for_exit(self) -> int:
        return await asyncio.shield(self._exit)

    def close_pipes(self) -> None:
        for transport in self._transports:
            transport.close()

    async def communicate(self, data: bytes = b"") -> tuple[bytes, bytes]:
        """Writes ``data`` to stdin, waits for the exit and returns (stdout, stderr). Streams that aren't
        pipes yield b"".
        """
        if self.stdin is not None:
            self.stdin.write(data)
            self.stdin.close()
        output, errors = await asyncio.gather(_read_all(self.stdout), _read_all(self.stderr))
        await self.wait()
        return output, errors


async def _read_all(stream: asyncio.StreamReader | None) -> bytes:
    return b"" if stream is None else await stream.read()


async def start_process(*command: str, **options: Any) -> Process:
    """Starts a subprocess. ``options`` are passed to ``subprocess.Popen``. Raises OSError."""
    if sys.platform == "win32" and options.get("start_new_session"):
        options["creationflags"] = windows_jobs.CREATE_SUSPENDED | subprocess.CREATE_NEW_PROCESS_GROUP
    arguments = command[0] if options.get("shell") else command
    running = subprocess.Popen(arguments, **options)  # noqa: ASYNC220, S603  # blocks only until the process has started
    process = Process(running)
    try:
        if sys.platform == "win32" and options.get("start_new_session"):
            windows_jobs.resume_in_new_job(running.pid)
        await process.connect_stdio_pipes()
    except BaseException:
        process.kill()
        await process.wait()
        for pipe in (running.stdin, running.stdout, running.stderr):
            if pipe is not None:
                pipe.close()  # the pipe may not have an asyncio stream yet that would close it
        raise
    return process


AnyProcess = Process | asyncio.subprocess.Process


async def create_subprocess(*command: str, **options: Any) -> AnyProcess:
    """Like ``asyncio.create_subprocess_exec``, but on Windows it works on both loops, and with ``kill_group``."""
    if sys.platform == "win32" and isinstance(
        asyncio.get_running_loop(), asyncio.SelectorEventLoop | asyncio.ProactorEventLoop
    ):
        return await start_process(*command, **options)
    return await asyncio.create_subprocess_exec(*command, **options)


async def communicate_or_kill(process: AnyProcess) -> tuple[bytes, bytes]:
    """Waits for the process to exit and returns (stdout, stderr). Kills the process if the wait is cancelled."""
    try:
        return await process.communicate()
    except BaseException:
        if process.returncode is None:
            process.kill()
        await process.wait()
        raise
