"""Runs the operator and the test, either as subprocesses or as async functions."""

import asyncio
import logging
import os
import subprocess
import traceback
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Any, Final, Protocol

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apiserver.local import LocalTransport
from kube.apiserver.loopback import LoopbackBackend
from kube.apiserver.request_log import WRITES
from kube.apiserver.webhook.in_process import InProcessWebhooks
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.logging import USER
from kube.base.process.child import Process, start_process
from kube.base.process.pids import descendants, kill_all, kill_group
from kube.base.process.thread_states import ThreadMonitor
from kube.client.errors import ConnectionFailedError
from kube.client.interface import ApiRequest, WatchHandle, WatchSink
from kube.client.isolation import CopyingTransport
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.environment import CLUSTER_VARIABLE_PREFIXES
from kube.sdk.client import Client
from kube.shake.core.report import shorten_go_stack_traces
from kube.shake.settings import Command, ShakeSetupError

RESTART_LOG_MARKER: Final = "-- started again --"
_TAIL_BYTES: Final = 16 * 1024
_MAX_LOG_READ_BYTES: Final = 512 * 1024
"""How many bytes of the log to read. The limit is large because a crashing Go program prints the stacks of
all its goroutines.
"""
_CANCEL_SECONDS: Final = 5.0
_SIMULATED_WRITE_LATENCY_SECONDS: Final = 0.005
"""The latency added to each API write of an operator or test that runs as an async function. Without it, an
endless loop of writes would keep virtual time from advancing.
"""


class RestartableProgram(Protocol):
    """The operator under test, or the test that exercises it. It can be started again after ``stop``."""

    async def start(self) -> None:
        """Raises ShakeSetupError if the program can't be started."""

    def set_environment_variable(self, name: str, value: str) -> None:
        """Takes effect at the next start, if the program is a process."""

    def kill(self) -> None:
        """Kills the program immediately, without letting it clean up."""

    async def stop(self) -> None:
        """Kills the program and waits for it to exit."""

    def exit_reason(self) -> str | None:
        """Returns None while the program runs, "" if it succeeded, and otherwise a description of its failure."""

    def has_running_process(self) -> bool:
        """Returns whether the program is known to be running on or waiting for a CPU."""

    def output_size(self) -> int:
        """Returns the offset at which the program's next output will begin."""

    def read_output(self, offset: int = 0) -> str:
        """Returns the program's output from ``offset`` on. The beginning of a long output is left out."""

    def read_output_tail(self) -> str:
        """Returns the end of the program's output, for reports."""
        return shorten_go_stack_traces(self.read_output())[-_TAIL_BYTES:]


class SubprocessProgram(RestartableProgram):
    """Runs a command as a subprocess. Its home directory, temporary files and output are kept under
    ``folder``. ``prefix`` is a command that executes the rest of its arguments.
    """

    def __init__(
        self,
        command: Command,
        folder: Path,
        config: kubeconfig.Kubeconfig,
        variables: Mapping[str, str] = EMPTY_MAP,
        *,
        prefix: Sequence[str] = (),
    ) -> None:
        # cmd.exe does not understand the quoting of an argument list, so Popen must get the line as it is.
        self._uses_cmd = os.name == "nt" and isinstance(command, str)
        shell = () if self._uses_cmd else ("/bin/sh", "-c")
        self._words = (*prefix, *((*shell, command) if isinstance(command, str) else map(str, command)))
        self._environment = _build_environment(folder, config) | dict(variables)
        self._output = folder / "output"
        self._output.touch()
        self._process: Process | None = None
        self._threads = ThreadMonitor()

    async def start(self) -> None:
        with self._output.open("ab", buffering=0) as output:
            if output.tell():
                output.write(f"{RESTART_LOG_MARKER}\n".encode())
            try:
                self._process = await start_process(
                    *self._words,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    env=self._environment,
                    start_new_session=True,
                    shell=self._uses_cmd,
                )
            except OSError as error:
                raise ShakeSetupError(f"cannot start {self._words[0]}: {error.strerror}") from None

    def set_environment_variable(self, name: str, value: str) -> None:
        self._environment[name] = value

    def kill(self) -> None:
        if (process := self._process) is not None:
            strays = (
                descendants(process.pid) if process.returncode is None else []
            )  # descendants may have left the process group
            with suppress(
                ProcessLookupError, PermissionError
            ):  # macOS raises PermissionError if the group contains only zombies
                kill_group(process.pid)
            kill_all(strays)

    async def stop(self) -> None:
        self.kill()
        process, self._process = self._process, None
        if process is not None:
            await process.wait()

    def exit_reason(self) -> str | None:
        code = None if self._process is None else self._process.returncode
        if code is None:
            return None
        return f"signal {-code}" if code < 0 else f"exit status {code}" if code else ""

    def has_running_process(self) -> bool:
        process = self._process
        return process is not None and process.returncode is None and self._threads.has_runnable(process.pid)

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def output_size(self) -> int:
        return self._output.stat().st_size

    def read_output(self, offset: int = 0) -> str:
        with self._output.open("rb") as output:
            output.seek(max(output.seek(0, os.SEEK_END) - _MAX_LOG_READ_BYTES, offset))
            return output.read(_MAX_LOG_READ_BYTES).decode(errors="replace")


