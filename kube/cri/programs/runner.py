"""Starts host programs for containers, and stops them when the container, the cluster or this process stops."""

import asyncio
import json
import os
import shutil
import sys
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from kube.base.clock import Clock
from kube.base.concurrency.host_tasks import STOP_SECONDS, HostTaskOwner, wait_for_tasks
from kube.base.concurrency.tasks import TaskOwner, wait_for_task
from kube.base.process.child import AnyProcess, create_subprocess
from kube.base.process.pids import kill_group
from kube.cri.interface import ContainerConfig, PodSandboxConfig, RuntimeServiceError
from kube.cri.programs import launcher
from kube.cri.programs.context import ContainerContext, MountedPaths, PodProcessLaunchHooks
from kube.cri.programs.coroutines import KILLED_EXIT_CODE, TERMINATED_EXIT_CODE, PodFunction, run_to_exit_code
from kube.cri.programs.directories import PodDirectories
from kube.cri.programs.log import HostProgramContainerLog, copy_to_log
from kube.cri.programs.network import Address, PodNetwork
from kube.cri.programs.rewriting import PortAndPathRewriter, is_safe_env_var
from kube.cri.programs.rules import ImageRule, find_image_rule, has_rule
from kube.cri.programs.running import ContainerProcessOrTask, ProgramPod
from kube.cri.programs.watchdog import Watchdog, can_run_scripts

_OUTPUT_DRAIN_TIMEOUT_SECONDS: Final = 1.0
"""The seconds to wait for remaining output after a program exits. The wait is limited because the program's
children may keep the pipes open.
"""

Access = Callable[[], tuple[str, bytes] | None]
"""Returns the API server's URL and CA certificate (PEM), or None if it has no URL."""


