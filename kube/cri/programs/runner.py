"""Starts host programs for containers, and stops them when the container, the cluster or this process stops."""

import asyncio
import inspect
import json
import os
import shutil
import signal
import socket
import sys
import traceback
from base64 import b64encode
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from tempfile import mkdtemp
from typing import Final, Literal

from kube.base.callbacks import to_exception
from kube.base.clock import Clock, LoopClock, get_underlying_clock
from kube.base.concurrency.host_tasks import (
    STOP_SECONDS,
    HostTaskOwner,
    abort_tasks,
    call_async_host_function,
)
from kube.base.concurrency.tasks import wait_for_task
from kube.base.process.pids import kill_group
from kube.cri.interface import ContainerConfig, PodSandboxConfig, RuntimeServiceError
from kube.cri.programs import guard, launcher
from kube.cri.programs.listeners import is_session_listening
from kube.cri.programs.program import MAX_LINE, HostProgramContainerLog, PodProcessLaunchHooks, PodProgram
from kube.cri.programs.rewriting import PortAndPathRewriter, is_safe_env_var
from kube.cri.programs.rules import ImageRule, find_image_rule

_OUTPUT_DRAIN_TIMEOUT_SECONDS: Final = 1.0
"""The seconds to wait for remaining output after a program exits. The wait is limited because the program's
children may keep the pipes open.
"""
_KILL_SECONDS: Final = 5.0
"""The seconds to wait for a killed process."""
_LOOPBACK: Final = "127.0.0.1"
_TMPFS_DIR: Final = Path("/dev/shm")  # noqa: S108  # subdirectories get random names

Access = Callable[[], tuple[str, bytes] | None]
"""Returns the API server's URL and CA certificate (PEM), or None if it has no URL."""


class ContainerProcessOrTask:
    """The process or coroutine that runs for one container. ``exit_code`` is None while it runs."""

    def __init__(self, log: HostProgramContainerLog) -> None:
        self.log = log
        self.exit_code: int | None = None
        self.is_stopping = False
        self._open: set[int] = set()
        self.task: asyncio.Task[None]
        self.pid = 0
        """The program's PID and process group ID, or 0 for a coroutine."""
        self._adopted = 0

    def adopt_process_session(self, session: int) -> None:
        """Registers the session ID of a process that this container's coroutine has launched. Connections to
        the pod's ports may then be forwarded to processes in that session.
        """
        self._adopted = session

    async def is_listening(self, port: int) -> bool:
        """Returns whether the program itself is listening on this host port."""
        session = self.pid or self._adopted
        if self.exit_code is not None or not session:
            return False
        # Use a thread, because scanning all host processes would block the event loop.
        if port not in self._open and await asyncio.to_thread(is_session_listening, session, port):
            self._open.add(port)
        return port in self._open

    def terminate(self) -> None:
        """Sends SIGTERM to the container's process. If the container runs as an asyncio task, cancels the
        task instead.
        """
        self._signal_process_or_cancel_task(lambda pid: os.kill(pid, signal.SIGTERM))

    def kill(self) -> None:
        """Kills the program and its children, as happens when a container's PID 1 exits."""
        self._signal_process_or_cancel_task(kill_group)

    def _signal_process_or_cancel_task(self, end: Callable[[int], None]) -> None:
        if self.exit_code is not None:
            return
        self.is_stopping = True
        if self.pid:
            with suppress(OSError):
                end(self.pid)
        else:
            self.task.cancel()

    async def stop(self, seconds: float) -> None:
        """Terminates the program, and kills it if it does not exit within ``seconds``."""
        self.terminate()
        if await wait_for_task(self.task, seconds):
            return
        if self.pid:
            self.kill()
            await wait_for_task(self.task, _KILL_SECONDS)
        else:
            await abort_tasks([self.task])