def _build_environment(folder: Path, config: kubeconfig.Kubeconfig) -> dict[str, str]:
    """Builds the subprocess environment, with a new home directory because some programs read ~/.kube/config
    and ignore $KUBECONFIG.

    Everything but .kube is symlinked from the real home directory, so that interpreters and compilers find
    their packages.
    """
    home, temporary = folder / "home", folder / "tmp"
    (home / ".kube").mkdir(parents=True)
    temporary.mkdir()
    kubeconfig.write(home / ".kube/config", config)
    with suppress(OSError, RuntimeError):  # the user has no home directory, or Windows forbids symlinks
        for entry in Path.home().iterdir():
            if entry.name != ".kube":
                (home / entry.name).symlink_to(entry)
    kept = {
        name: value for name, value in os.environ.items() if not name.startswith(CLUSTER_VARIABLE_PREFIXES)
    }
    direct = ",".join(filter(None, ("127.0.0.1", kept.get("NO_PROXY") or kept.get("no_proxy"))))
    return kept | {
        "KUBECONFIG": str(home / ".kube/config"),
        "HOME": str(home),
        "USERPROFILE": str(home),
        "TMPDIR": str(temporary),
        "NO_PROXY": direct,
        "no_proxy": direct,
        "PYTHONUNBUFFERED": "1",  # otherwise a killed process would lose its last output
    }


class _KillableTransport(LocalTransport):
    """A transport that fails all requests once ``is_cut`` is set. When an in-process operator is killed, this
    keeps its ``finally`` blocks and other tasks from reaching the API server.
    """

    is_cut = False

    async def call(self, request: ApiRequest) -> Any:
        if request.verb in WRITES:
            await asyncio.sleep(_SIMULATED_WRITE_LATENCY_SECONDS)
        await self._raise_if_killed()
        return await super().call(request)

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        await self._raise_if_killed()
        return await super().watch(request, sink)

    async def _raise_if_killed(self) -> None:
        if self.is_cut:
            await asyncio.sleep(0)  # yield, so that a retry loop can be cancelled
            raise ConnectionFailedError("the program has been killed", refused=True)


class _ControllerLogHandler(logging.Handler):
    """Collects what the ``Controller`` of one function logs. All trials share the logger, so the task's context
    identifies the function.
    """

    current: Final = ContextVar["_ControllerLogHandler | None"]("shake log", default=None)

    def __init__(self) -> None:
        super().__init__(logging.WARNING)
        self.text = ""

    def emit(self, record: logging.LogRecord) -> None:
        if self.current.get() is self:
            self.text += f"{self.format(record)}\n"


class FunctionProgram(RestartableProgram):
    """Runs an operator that is an async function instead of a subprocess. Its log contains the exceptions
    that terminated the function, and the warnings and errors of its ``Controller``.
    """

    def __init__(
        self,
        function: Callable[[Client], Awaitable[object]],
        loopback: LoopbackBackend,
        user: UserInfo,
        clock: Clock,
    ) -> None:
        self._function = function
        self._loopback = loopback
        self._user = user
        self._clock = clock
        self._running: tuple[asyncio.Task[str], _KillableTransport] | None = None
        self._log = _ControllerLogHandler()

    async def start(self) -> None:
        connection = _KillableTransport(self._loopback.build_external_client_backend(), self._user)
        logging.getLogger(USER).addHandler(self._log)
        self._running = (
            TaskOwner("shake").start(self._run_operator_function(connection), name=self._user.username),
            connection,
        )

    async def _run_operator_function(self, connection: _KillableTransport) -> str:
        self._log.current.set(self._log)
        loopback = self._loopback
        # Webhooks outlast a kill, as with a second replica. Otherwise the test's own writes would fail.
        webhooks = InProcessWebhooks(loopback.webhook_handlers, CopyingTransport(loopback.admin_transport()))
        try:
            await self._function(
                Client(
                    CopyingTransport(connection),
                    resources=loopback.resources,
                    clock=self._clock,
                    webhooks=webhooks,
                )
            )
        except asyncio.CancelledError, KeyboardInterrupt:
            raise
        # Only tests generated by ``--samples`` raise this error. Omit the traceback, which shows no user
        # code.
        except ShakeSetupError as error:
            return str(error)
        except BaseException as error:  # noqa: BLE001  # pytest.fail and sys.exit raise BaseException subclasses
            if not connection.is_cut:
                self._log.text += "".join(traceback.format_exception(error))
            return traceback.format_exception_only(error)[0].splitlines()[0]
        return ""

    def set_environment_variable(self, name: str, value: str) -> None:
        pass  # the function shares the caller's environment

    def kill(self) -> None:
        if self._running is not None:
            task, connection = self._running
            connection.is_cut = True
            task.cancel()

    async def stop(self) -> None:
        self.kill()
        logging.getLogger(USER).removeHandler(self._log)
        running, self._running = self._running, None
        if running is not None:
            await wait_for_task(running[0], _CANCEL_SECONDS)
            await running[1].aclose()

    def exit_reason(self) -> str | None:
        if self._running is None or not (task := self._running[0]).done():
            return None
        return "CancelledError" if task.cancelled() else task.result()

    def has_running_process(self) -> bool:
        return False  # the function runs on the caller's thread, so it can't be running now

    def output_size(self) -> int:
        return len(self._log.text)

    def read_output(self, offset: int = 0) -> str:
        return self._log.text[max(offset, len(self._log.text) - _MAX_LOG_READ_BYTES) :]