class HostProgramRunner:
    """Runs the host programs for all nodes of a cluster. ``wrap_context`` builds the argument of a coroutine."""

    def __init__(
        self,
        rules: Sequence[ImageRule],
        clock: Clock,
        access: Access,
        wrap_context: Callable[[ContainerContext], object] = lambda context: context,
        *,
        network: PodNetwork | None = None,
        directories: PodDirectories | None = None,
    ) -> None:
        self.network = network or PodNetwork()
        self.directories = directories or PodDirectories()
        self.pods: dict[str, ProgramPod] = {}
        """The pods with a running sandbox, by UID."""
        self._rules = rules
        self._clock = clock
        self._access = access
        self._wrap_context = wrap_context
        self._tasks = HostTaskOwner("programs")
        self._cleanups = TaskOwner("cleanup of programs")
        self._programs: dict[ContainerProcessOrTask, None] = {}
        self._watchdog = Watchdog()

    def find_image_rule(self, image: str) -> ImageRule | None:
        return find_image_rule(self._rules, image)

    def has_rule(self, image: str) -> bool:
        return has_rule(self._rules, image)

    def add_pod(self, pod: ProgramPod) -> None:
        self.remove_pod(pod.uid)
        self.pods[pod.uid] = pod
        self.network.add_pod(pod)

    def remove_pod(self, pod_uid: str) -> None:
        """Takes a pod off the network. Its files stay."""
        if (pod := self.pods.pop(pod_uid, None)) is not None:
            self.network.remove_pod(pod)

    async def resolve_port(self, pod_uid: str, port: int) -> Address | None:
        """Returns the address on the host that serves a pod's port, if there is one."""
        pod = self.pods.get(pod_uid)
        backend = None if pod is None else await self.network.find_backend(pod, port)
        return None if backend is None else backend.address

    async def start(
        self,
        rule: ImageRule,
        sandbox: PodSandboxConfig,
        container: ContainerConfig,
        exited: Callable[[int], None],
    ) -> ContainerProcessOrTask:
        """Starts a container's program. ``exited`` is later called with the shell-style exit code. Raises
        RuntimeServiceError.
        """
        if sandbox.uid not in self.pods:
            self.add_pod(ProgramPod(sandbox.uid, sandbox.namespace))
        pod = self.pods[sandbox.uid]
        program = ContainerProcessOrTask(container, HostProgramContainerLog(self._clock.now), self._tasks)
        try:
            context = self._build_context(rule, sandbox, pod, program)
            if rule.run is not None:
                program.virtual_process = self.network.create_process(pod, container.name)
                work = self._run_coroutine(rule.run, context, program)
            else:
                assert context.launch is not None
                self._watchdog.watch_directories(self.directories.temporary)
                process = await _spawn(context.launch.command(rule.argv), context.environment)
                program.pid = process.pid
                self._watchdog.watch_process(process.pid)
                work = self._monitor_process(process, program)
        except OSError as error:
            raise RuntimeServiceError(f"failed to prepare the program: {error}") from None
        self._programs[program] = None
        pod.programs[container.name] = program
        program.task = self._tasks.start(work, name=f"{sandbox.namespace}/{sandbox.name}/{container.name}")
        program.task.add_done_callback(lambda _: exited(self._clean_up_program(pod, program, context)))
        return program

    def _build_context(
        self, rule: ImageRule, sandbox: PodSandboxConfig, pod: ProgramPod, program: ContainerProcessOrTask
    ) -> ContainerContext:
        container = program.config
        host_port = partial(self.network.allocate_port, pod, program)
        folders = {mount.container_path: mount.host_path for mount in container.mounts}
        rewriter = PortAndPathRewriter([number for _, number in container.ports], host_port, folders)
        variables = rewriter.rewrite_environment(
            {name: value for name, value in container.envs if rule.run is not None or is_safe_env_var(name)}
        )
        variables |= {**self._build_api_access_env(sandbox, container), **rule.environment}

        def build_command(own: Sequence[str]) -> list[str]:
            words = [*own, *rewriter.rewrite_arguments((*container.command[1:], *container.args))]
            if (found := shutil.which(words[0], path=rule.environment.get("PATH"))) is None:
                raise RuntimeServiceError(f'the program "{words[0]}" is not found on the host')
            _check_batch_arguments(found, words[len(own) :])
            account = _find_service_account_dir(container)
            if account is not None and sys.platform == "linux" and can_run_scripts():
                empty = self.directories.ensure_pod_dir(pod.uid) / f"{container.name}.run"
                empty.mkdir(exist_ok=True)
                words = [sys.executable, "-I", "-S", launcher.__file__, str(empty), account, *words]
            return words

        return ContainerContext(
            name=sandbox.name,
            namespace=sandbox.namespace,
            container=container.name,
            args=container.args,
            environment=variables,
            host=self.network.host,
            port=host_port,
            address=partial(self.network.resolve_address, pod),
            path=MountedPaths(container).resolve,
            write_log=program.log.write_lines,
            is_killed=lambda: program.is_killed,
            pod=pod.spec,
            launch=PodProcessLaunchHooks(
                build_command, program.adopt_process_session, partial(self.resolve_port, pod.uid)
            ),
        )

    def _build_api_access_env(self, pod: PodSandboxConfig, container: ContainerConfig) -> dict[str, str]:
        """Returns the environment variables that point clients at the API server, with the pod's service
        account token.
        """
        access = self._access()
        if access is None:
            return {}
        url, ca = access
        host, _, port = url.rpartition("//")[2].rpartition(":")
        token = _find_service_account_dir(container)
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
        path = self.directories.ensure_pod_dir(pod.uid) / f"{container.name}.kubeconfig"
        path.write_text(json.dumps(config))
        return {
            "KUBECONFIG": str(path),
            "KUBERNETES_SERVICE_HOST": host.strip("[]"),
            "KUBERNETES_SERVICE_PORT": port,
        }

    async def _run_coroutine(
        self, run: PodFunction, context: ContainerContext, program: ContainerProcessOrTask
    ) -> None:
        main = partial(run_to_exit_code, run, self._wrap_context(context), context.write_log)
        process = program.virtual_process
        try:
            program.exit_code = await (main() if process is None else process.run(main, program.log))
        except asyncio.CancelledError:
            if not program.is_stopping:
                context.write_log("the coroutine's task was cancelled, but not by the kubelet", "stderr")
            raise

    async def _monitor_process(self, process: AnyProcess, program: ContainerProcessOrTask) -> None:
        """Copies a process's output to its log until it exits, then records the exit code."""
        assert process.stdout is not None
        assert process.stderr is not None
        readers = [
            self._tasks.start(copy_to_log(process.stdout, program.log, "stdout"), name="stdout"),
            self._tasks.start(copy_to_log(process.stderr, program.log, "stderr"), name="stderr"),
        ]
        try:
            code = await process.wait()
            for reader in readers:
                await wait_for_task(reader, _OUTPUT_DRAIN_TIMEOUT_SECONDS)
        finally:
            with suppress(OSError):
                kill_group(process.pid)  # a container's other processes end with its first one
            for reader in readers:
                reader.cancel()
        program.exit_code = code if code >= 0 else 128 - code
        self._watchdog.forget_process(process.pid)

    def _clean_up_program(
        self, pod: ProgramPod, program: ContainerProcessOrTask, context: ContainerContext
    ) -> int:
        """Releases what an exited program has held, and returns its exit code."""
        if program.is_killed:
            program.exit_code = KILLED_EXIT_CODE
        elif program.exit_code is None:  # the task that ran the program was cancelled
            program.exit_code = TERMINATED_EXIT_CODE
        program.log.mark_complete()
        del self._programs[program]
        if pod.programs.get(context.container) is program:
            del pod.programs[context.container]
        for connection in tuple(program.connections):
            connection.drain_and_close()
        for clean_up in context.cleanups:
            self._cleanups.start(clean_up(), name=context.name)
        return program.exit_code

    async def stop_all(self, grace_period: float | None = None) -> None:
        """Terminates all programs at once, and kills those that are still running after two seconds. With
        ``grace_period``, each pod first stops as if it had been deleted, within that many seconds.
        """
        if grace_period is not None:
            stops = [pod.stop_gracefully for pod in self.pods.values() if pod.stop_gracefully is not None]
            await asyncio.gather(*[stop(grace_period) for stop in stops])
        await asyncio.gather(*[program.stop(STOP_SECONDS) for program in self._programs])

    async def aclose(self) -> None:
        """Stops all programs and removes their temporary files."""
        await self.stop_all()
        await self._tasks.aclose()
        await wait_for_tasks(self._cleanups.running(), STOP_SECONDS)
        await self.network.aclose()
        self.directories.close()
        await self._watchdog.aclose()


def _find_service_account_dir(container: ContainerConfig) -> str | None:
    mounts = (each for each in container.mounts if each.container_path == launcher.ACCOUNT_PATH)
    return next((each.host_path for each in mounts), None)


def _check_batch_arguments(program: str, arguments: Sequence[str]) -> None:
    """Windows runs a batch file through cmd.exe, for which arguments can't be quoted safely."""
    for argument in arguments if program.lower().endswith((".bat", ".cmd")) else ():
        if any(each in argument for each in '"%!&<>^|\r\n'):
            raise RuntimeServiceError(
                f'"{program}" is a batch file, so cmd.exe would interpret the argument {argument!r}: '
                "name an executable in the rule instead"
            )


async def _spawn(words: Sequence[str], variables: Mapping[str, str]) -> AnyProcess:
    # Logs are UTF-8, but on Windows, Python writes to a pipe in the system's code page.
    defaults = {"PYTHONIOENCODING": "utf-8"} if sys.platform == "win32" else {}
    try:
        return await create_subprocess(
            *words,
            env={**defaults, **os.environ, **variables},
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", None) or error
        raise RuntimeServiceError(f'failed to start the program "{words[0]}" on the host: {why}') from None
