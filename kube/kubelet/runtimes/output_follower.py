"""Passes the logs of real containers to the cluster's ``ProgramOutput``."""

from contextlib import suppress
from typing import Final

from kube.base.process.exit_codes import KILLED_EXIT_CODE, TERMINATED_EXIT_CODE
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerConfig, RuntimeServiceError
from kube.cri.log_file import GAP_NOTICE
from kube.cri.node_runtime import NodeRuntime
from kube.cri.programs.output import ContainerOutput
from kube.cri.programs.references import RUNTIME as PROCESS
from kube.cri.programs.runner import HostProgramRunner

_MAX_LINE_BYTES: Final = 16 * 1024
_LINES_PER_ITERATION: Final = 200


def follow_container(
    programs: HostProgramRunner, machine: NodeRuntime, container_id: str, config: ContainerConfig
) -> None:
    """Follows a program, and any other container if the logs are printed. The runner follows coroutines itself."""
    rule = programs.find_image_rule(config.image)
    if rule is not None and rule.run is not None and machine.runtime.name == PROCESS:
        return
    if rule is not None or programs.output.terminal is not None:
        namespace, name, uid = (
            config.labels[f"io.kubernetes.pod.{each}"] for each in ("namespace", "name", "uid")
        )
        output = ContainerOutput(programs.output, namespace, name, config, rule)
        programs.output.followers.start(_copy_log(machine, uid, container_id, output), name=name)


async def _copy_log(machine: NodeRuntime, pod_uid: str, container_id: str, output: ContainerOutput) -> None:
    with suppress(RuntimeServiceError, OSError):  # the container or its node is gone
        log = machine.streams.container_log(container_id)
        number = 0
        line = b""
        while await log.wait_for_line(number):
            if number < (start := log.available_line_range().start):
                line += GAP_NOTICE
                number = start
                continue
            line += log.read_line(number).text  # a line from several writes has several entries
            if line.endswith(b"\n") or len(line) >= _MAX_LINE_BYTES:
                output.add_line(line)
                line = b""
            number += 1
            if number % _LINES_PER_ITERATION == 0:
                await asyncio.sleep(0)
        if line:
            output.add_line(line)
        for status in (await machine.runtime.pod_status(pod_uid)).containers:
            if status.id == container_id:
                was_stopped = (
                    status.exit_code in (KILLED_EXIT_CODE, TERMINATED_EXIT_CODE)
                    and status.reason != "OOMKilled"
                )
                output.finish(0 if was_stopped else status.exit_code, status.message, is_isolated=True)
