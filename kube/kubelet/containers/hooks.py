"""Runs the hooks of containers: postStart and preStop.

Follows pkg/kubelet/lifecycle/handlers.go.
"""

from collections.abc import Awaitable, Callable

from kube.api.types.core_v1 import Container, LifecycleHandler, Pod
from kube.cri.interface import RuntimeService, RuntimeServiceError
from kube.cri.probes import Dial, http_get, parse_port
from kube.kubelet import events
from kube.kubelet.containers.prober import resolve_named_port


class HandlerRunner:
    def __init__(
        self, runtime: RuntimeService, dial: Dial | None, sleep: Callable[[float], Awaitable[None]]
    ) -> None:
        """``dial`` opens a connection to a pod. Without it, an HTTP hook sends nothing, and only checks its port."""
        self._runtime = runtime
        self._dial = dial
        self._sleep = sleep

    async def run(
        self, handler: LifecycleHandler, pod: Pod, container: Container, container_id: str, pod_ip: str
    ) -> str:
        """Runs a hook and returns its error message, or an empty string on success. The message may contain
        secrets, so put it in the pod's status and not in an event.
        """
        who = f'for Container "{container.name}" in Pod "{events.format_pod(pod)}" failed'
        if handler.sleep is not None:
            await self._sleep(handler.sleep.seconds)
        elif handler.http_get is not None:
            action = resolve_named_port(handler.http_get, container)
            try:
                if self._dial is None:
                    parse_port(action.port)
                else:
                    await http_get(action, pod_ip, self._dial, "lifecycle")
            except (OSError, ValueError, RuntimeServiceError) as error:
                return f"HTTP lifecycle hook ({action.path}) {who} - error: {error}"
        elif handler.exec is not None:
            command = handler.exec.command
            what = f"Exec lifecycle hook ([{' '.join(command)}]) {who}"
            try:
                response = await self._runtime.exec_sync(container_id, command, 0)
            except RuntimeServiceError as error:
                return f'{what} - error: {error}, message: ""'
            if response.exit_code:
                output = (response.stdout + response.stderr).decode(errors="replace")
                errors = response.stderr.decode(errors="replace")
                why = f"command '{' '.join(command)}' exited with {response.exit_code}: {errors}"
                return f'{what} - error: {why}, message: "{output}"'
        return ""