class HostProgramRunner:
    """Runs the host programs for all nodes of a cluster."""

    def __init__(self, rules: Sequence[ImageRule], clock: Clock, access: Access) -> None:
        self._rules = rules
        self._clock = clock
        self._access = access
        self._tasks = HostTaskOwner("programs")
        self._programs: dict[ContainerProcessOrTask, None] = {}
        self._ports: dict[str, dict[int, int]] = {}
        self._root: Path | None = None
        self._memory: Path | None = None
        self._guard: asyncio.subprocess.Process | None = None
        self._guard_lock = asyncio.Lock()

    def find_image_rule(self, image: str) -> ImageRule | None:
        return find_image_rule(self._rules, image)

    def ensure_pod_dir(self, pod_uid: str) -> Path:
        if self._root is None:
            self._root = self._memory = Path(mkdtemp(prefix="kube-pods-"))
            with suppress(OSError):  # only Linux has /dev/shm
                self._memory = Path(mkdtemp(prefix="kube-pods-", dir=_TMPFS_DIR))
        folder = self._root / pod_uid
        folder.mkdir(mode=0o700, exist_ok=True)
        return folder

    def pod_tmpfs_dir(self, pod_uid: str) -> Path:
        """Returns a private directory for a pod's Secrets and tokens, on a tmpfs if the system has one."""
        on_disk = self.ensure_pod_dir(pod_uid)
        return on_disk if self._memory is None else self._memory / pod_uid

    @property
    def _root_dirs(self) -> set[Path]:
        return {each for each in (self._root, self._memory) if each is not None}

    def clean_up_pod(self, pod_uid: str) -> None:
        """Removes the files of a pod, and frees its ports."""
        self._ports.pop(pod_uid, None)
        for root in self._root_dirs:
            shutil.rmtree(root / pod_uid, ignore_errors=True)

    async def resolve_port(
        self, image: str, pod_uid: str, port: int, program: ContainerProcessOrTask | None
    ) -> tuple[str, int] | None:
        """Returns the address on the host that serves a pod's port. Returns None if the port is not mapped to
        an address and ``program`` is not listening on it.
        """
        rule = self.find_image_rule(image)
        if rule is not None and rule.address:
            return rule.target
        given = self._ports.get(pod_uid, {}).get(port)
        if given is not None:
            return _LOOPBACK, given
        return (_LOOPBACK, port) if program is not None and await program.is_listening(port) else None

    async def start(
        self,
        rule: ImageRule,
        pod: PodSandboxConfig,
        container: ContainerConfig,
        exited: Callable[[int], None],
    ) -> ContainerProcessOrTask:
        """Starts a container's program. ``exited`` is later called with the shell-style exit code. Raises
        RuntimeServiceError.
        """
        self.ensure_pod_dir(pod.uid)
        if not isinstance(get_underlying_clock(self._clock), LoopClock):
            await self._ensure_watchdog()
        program = ContainerProcessOrTask(HostProgramContainerLog(self._clock.now))
        ports = [number for _, number in container.ports]
        folders = {mount.container_path: mount.host_path for mount in container.mounts}
        host_port = partial(self._allocate_host_port, pod.uid)
        rewrite = PortAndPathRewriter(ports, host_port, folders)
        variables = {
            rewrite.rewrite_env_name(name): rewrite(value)
            for name, value in container.envs
            if is_safe_env_var(name)
        }
        variables |= {**self._build_api_access_env(pod, container, folders), **rule.environment}
        environment = {**os.environ, **variables}

        def build_command(own: Sequence[str]) -> list[str]:
            words = [*own, *map(rewrite, (*container.command[1:], *container.args))]
            if shutil.which(words[0], path=environment.get("PATH")) is None:
                raise RuntimeServiceError(f'the program "{words[0]}" is not found on the host')
            account = folders.get(launcher.ACCOUNT_PATH)
            if account is not None and sys.platform == "linux":
                empty = self.ensure_pod_dir(pod.uid) / f"{container.name}.run"
                empty.mkdir(exist_ok=True)
                words = [sys.executable, "-I", "-S", launcher.__file__, str(empty), account, *words]
            return words

        if rule.run is not None:
            launch = PodProcessLaunchHooks(
                build_command,
                program.adopt_process_session,
                lambda port: self.resolve_port(container.image, pod.uid, port, program),
            )
            answered = PodProgram(pod, container, variables, host_port, program.log, launch=launch)
            work = _run_coroutine_as_container(rule.run, answered, program)
        else:
            process = await self._spawn(build_command(rule.argv), environment)
            program.pid = process.pid
            await self._notify_watchdog(f"+{process.pid}")
            work = self._monitor_process(process, program)
        self._programs[program] = None
        program.task = self._tasks.start(work, name=f"{pod.namespace}/{pod.name}/{container.name}")
        program.task.add_done_callback(lambda _: self._on_program_exit(program, exited))
        return program

    def _allocate_host_port(self, pod_uid: str, port: int) -> int:
        ports = self._ports.setdefault(pod_uid, {})
        if port not in ports:
            with socket.socket() as probe:
                probe.bind((_LOOPBACK, 0))
                ports[port] = probe.getsockname()[1]
        return ports[port]

    def _build_api_access_env(
        self, pod: PodSandboxConfig, container: ContainerConfig, folders: Mapping[str, str]
    ) -> dict[str, str]:
        """Returns the environment variables that point clients at the API server, with the pod's service
        account token.
        """
        access = self._access()
        if access is None:
            return {}
        url, ca = access
        host, _, port = url.rpartition("//")[2].rpartition(":")
        token = folders.get(launcher.ACCOUNT_PATH)
        user = {} if token is None else {"tokenFile": f"{token}/token"}
        cluster = {"server": url, "certificate-authority-data": b64encode(ca).decode()}
        context = {"cluster": "pod", "user": "pod", "namespace": pod.namespace}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "pod", "cluster": cluster}],
            "users": [{"name": "pod", "user": user}],
            "contexts": [{"name": "pod", "context": context}],
            "current-context": "pod",
        }
        path = self.ensure_pod_dir(pod.uid) / f"{container.name}.kubeconfig"
        path.write_text(json.dumps(config))
        return {
            "KUBECONFIG": str(path),
            "KUBERNETES_SERVICE_HOST": host.strip("[]"),
            "KUBERNETES_SERVICE_PORT": port,
        }

    # Processes

    async def _spawn(
        self, words: Sequence[str], environment: Mapping[str, str]
    ) -> asyncio.subprocess.Process:
        try:
            return await asyncio.create_subprocess_exec(
                *words,
                env=environment,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            why = getattr(error, "strerror", None) or error
            raise RuntimeServiceError(
                f'failed to start the program "{words[0]}" on the host: {why}'
            ) from None

    async def _ensure_watchdog(self) -> None:
        async with self._guard_lock:
            if self._guard is None:
                await self._start_watchdog()

    async def _start_watchdog(self) -> None:
        self._guard = await asyncio.create_subprocess_exec(
            *(sys.executable, "-I", "-S", guard.__file__),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,
        )
        for root in self._root_dirs:
            await self._notify_watchdog(str(root))

    async def _notify_watchdog(self, line: str) -> None:
        if self._guard is not None and self._guard.stdin is not None:
            with suppress(ConnectionError):
                self._guard.stdin.write(f"{line}\n".encode())
                await self._guard.stdin.drain()

    async def _monitor_process(
        self, process: asyncio.subprocess.Process, program: ContainerProcessOrTask
    ) -> None:
        """Copies a process's output to its log until it exits, then records the exit code."""
        assert process.stdout is not None
        assert process.stderr is not None
        readers = [
            self._tasks.start(_copy_to_log(process.stdout, program.log, "stdout"), name="stdout"),
            self._tasks.start(_copy_to_log(process.stderr, program.log, "stderr"), name="stderr"),
        ]
        try:
            code = await process.wait()
            for reader in readers:
                await wait_for_task(reader, _OUTPUT_DRAIN_TIMEOUT_SECONDS)
        finally:
            program.kill()  # kill any remaining child processes
            for reader in readers:
                reader.cancel()
        program.exit_code = code if code >= 0 else 128 - code
        await self._notify_watchdog(f"-{process.pid}")

    def _on_program_exit(self, program: ContainerProcessOrTask, exited: Callable[[int], None]) -> None:
        if program.exit_code is None:  # the task that ran the program was cancelled
            program.exit_code = 128 + signal.SIGTERM
        program.log.mark_complete()
        self._programs.pop(program, None)
        exited(program.exit_code)

    async def stop_all(self) -> None:
        """Terminates all programs at once, and kills those that are still running after two seconds."""
        await asyncio.gather(*[program.stop(STOP_SECONDS) for program in self._programs])

    async def aclose(self) -> None:
        """Stops all programs and removes their files."""
        await self.stop_all()
        await self._tasks.aclose()
        for root in self._root_dirs:
            shutil.rmtree(root, ignore_errors=True)
        if self._guard is not None and self._guard.stdin is not None:
            self._guard.stdin.close()
            await self._guard.wait()


async def _run_coroutine_as_container(
    answer: Callable[[PodProgram], Awaitable[object]], pod: PodProgram, program: ContainerProcessOrTask
) -> None:
    try:
        program.exit_code = _to_exit_code(await call_async_host_function(_call_until_exit, answer, pod))
    except Exception:  # noqa: BLE001  # reported in the container's log
        for line in traceback.format_exc().splitlines(keepends=True):
            program.log.write(line.encode(errors="backslashreplace"), "stderr")
        program.exit_code = 1
    except asyncio.CancelledError:
        if not program.is_stopping:
            program.log.write(b"the coroutine's task was cancelled, but not by the kubelet\n", "stderr")
        raise


async def _call_until_exit(run: Callable[[PodProgram], Awaitable[object]], pod: PodProgram) -> object:
    """Lets ``sys.exit`` end the container, as it would end a process."""
    try:
        started: object = run(pod)
        if not inspect.isawaitable(started):
            raise TypeError(f"{run!r} is not a coroutine function: define it with async def")
        return await started
    except SystemExit as error:
        failure = to_exception(error)
        if not isinstance(error.code, int | None):
            raise failure from error
        return int(error.code or 0)


def _to_exit_code(result: object) -> int:
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"the coroutine returned {result.__qualname__}(), which never ran: await it")
    if not isinstance(result, int):
        return 0
    # True is 1 for sys.exit, but its author probably means success.
    if isinstance(result, bool) or not -(1 << 31) <= result < 1 << 31:
        raise ValueError(
            f"the coroutine returned {result}, which is not an exit code: return None or 0 for success, "
            "and 1 to 255 for a failure"
        )
    return int(result)


async def _copy_to_log(
    stream: asyncio.StreamReader, log: HostProgramContainerLog, name: Literal["stdout", "stderr"]
) -> None:
    rest = b""
    while data := await stream.read(MAX_LINE):
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            log.write(line + b"\n", name)
        if len(rest) >= MAX_LINE:
            log.write(rest, name)
            rest = b""
    if rest:
        log.write(rest, name)
