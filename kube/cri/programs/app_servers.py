"""Recognizes a pod's command that only starts a server for an application, such as ``uvicorn main:app``,
or that runs its module. An ``app`` rule stands for such a command. Does no I/O.
"""

import re
import shlex
from collections.abc import Sequence
from itertools import takewhile
from pathlib import PurePath
from typing import Final

from kube.cri.interface import ContainerConfig
from kube.cri.programs.rules import APP_PATTERN, split_app

_SERVERS: Final = (
    "daphne",
    "fastapi",
    "granian",
    "gunicorn",
    "hypercorn",
    "uvicorn",
    "uwsgi",
    "waitress-serve",
)
_LAUNCHER_PATTERN: Final = re.compile(r"exec|uv|poetry|pipenv|run|python[\d.]*|-[mu]")
_SHELL_OPERATOR_PATTERN: Final = re.compile(r"[;&|<>`(\n]")
_PORT_PATTERN: Final = re.compile(r" (?:(?:--port|-p)[ =]|(?:--bind|-b|--listen|--http)[ =]\S*:)(\d+) ")
_ADDRESS_PATTERN: Final = re.compile(r" (?:--host|--bind|-b|--listen|--http)[ =](\S+)")
_LOOPBACK_PATTERN: Final = re.compile(r"(127\.0\.0\.1|localhost|::1|\[::1\])(:\S+)?")


def serves_app(words: Sequence[str], app: str) -> bool:
    """``words`` are a container's ``command`` and ``args``."""
    if _find_module_call(words)[:1] == (split_app(app)[0],):
        return True
    command = _find_server_command(words)
    return bool(command) and all(each == app for each in command if APP_PATTERN.fullmatch(each))


def listens_on_loopback(words: Sequence[str]) -> bool:
    """Returns whether the command names its server's addresses, and all are local. A server's default does not count."""
    addresses = _ADDRESS_PATTERN.findall(" ".join(_find_server_command(words)))
    return bool(addresses) and all(map(_LOOPBACK_PATTERN.fullmatch, addresses))


def select_app_arguments(container: ContainerConfig) -> tuple[str, ...]:
    """Returns the container's ``args``, after the address on which its own server would listen."""
    if not container.command:
        return container.args
    command = _find_server_command((*container.command, *container.args))
    if not command and (call := _find_module_call((*container.command, *container.args))):
        return call[1:]
    arguments = tuple(each for each in container.args if not (command and APP_PATTERN.fullmatch(each)))
    if listens_on_loopback(command):
        arguments = "--host", "127.0.0.1", *arguments
    if found := _PORT_PATTERN.search(f"{' '.join(command)} "):
        return "--port", found[1], *arguments
    return arguments


def _find_module_call(words: Sequence[str]) -> tuple[str, ...]:
    """Returns the module and the arguments of ``python -m MODULE``, or nothing."""
    launcher = list(takewhile(lambda each: _LAUNCHER_PATTERN.fullmatch(PurePath(each).name), words))
    return tuple(words[len(launcher) :]) if launcher[-1:] == ["-m"] else ()


def _find_server_command(words: Sequence[str]) -> Sequence[str]:
    """Returns the words from the server's name on, or none if the command does anything else."""
    match words:
        case [shell, "-c", script] if PurePath(shell).name in ("sh", "bash"):
            if _SHELL_OPERATOR_PATTERN.search(script.strip()):
                return ()
            try:
                words = shlex.split(script)
            except ValueError:
                return ()
    for index, word in enumerate(words):
        name = PurePath(word).name
        if name in _SERVERS:
            return words[index:]
        if not _LAUNCHER_PATTERN.fullmatch(name):
            break
    return ()
