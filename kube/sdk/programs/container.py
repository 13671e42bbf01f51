"""Runs ``kube program``: the main process of a real container, or of a container on a simulated node."""

import asyncio
import json
import os
import signal
import socket
import sys
import threading
import traceback
from collections.abc import Sequence
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import NoReturn, get_args

from msgspec.structs import replace

from kube.base.process.exit_codes import TERMINATED_EXIT_CODE
from kube.base.sources import SourceError
from kube.client.kubeconfig.in_cluster import find_pod_namespace
from kube.cri.interface import ContainerConfig, Mount
from kube.cri.programs.context import ContainerContext, MountedPaths
from kube.cri.programs.control import CONTROL_VARIABLE, INTERFACE_VARIABLE, MOUNTS_VARIABLE, ControlClient
from kube.cri.programs.coroutines import PodFunction, run_to_exit_code
from kube.cri.programs.log import Stream
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.rules import Interface, split_app
from kube.sdk.programs.entry_point import load_entry_point
from kube.sdk.programs.interpreter import prepare_interpreter
from kube.sdk.programs.program import PodProgram, connect_over_https, require_token
lazy from kube.sdk.client import Client


def run_program(target: str, args: Sequence[str]) -> NoReturn:
    # A container's first process ignores a signal that has no handler, and the imports take a while.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(TERMINATED_EXIT_CODE))
    prepare_interpreter(split_app(target)[0], args)
    with asyncio.Runner() as runner:  # a module that asks for the event loop gets the one that will serve it
        try:
            function = _load(target, runner)
        except SourceError as error:
            _print_traceback_of_module(error.__cause__)
            sys.exit(f"Error: {error}")
        sys.exit(runner.run(_run_until_exit(function, args)))


def _load(target: str, runner: asyncio.Runner) -> PodFunction:
    """Only uvicorn loads an application on the running loop. Any other program may start a loop of its own."""

    async def load_on_loop() -> PodFunction:
        return load_entry_point(target, interface)

    interface = os.environ.get(INTERFACE_VARIABLE) or "auto"
    if interface not in get_args(Interface):
        raise SourceError(
            f"${INTERFACE_VARIABLE} is one of {', '.join(get_args(Interface))}, not {interface}"
        )
    if not interface.startswith("asgi"):
        try:
            return load_entry_point(target, interface)
        except (RuntimeError, SourceError) as error:
            # Only its text identifies this error of asyncio.
            if not str(error).endswith("no running event loop"):
                raise
        _write_log(
            f"{target} needs a running event loop, so it is loaded again on one. "
            "To load an ASGI application only once, set interface: asgi in its rule.",
            "stderr",
        )
    return runner.run(load_on_loop())


def _print_traceback_of_module(error: BaseException | None) -> None:
    frames = None if error is None else error.__traceback__
    while frames is not None and frames.tb_frame.f_code.co_name != "<module>":
        frames = frames.tb_next
    if frames is not None:
        traceback.print_exception(None, error, frames)


async def _run_until_exit(run: PodFunction, args: Sequence[str]) -> int:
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
        return await run_to_exit_code(run, PodProgram(context, _connect), _write_log)
    except asyncio.CancelledError:
        return TERMINATED_EXIT_CODE
    finally:
        for clean_up in context.cleanups:
            await clean_up()


def _build_context(args: Sequence[str]) -> ContainerContext:
    variables = dict(os.environ)
    context = ContainerContext(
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
        owns_process=True,
    )
    working_dir = ""
    if key := variables.get(CONTROL_VARIABLE):
        node = ControlClient(key)
        name, namespace, container, working_dir = node.call_blocking("identity")
        context = replace(
            context,
            name=name,
            namespace=namespace,
            container=container,
            host=LOOPBACK,
            port=cache(partial(node.call_blocking, "port")),
            address=partial(_ask_for_address, node),
        )
        if os.name == "nt":
            threading.Thread(target=_relay_termination, args=(node,), daemon=True).start()
    if text := variables.get(MOUNTS_VARIABLE):
        mounts = tuple(Mount(*paths) for paths in json.loads(text).items())
        config = ContainerConfig(context.container, "", "", working_dir=working_dir, mounts=mounts)
        context = replace(context, path=MountedPaths(config).resolve)
    return context


def _connect(context: ContainerContext) -> Client:
    if CONTROL_VARIABLE in context.environment:  # the pod's kubeconfig would make it an anonymous user
        require_token(context)
    return connect_over_https(context)


def _relay_termination(node: ControlClient) -> None:
    """On Windows, one process can't send SIGTERM to another."""
    with suppress(OSError, RuntimeError):
        node.call_blocking("termination")
    signal.raise_signal(signal.SIGTERM)


async def _ask_for_address(node: ControlClient, name: str, port: int) -> tuple[str, int]:
    host, number = await node.call("address", name, port)
    return host, number


async def _keep_address(name: str, port: int) -> tuple[str, int]:
    return name, port


def _write_log(text: str, stream: Stream) -> None:
    print(text, file=sys.stdout if stream == "stdout" else sys.stderr, flush=True)
