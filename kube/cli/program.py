"""The ``kube program`` command."""

import asyncio
import os
import signal
import sys

import click

from kube.cli.errors import CommandError
from kube.cli.sources import import_source


@click.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@click.argument("target", metavar="MODULE:FUNCTION")
@click.argument("args", nargs=-1, type=click.UNPROCESSED)
def program(target: str, args: tuple[str, ...]) -> None:
    """Run a pod's coroutine function as a container's command.

    The function gets a PodProgram with the container's real addresses, ports and paths, and with ARGS. SIGTERM
    cancels it, and the exit status is then 143. MODULE may also be a Python file.
    """
    # A container's first process ignores a signal that has no handler, and the imports take a while.
    signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))
    from kube.sdk.programs.container import run_in_container  # noqa: PLC0415  # see above

    module, _, name = target.rpartition(":")
    if not module or not name.isidentifier():
        raise click.UsageError(f"name the function as MODULE:FUNCTION, such as shop:run, not {target}")
    function = getattr(import_source(module), name, None)
    if not callable(function):
        raise CommandError(f"{module} has no function {name}: define it with async def {name}(pod)")
    sys.exit(asyncio.run(run_in_container(function, args)))
