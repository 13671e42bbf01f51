"""Runs the container engine, crun or runc, inside a node's Linux namespaces."""

import itertools
import shutil
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from socket import socket
from typing import Any, Final

from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.process.child import Process
from kube.base.process.pids import kill_group
from kube.base.unpatched import asyncio
from kube.cri.interface import RuntimeServiceError
from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces
from kube.cri.oci import specifications
from kube.cri.oci.conmon import SEARCH, Conmon, last_output_line

_ENGINES: Final = ("crun", "runc")
_ENGINE_STATE_DIR: Final = "/run/oci"
"""The parent of the engines' state directories."""
_PID_FILE_TIMEOUT: Final = 5.0
"""How many seconds a cancelled exec waits for an engine that hangs."""
_REMOVE_CONTAINER_SCRIPT: Final = f"""
root=/run/roots/${{0##*/}}
"$@"
umount -l "$0/rootfs" "$0/upper" "$0"/volumes/*/files "$0"/mapped/* "$root"
rm -rf --one-file-system "$0" "$root" "{specifications.SPECS_DIR}/${{0##*/}}"
"""


def find_installed_oci_runtimes() -> dict[str, str]:
    """Maps the name of each installed engine (crun, runc) to its path, in order of preference. Raises
    RuntimeServiceError if conmon is missing or if neither engine is installed.
    """
    if shutil.which("conmon", path=SEARCH) is None:
        raise RuntimeServiceError("real containers need the program conmon")
    found = {name: shutil.which(name, path=SEARCH) for name in _ENGINES}
    engines = {name: path for name, path in found.items() if path is not None}
    if not engines:
        raise RuntimeServiceError("real containers need the program crun or runc")
    return engines


class OciRuntimeCli:
    """Runs crun or runc. The ``containers`` directory holds one OCI bundle for each container."""

    def __init__(self, machine: NodeLinuxNamespaces, program: str, containers: Path) -> None:
        self._machine = machine
        self._containers = containers
        self._command = [program, "--root", f"{_ENGINE_STATE_DIR}/{Path(program).name}"]
        if not machine.is_root and program.endswith("crun"):
            self._command += ["--cgroup-manager", "disabled"]
        self.conmon = Conmon(machine, self._command)
        self._numbers = itertools.count(1)

    async def version(self) -> str:
        output = await self._machine.run(self._command[0], "--version")
        return output.split(b"\n")[0].split()[-1].decode()

    async def run(self, *command: str, stdin: bytes = b"") -> None:
        """Runs an engine subcommand. Raises RuntimeServiceError."""
        await self._machine.run(*self._command, *command, stdin=stdin)

    async def kill(self, container_id: str, name: str, *, everything: bool = False) -> None:
        """Sends a signal to the container's init process, or to all of its processes. Does nothing if the
        container has exited.
        """
        with suppress(NodeCommandError):
            await self.run("kill", *(["--all"] if everything else []), container_id, name)

    async def remove(self, container_id: str) -> None:
        """Kills the container and removes its mounts and files."""
        bundle = str(self._containers / container_id)
        await self._machine.run(
            "sh", "-c", _REMOVE_CONTAINER_SCRIPT, bundle, *self._command, "delete", "--force", container_id
        )

    async def exec(
        self,
        container_id: str,
        process: Mapping[str, Any],
        talk: Callable[[Process], Awaitable[None]],
        *,
        stdin: int = DEVNULL,
    ) -> int:
        """Runs a process in a container and returns its exit code. Cancellation kills the process.

        The ``talk`` callback receives the running process, and must relay its input and output until EOF.
        """
        with self._temporary_exec_dir(container_id, process) as folder:
            return await _shield_until_started(folder, self._exec(container_id, folder, talk, stdin))

    async def _exec(
        self, container_id: str, folder: Path, talk: Callable[[Process], Awaitable[None]], stdin: int
    ) -> int:
        log = folder / "log"
        running = await self._machine.spawn(
            *(*self._command, "--log", str(log), "exec", "--process", str(folder / "process.json")),
            *("--pid-file", str(folder / "pid"), container_id),
            stdin=stdin,
            stdout=PIPE,
            stderr=PIPE,
        )
        try:
            await talk(running)
            code = await running.wait()
        except BaseException:
            # ``talk`` can fail on the first output, which may come before the PID file.
            await _wait_for_pid_file(folder, lambda: running.returncode is not None)
            await self._kill_process_from_pid_file(folder)
            with suppress(ProcessLookupError):
                kill_group(running.pid)
            await running.wait()
            raise
        if code and (words := _read_if_exists(log)):
            raise RuntimeServiceError(f"failed to exec in container: {last_output_line(words)}")
        return code

    async def exec_terminal(
        self,
        container_id: str,
        process: Mapping[str, Any],
        talk: Callable[[socket, Path], Awaitable[None]],
    ) -> int:
        """Runs a process with a terminal in the container and returns its exit code. The callback ``talk`` is
        given a socket connected to conmon, and the path of conmon's control directory.
        """
        with self._temporary_exec_dir(container_id, process) as folder:
            try:
                return await _shield_until_started(
                    folder, self.conmon.exec(container_id, folder, lambda client: talk(client, folder))
                )
            except RuntimeServiceError as error:
                raise RuntimeServiceError(f"failed to exec in container: {error}") from None
            except BaseException:
                await self._kill_process_from_pid_file(folder)
                raise

    @contextmanager
    def _temporary_exec_dir(self, container_id: str, process: Mapping[str, Any]) -> Iterator[Path]:
        folder = self._containers / container_id / f"exec-{next(self._numbers)}"
        folder.mkdir()
        with ExitStack() as stack:
            stack.callback(shutil.rmtree, folder, ignore_errors=True)
            link = folder / "process.json"
            file = specifications.write_oci_spec(
                self._machine, container_id, f"{folder.name}.json", process, link
            )
            stack.callback(file.unlink, missing_ok=True)
            yield folder

    async def _kill_process_from_pid_file(self, folder: Path) -> None:
        if number := _read_if_exists(folder / "pid").decode():
            with suppress(NodeCommandError):
                await self._machine.run("kill", "-KILL", number)


async def _shield_until_started(folder: Path, run: Coroutine[Any, Any, int]) -> int:
    """Runs an exec, and delays its cancellation until the engine has written the PID file.

    The engine writes the file only after it has started the process. An exec that is cancelled in between
    could not find the process to kill it.
    """
    async with TaskOwner("exec", on_error=lambda *_: None) as tasks:
        task = tasks.start(run, name="engine")
        try:
            await wait_for_task(task)
        except asyncio.CancelledError:
            await _wait_for_pid_file(folder, task.done)
            raise
        return task.result()


async def _wait_for_pid_file(folder: Path, has_engine_exited: Callable[[], bool]) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(_PID_FILE_TIMEOUT):
            while (
                not _read_if_exists(folder / "pid") and not has_engine_exited()
            ):  # a file has no event to wait for
                await asyncio.sleep(0.01)


def _read_if_exists(path: Path) -> bytes:
    return path.read_bytes() if path.exists() else b""
