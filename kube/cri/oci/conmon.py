"""Uses conmon to start containers, and to run exec commands that need a terminal.

conmon monitors the process that it starts, even while the cluster is not running. It writes the process's log
in CRI format, and its exit code to a file. Clients reach the process's input and output through conmon's Unix
socket ``attach``.
"""

import json
import os
from asyncio.subprocess import DEVNULL
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from socket import socket
from tempfile import TemporaryFile
from typing import Final

from kube.base.process.forks import close_descriptor, close_in_forks
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.local_sockets import connect_unix_socket, open_reply_pipe
from kube.cri.machine import NodeLinuxNamespaces

SEARCH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Conmon:
    """Runs conmon. ``engine`` is the path of crun or runc, followed by its options."""

    def __init__(self, machine: NodeLinuxNamespaces, engine: Sequence[str]) -> None:
        self._machine = machine
        self._engine = engine

    async def create_container(
        self,
        container_id: str,
        bundle: Path,
        log: str,
        *,
        has_input: bool,
        has_terminal: bool,
        once: bool,
    ) -> int:
        """Creates a container and returns the PID of its init process in the machine's PID namespace.

        conmon later writes the exit code to the bundle's ``exit`` file. Raises RuntimeServiceError with the
        message of crun or runc, for example if the command does not exist in the image.
        """
        options = (
            ["--stdin"] * has_input + ["--terminal"] * has_terminal + ["--leave-stdin-open"] * (not once)
        )
        command = (
            *self._build_command(container_id, bundle, f"k8s-file:{log}" if log else "none"),
            *("--persist-dir", str(bundle), "--no-sync-log", *options),
        )
        async with open_reply_pipe() as (answers, sync):
            errors = await self._spawn_and_read_stderr(command, bundle, {"_OCI_SYNCPIPE": sync})
            return await _read_started_pid(answers, errors, bundle)

    async def exec(self, container_id: str, folder: Path, talk: Callable[[socket], Awaitable[None]]) -> int:
        """Runs the process defined in ``folder/process.json`` with a terminal, and returns its exit code.

        ``talk`` is called with a connection to conmon. It must relay the terminal's data until the process
        exits.
        """
        command = (
            *self._build_command(container_id, folder, "none"),
            *("--exec", "--exec-attach", "--exec-process-spec", str(folder / "process.json")),
            *("--terminal", "--stdin", "--leave-stdin-open"),
        )
        start, go = os.pipe()
        close_in_forks(go)
        try:
            async with open_reply_pipe() as (answers, sync), open_reply_pipe() as (ready, attach):
                os.write(go, b"+")  # tell conmon to go ahead and open its attach socket
                pipes = {"_OCI_SYNCPIPE": sync, "_OCI_ATTACHPIPE": attach, "_OCI_STARTPIPE": start}
                errors = await self._spawn_and_read_stderr(command, folder, pipes)
                if not await ready.readline():
                    raise RuntimeServiceError(last_output_line(errors) or "conmon has exited")
                with connect_unix_socket(folder / "attach") as connection:
                    os.write(go, b"+")  # the client is attached, so let the process start
                    await _read_started_pid(answers, errors, folder)
                    await talk(connection)
                    return int(json.loads(await answers.readline(), strict=False)["data"])
        finally:
            close_descriptor(go)

    def _build_command(self, container_id: str, bundle: Path, log: str) -> tuple[str, ...]:
        program, *options = self._engine
        return (
            *("conmon", "--api-version", "1", "--cid", container_id, "--cuuid", container_id),
            *("--bundle", str(bundle), "--container-pidfile", str(bundle / "pid"), "--full-attach"),
            *("--log-path", log, "--runtime", program),
            *(
                word
                for option in (*options, "--log", str(bundle / "log"))
                for word in ("--runtime-arg", option)
            ),
        )

    async def _spawn_and_read_stderr(
        self, command: Sequence[str], bundle: Path, pipes: Mapping[str, int]
    ) -> bytes:
        """Starts conmon, which daemonizes, and returns its stderr. Closes this process's copies of ``pipes``."""
        # Capture stderr in a file. With a pipe, reading would never finish, because uvloop leaks a copy of
        # the write end to conmon.
        with TemporaryFile() as errors:
            try:
                process = await self._machine.spawn(
                    *command,
                    cwd=bundle,  # after an OOM kill, older versions of conmon create the file "oom" there
                    env={"PATH": SEARCH} | {name: str(pipe) for name, pipe in pipes.items()},
                    pass_fds=tuple(pipes.values()),
                    stdin=DEVNULL,
                    stdout=DEVNULL,
                    stderr=errors,
                )
            finally:
                for pipe in pipes.values():
                    os.close(pipe)
            await process.wait()
            errors.seek(0)
            return errors.read()


class ConmonExitWatcher:
    """Calls ``ended`` once, on the event loop, when a bundle's conmon process exits.

    It watches the write end of conmon's control FIFO, which reports an error as soon as conmon is gone.
    """

    def __init__(self, bundle: Path, ended: Callable[[], None]) -> None:
        self._ended = ended
        self._loop = asyncio.get_running_loop()
        self._file: int | None = None
        self._call: asyncio.Handle | None = None
        try:
            self._file = os.open(bundle / "ctl", os.O_WRONLY | os.O_NONBLOCK)
        except OSError:  # conmon has already exited
            self._call = self._loop.call_soon(ended)
        else:
            self._loop.add_reader(self._file, self._on_conmon_exit)

    def _on_conmon_exit(self) -> None:
        self.close()
        self._ended()

    def close(self) -> None:
        """Stops watching. Safe to call more than once."""
        if self._call is not None:
            self._call.cancel()
        if self._file is not None:
            self._loop.remove_reader(self._file)
            os.close(self._file)
            self._file = None


def reopen_log(bundle: Path) -> None:
    _send_control_message(bundle, "2 0 0")


def resize_terminal(folder: Path, width: int, height: int) -> None:
    _send_control_message(folder, f"1 {height} {width}")


def _send_control_message(folder: Path, message: str) -> None:
    with (folder / "ctl").open("wb", buffering=0) as fifo:
        fifo.write(f"{message}\n".encode())


async def _read_started_pid(answers: asyncio.StreamReader, errors: bytes, bundle: Path) -> int:
    """Returns the PID of the process that conmon started. On failure, raises RuntimeServiceError with the
    message of crun or runc.
    """
    given = json.loads(await answers.readline() or b'{"data": -1}', strict=False)
    if given["data"] >= 0:
        return int(given["data"])
    log = bundle / "log"
    words = log.read_bytes() if log.exists() else b""
    raise RuntimeServiceError(
        last_output_line(words or given.get("message", "").encode() or errors) or "conmon has exited"
    )


def last_output_line(words: bytes) -> str:
    lines = words.decode(errors="replace").strip().splitlines()
    return lines[-1] if lines else ""
