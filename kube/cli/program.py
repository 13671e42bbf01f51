"""The ``kube program`` command."""

import os
import signal

import click

lazy from kube.sdk.programs.container import run_program


@click.command(context_settings={"ignore_unknown_options": True, "allow_interspersed_args": False})
@click.argument("target", metavar="MODULE:NAME")
@click.argument("args", nargs=-1, type=click.UNPROCESSED)
def program(target: str, args: tuple[str, ...]) -> None:
    """Run a Python application or coroutine function. Use this as a container's command.

    An ASGI, WSGI or aiohttp application takes its port from --port in ARGS, or else from $PORT. The default
    is 8000. --threads or $WSGI_THREADS sets the number of threads of a WSGI application. A coroutine function
    is called with a PodProgram that holds ARGS. On SIGTERM, the program stops gracefully and exits with 143.

    MODULE may also be a Python file. To call a factory or a main function, add parentheses: 'main:create_app()'.
    """
    # A container's first process ignores a signal that has no handler, and the imports take a while.
    signal.signal(signal.SIGTERM, lambda number, _: os._exit(128 + number))
    run_program(target, args)
