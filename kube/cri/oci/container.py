"""Tracks one container: its saved record, its termination, and the exit code from conmon."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.process.exit_codes import KILLED_EXIT_CODE, TERMINATED_EXIT_CODE
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerState, RuntimeServiceError
from kube.cri.linux import NamespaceMode
from kube.cri.oci import cgroups, records
from kube.cri.oci.conmon import ConmonExitWatcher
from kube.cri.oci.engine import OciRuntimeCli
from kube.cri.oci.host_view import explain_failure
from kube.cri.oci.records import ContainerRecord

_KILL_SECONDS: Final = 120.0
"""The seconds to wait for a container to exit after SIGKILL. A killed process can stay blocked on I/O, for
example on an unreachable network disk.
"""
_LOG: Final = get_logger(__name__)


class Container:
    """A container. When it terminates, the ``exited`` event is set and ``on_exit`` is called with its record."""

    def __init__(
        self,
        record: ContainerRecord,
        bundle: Path,
        engine: OciRuntimeCli,
        *,
        clock: Clock,
        tasks: TaskOwner,
        on_exit: Callable[[ContainerRecord], None],
    ) -> None:
        self.record = record
        self.bundle = bundle
        self.engine = engine
        self._clock = clock
        self._tasks = tasks
        self._on_exit = on_exit
        self._watch: ConmonExitWatcher | None = None
        self.visibility: Mapping[str, bool] = {}
        """Whether the container sees each of the host's paths, if it runs a program of the host."""
        self.has_stop_signal = False
        self._is_terminated = False
        self.exited = asyncio.Event()
        if self.state is ContainerState.EXITED:
            self.exited.set()

    @property
    def id(self) -> str:
        return self.record.status.id

    @property
    def state(self) -> ContainerState:
        return self.record.status.state

    @property
    def _shares_pid_namespace(self) -> bool:
        return self.record.config.linux.security_context.namespace_options.pid is not NamespaceMode.CONTAINER

    def start_monitoring(self) -> None:
        """Watches conmon and reads the exit code when it exits."""
        self._watch = ConmonExitWatcher(self.bundle, self._on_conmon_exit)

    def stop_monitoring(self) -> None:
        if self._watch is not None:
            self._watch.close()
            self._watch = None

    def _on_conmon_exit(self) -> None:
        if not self.try_load_exit_code():
            self._tasks.start(self._kill_container_after_conmon_died(), name=f"end {self.id}")
        elif self._shares_pid_namespace:
            # In a shared PID namespace, the container's other processes outlive its main process, so kill
            # them.
            self._tasks.start(self.kill(), name=f"end {self.id}")

    def try_load_exit_code(self) -> bool:
        """Reads the exit code that conmon has written. Returns False if conmon has not written it yet."""
        file, cgroup = self.bundle / "exit", self.record.cgroup
        try:
            code, at = int(file.read_text()), file.stat().st_mtime
        except OSError, ValueError:
            return False
        if self._is_terminated and code == KILLED_EXIT_CODE:
            code = TERMINATED_EXIT_CODE
        is_oom = bool(cgroup) and cgroups.count_oom_kills(cgroup) > 0
        message = ""
        if self.visibility and code not in (0, KILLED_EXIT_CODE, TERMINATED_EXIT_CODE):
            log, working_dir = Path(self.record.status.log_path), self.record.process["cwd"]
            message = explain_failure(log, working_dir, self.visibility)
        self.mark_exited(code, "OOMKilled" if is_oom else "Error" if code else "Completed", message, at)
        return True

    async def _kill_container_after_conmon_died(self) -> None:
        """Kills a container whose conmon process has died. Without conmon, its log and exit code would be
        lost. containerd does the same when a shim dies.
        """
        await self.kill()
        if not self.exited.is_set():
            self.mark_exited(KILLED_EXIT_CODE, "Error")

    async def stop(self, seconds: float) -> None:
        """Sends the stop signal, then kills the container if it does not exit in time. Raises
        RuntimeServiceError if it can't be killed.
        """
        if seconds > 0:
            if not self.has_stop_signal:  # many programs take a second one as an order to abort
                await self.engine.kill(self.id, self.record.stop_signal)
                self.has_stop_signal = True
            if await self._wait_for_exit(seconds):
                return
        await self.kill()
        if not await self._wait_for_exit(_KILL_SECONDS):
            raise RuntimeServiceError(f'failed to kill container "{self.id}": context deadline exceeded')

    async def terminate(self) -> None:
        """Ends the container as SIGTERM ends a process without a handler."""
        self._is_terminated = True
        await self.stop(0)

    async def _wait_for_exit(self, seconds: float) -> bool:
        try:
            async with asyncio.timeout(seconds):
                await self.exited.wait()
        except TimeoutError:
            return False
        return True

    async def kill(self) -> None:
        """Kills the container with SIGKILL."""
        # In a private PID namespace, killing PID 1 ends all processes. In a shared one, kill the whole
        # cgroup.
        everything = bool(self.record.cgroup) and self._shares_pid_namespace
        await self.engine.kill(self.id, "KILL", everything=everything)

    def mark_exited(self, code: int, reason: str, message: str = "", at: float = 0.0) -> None:
        self.stop_monitoring()
        self.record.status = replace(
            self.record.status,
            state=ContainerState.EXITED,
            finished_at=at or self._clock.now(),
            exit_code=code,
            reason=reason,
            message=message,
        )
        self.save()
        self.exited.set()
        self._on_exit(self.record)

    def save(self) -> None:
        """Saves the container's record. If the disk is full, the record is not saved, and the container keeps
        running.
        """
        try:
            records.save_record(self.bundle, self.record)
        except OSError as error:
            _LOG.warning("the state of a container can't be saved", container=self.id, error=str(error))
