"""Runs a command in a container and collects its output."""

from collections.abc import Mapping
from typing import Any, Final

from kube.base.process.child import Process
from kube.base.unpatched import asyncio
from kube.cri.interface import ExecSyncResponse, ExecTimeoutError
from kube.cri.oci.engine import OciRuntimeCli

_MAX_OUTPUT: Final = 16 * 1024 * 1024
"""Output beyond this size is dropped, as in containerd."""
_CHUNK_SIZE: Final = 64 * 1024


async def exec_sync(
    engine: OciRuntimeCli, container_id: str, process: Mapping[str, Any], seconds: float
) -> ExecSyncResponse:
    """Runs a process and collects its output. Raises ExecTimeoutError after ``seconds``; 0 means no timeout."""
    output, errors = bytearray(), bytearray()

    async def collect_output(running: Process) -> None:
        assert running.stdout is not None
        assert running.stderr is not None
        await asyncio.gather(
            _read_output_up_to_limit(running.stdout, output), _read_output_up_to_limit(running.stderr, errors)
        )

    try:
        async with asyncio.timeout(seconds or None):
            code = await engine.exec(container_id, process, collect_output)
    except TimeoutError:
        raise ExecTimeoutError(
            f"failed to exec in container: timeout {seconds:g}s exceeded: context deadline exceeded"
        ) from None
    return ExecSyncResponse(bytes(output), bytes(errors), code)


async def _read_output_up_to_limit(stream: asyncio.StreamReader, into: bytearray) -> None:
    while data := await stream.read(_CHUNK_SIZE):
        into += data[: _MAX_OUTPUT - len(into)]
