"""The exec probes and hooks of containers with programs. Those of host images run. Others are only interpreted,
because running them would let pods run any command on the host.
"""

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from kube.base.clock import Clock
from kube.cri.interface import ContainerConfig, ExecSyncResponse, ExecTimeoutError, RuntimeServiceError
from kube.cri.programs.context import MountedPaths
from kube.cri.programs.log import Stream
from kube.cri.programs.running import WriteOutput
from kube.cri.simulated.plain_commands import PROBABLY_ENDLESS, CommandEffects, simulate_command

_MAX_OUTPUT_BYTES: Final = 10 * 1024
_NOT_FOUND_EXIT_CODE: Final = 127
_FILE_TEST_PATTERN: Final = re.compile(
    r"(?:[\w/]*sh -c )?(?:/[\w/]+/)?(?:cat|ls|stat|(?:test|\[) -[efr]) ((?:/\.?[\w-][\w.-]*)+)(?: \])?"
)


def parse_command(command: tuple[str, ...], mount_paths: Iterable[str]) -> CommandEffects | str | None:
    """Returns the effects of a plain command, the path of a mounted file whose existence the command tests, or
    None if the command can't be interpreted.
    """
    if found := _FILE_TEST_PATTERN.fullmatch(" ".join(command)):
        is_mounted = any(f"{found[1]}/".startswith(f"{each}/") for each in mount_paths)
        return found[1] if is_mounted else None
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
        if 0 < timeout_seconds < parsed.run_time:
            await clock.sleep(timeout_seconds)
            raise ExecTimeoutError("the command timed out")
        await clock.sleep(parsed.run_time)
        output = "".join(f"{line}\n" for _, line in parsed.output)
        return ExecSyncResponse(stdout=output.encode(), exit_code=parsed.exit_code)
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
