"""Runs a pod's coroutine as the main process of a real container."""

import asyncio
import os
import signal
import socket
import sys
from collections.abc import Sequence
from pathlib import Path

from kube.client.kubeconfig.in_cluster import find_pod_namespace
from kube.cri.programs.context import ContainerContext
from kube.cri.programs.coroutines import TERMINATED_EXIT_CODE, PodFunction, run_to_exit_code
from kube.cri.programs.log import Stream
from kube.sdk.programs.program import PodProgram


async def run_in_container(run: PodFunction, args: Sequence[str]) -> int:
    """Returns the exit code. The first SIGTERM cancels the coroutine."""
    task = asyncio.current_task()
    assert task is not None

    def terminate(*_: object) -> None:
        signal.signal(signal.SIGTERM, lambda *_: None)
        if not task.done():
            task.get_loop().call_soon_threadsafe(task.cancel)

    signal.signal(signal.SIGTERM, terminate)
    context = _build_context(args)
    try:
        return await run_to_exit_code(run, PodProgram(context), _write_log)
    except asyncio.CancelledError:
        return TERMINATED_EXIT_CODE
    finally:
        for clean_up in context.cleanups:
            await clean_up()


def _build_context(args: Sequence[str]) -> ContainerContext:
    variables = dict(os.environ)
    return ContainerContext(
        name=variables.get("POD_NAME") or socket.gethostname(),
        namespace=find_pod_namespace(variables),
        container=variables.get("CONTAINER_NAME", ""),
        args=tuple(args),
        environment=variables,
        host="::" if ":" in variables.get("KUBERNETES_SERVICE_HOST", "") else "0.0.0.0",
        port=int,
        address=_keep_address,
        path=Path,
        write_log=_write_log,
    )


async def _keep_address(name: str, port: int) -> tuple[str, int]:
    return name, port


def _write_log(text: str, stream: Stream) -> None:
    print(text, file=sys.stdout if stream == "stdout" else sys.stderr, flush=True)
