"""The arguments ``operator``, ``operator_image`` and ``operator_timeout`` of the marker ``kube_cluster``."""

import os
import re
import shlex
import shutil
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from kube.base.durations import parse_positive_duration
from kube.base.paths import expand_path
from kube.base.shell import split_command
from kube.base.unpatched import asyncio
from kube.operators.deployment import OperatorDeployment
from kube.operators.errors import OperatorError, UnreachableWebhooksError
from kube.operators.programs import shorten_go_stack_traces
from kube.operators.runner import START_SECONDS, OperatorRunner, OperatorTarget
from kube.testing.failures import ReportedOperator


class OperatorSettings(NamedTuple):
    words: list[str]
    manifests: Any
    image: str | None
    seconds: float


def take_operator_settings(settings: dict[str, Any]) -> OperatorSettings:
    """Leaves the arguments for ``Cluster``. Raises TypeError or ValueError."""
    command = settings.pop("operator", None)
    if isinstance(command, str):
        words = split_command(command)
    elif isinstance(command, os.PathLike):
        words = [os.path.abspath(command)]  # noqa: PTH100  # a Path drops "./"
    elif isinstance(command, list | tuple):
        words = [os.fspath(each) for each in command]
    else:
        words = []
    if not words:
        raise TypeError(
            f'operator is a command, as in operator="./manager", not {command!r}. '
            "To run a Controller in this process, write: with kube_server.running(controller)"
        )
    if settings.get("test_bench") is False:
        raise ValueError("operator needs the request log: leave out test_bench=False")
    seconds = parse_positive_duration(settings.pop("operator_timeout", START_SECONDS), "operator_timeout")
    words[0] = _find_program(words[0])
    settings.setdefault("listen", ("127.0.0.1", 0))
    return OperatorSettings(
        words, settings.pop("manifests", None), settings.pop("operator_image", None), seconds
    )


def _find_program(name: str) -> str:
    """``python`` and ``kopf`` are those of pytest's virtual environment, even if that is not activated."""
    if name.startswith("~"):
        return str(expand_path(name))
    path = os.pathsep.join((sysconfig.get_path("scripts"), os.environ.get("PATH", os.defpath)))
    if (found := shutil.which(name, path=path)) is None:
        place = f"in {Path.cwd()}" if os.path.dirname(name) else "on the PATH"  # noqa: PTH120  # a Path drops "./"
        raise ValueError(f"the operator's program {name} is not found {place}, or is not executable")
    return os.path.abspath(found)  # noqa: PTH100  # a virtual environment's symlink must stay


async def open_runner(settings: OperatorSettings, target: OperatorTarget) -> OperatorRunner:
    return OperatorRunner(settings.words, target, settings.seconds)


async def install_and_start(runner: OperatorRunner, settings: OperatorSettings) -> None:
    await runner.install(settings.manifests, settings.image, "operator_image")
    runner.forget_requests()
    await runner.start()


async def check(runner: OperatorRunner) -> None:
    await asyncio.sleep(0)  # only a running loop notices an exit
    runner.check()
    await runner.check_workload()


@contextmanager
def reporting_to_pytest() -> Iterator[None]:
    __tracebackhide__ = True
    try:
        yield
    except UnreachableWebhooksError as error:
        raise pytest.skip.Exception(f"needs a cluster of its own: {error}", _use_item_location=True) from None
    except OperatorError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None


def observe_operator(runner: OperatorRunner, settings: OperatorSettings) -> ReportedOperator:
    lines = list(runner.notes)
    if runner.has_started:
        place = "as an administrator, because the manifests have no Deployment for it"
        words = list(settings.words)
        if (deployed := runner.deployed) is not None:
            words += map(
                str, (*(deployed.container.get("command") or ())[1:], *(deployed.container.get("args") or ()))
            )
            lines += _describe_unmounted_paths(deployed, runner.logs())
            place = f"in place of {deployed.workload} in {deployed.namespace}, as {deployed.user}"
        lines += [
            f"The operator ran {place}: {shlex.join(words)}",
            f"It has watched: {', '.join(runner.list_watches()) or 'nothing'}.",
        ]
    return ReportedOperator(runner.find_failure(), lines, shorten_go_stack_traces(runner.logs()))


def _describe_unmounted_paths(deployed: OperatorDeployment, log: str) -> Iterator[str]:
    missing = [line for line in log.splitlines() if "no such file" in line.lower()]
    for mount in deployed.container.get("volumeMounts") or ():
        path = str(mount.get("mountPath")).rstrip("/")
        if any(re.search(rf"(?<![\w/.-]){re.escape(path)}\b", line) for line in missing):
            yield f"The volume is not mounted at {path} here. Give the operator that path in an argument or a variable."
