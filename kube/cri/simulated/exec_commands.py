"""The exec probes and hooks of containers on simulated nodes. Those of host images run. Others are only
interpreted, because running them would let pods run any command on the host.
"""

import re
from collections.abc import Awaitable, Callable, Iterable
from typing import Final, NamedTuple

from kube.base.clock import Clock
from kube.base.unpatched import asyncio
from kube.cri.interface import ContainerConfig, ExecSyncResponse, ExecTimeoutError, RuntimeServiceError
from kube.cri.programs.context import MountedPaths
from kube.cri.programs.log import Stream
from kube.cri.programs.probed_files import find_tested_file
from kube.cri.programs.running import WriteOutput
from kube.cri.simulated.plain_commands import PROBABLY_ENDLESS, CommandEffects, simulate_command
from kube.cri.simulated.pod import SimulatedContainer
from kube.cri.simulated.transcript import ScriptedCommandStep, find_command_steps

_MAX_OUTPUT_BYTES: Final = 10 * 1024
_NOT_FOUND_EXIT_CODE: Final = 127
_FILE_CONDITION_PATTERN: Final = re.compile(r"\[\s+-[efr]\s")


class CommandOutcome(NamedTuple):
    seconds: float
    response: ExecSyncResponse

    async def play(
        self, timeout_seconds: float, sleep: Callable[[float], Awaitable[None]]
    ) -> ExecSyncResponse:
        """Takes as long as the command would. Raises ExecTimeoutError."""
        if 0 < timeout_seconds < self.seconds:
            await sleep(timeout_seconds)
            raise ExecTimeoutError("the command timed out")
        if self.seconds:
            await sleep(self.seconds)
        return self.response


def predict_command(container: SimulatedContainer, command: tuple[str, ...]) -> CommandOutcome | None:
    """Returns what the pod's ``exec`` script says about a command. In a container without a program, plain
    commands are known too. Returns None for any other command.
    """
    if (steps := find_command_steps(container.behaviour.exec, command)) is not None:
        return _sum_up_steps(steps)
    config = container.simulated_config
    # The image, or the command that was not run, may have created the file.
    if config is None or not command or _FILE_CONDITION_PATTERN.search(" ".join(command)):
        return None
    effects = simulate_command(command, config.envs)
    return None if effects is None or effects is PROBABLY_ENDLESS else _sum_up_effects(effects)


def _sum_up_steps(steps: Iterable[ScriptedCommandStep]) -> CommandOutcome:
    seconds, code = 0.0, 0
    output = {"stdout": "", "stderr": ""}
    for action, value in steps:
        if action == "exit":
            code = int(value)
            break
        if action == "sleep":
            seconds += float(value)
        elif action in output:
            output[action] += str(value)
    return CommandOutcome(
        seconds, ExecSyncResponse(output["stdout"].encode(), output["stderr"].encode(), code)
    )


def _sum_up_effects(effects: CommandEffects) -> CommandOutcome:
    output = "".join(f"{line}\n" for _, line in effects.output)
    return CommandOutcome(effects.run_time, ExecSyncResponse(output.encode(), exit_code=effects.exit_code))


def parse_command(command: tuple[str, ...], mount_paths: Iterable[str]) -> CommandEffects | str | None:
    """Returns the effects of a plain command, the path of a mounted file whose existence the command tests, or
    None if the command can't be interpreted.
    """
    if path := find_tested_file(command):
        is_mounted = any(f"{path}/".startswith(f"{each}/") for each in mount_paths)
        return path if is_mounted else None
    effects = simulate_command(command) if command else None
    if effects is None or effects is PROBABLY_ENDLESS or effects.touched:
        return None
    return effects


async def interpret_command(
    command: tuple[str, ...], container: ContainerConfig, timeout_seconds: float, clock: Clock
) -> ExecSyncResponse:
    """A command that can't be interpreted succeeds, as the pod's Event says. Raises ExecTimeoutError."""
    parsed = parse_command(command, (mount.container_path for mount in container.mounts))
    if isinstance(parsed, CommandEffects):
        return await _sum_up_effects(parsed).play(timeout_seconds, clock.sleep)
    if parsed is not None and not _has_file(container, parsed):
        return ExecSyncResponse(stderr=f"{parsed}: No such file or directory".encode(), exit_code=1)
    return ExecSyncResponse()


def _has_file(container: ContainerConfig, path: str) -> bool:
    try:
        return MountedPaths(container).resolve(path).exists()
    except KeyError:
        return False


async def run_command(
    execute: Callable[[WriteOutput], Awaitable[int]], timeout_seconds: float
) -> ExecSyncResponse:
    """Raises ExecTimeoutError."""
    output = {"stdout": b"", "stderr": b""}

    async def collect(data: bytes, name: Stream) -> None:
        output[name] = (output[name] + data)[:_MAX_OUTPUT_BYTES]

    try:
        async with asyncio.timeout(timeout_seconds or None):
            code = await execute(collect)
    except TimeoutError:
        raise ExecTimeoutError("the command timed out") from None
    except RuntimeServiceError as error:
        return ExecSyncResponse(stderr=str(error).encode(), exit_code=_NOT_FOUND_EXIT_CODE)
    return ExecSyncResponse(output["stdout"], output["stderr"], code)
