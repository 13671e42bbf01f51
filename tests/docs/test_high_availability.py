"""Runs the commands for high availability in docs/guides/store.md as written, except for their ports."""

import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.docs.test_documents import blocks, commands, shows
from tests.e2e.harness import READY, REPOSITORY, first_kubectl, interrupt, said
from tests.platforms.home import home_variables
from tests.store.servers import free_port

pytestmark = pytest.mark.long

PAGE = REPOSITORY / "docs/guides/store.md"
SERVERS = {
    "store serve": r"at http://127",
    "up": r"is ready at https://127",
    "scheduler": "stands by",
    "controller-manager": "stands by",
}
"""The commands that run until they are stopped, and what each prints when it is ready."""


def list_commands() -> list[tuple[str, list[str]]]:
    """Leaves out the ``sh`` blocks of the last section, which test_lost_machine.py runs."""
    section = [block for block in blocks(PAGE) if block.section == "High availability"]
    assert section
    return [step for block in section if block.language == "console" for step in commands(block)]


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Callable[..., subprocess.Popen[str]]]:
    """Starts a command, with free ports in place of those of the page."""
    kubectl_path = first_kubectl()
    store, one, two = (str(free_port()) for _ in range(3))
    running: list[subprocess.Popen[str]] = []

    def start(command: str) -> subprocess.Popen[str]:
        command = command.replace(":2379", f":{store}").replace("--port 6444", f"--port {two}")
        command = command.replace("store serve", f"store serve --listen-client-urls http://127.0.0.1:{store}")
        command = re.sub(r"kube up(?!.*--port)", f"kube up --port {one}", command)
        command = re.sub("^kube ", f"exec {shlex.quote(sys.executable)} -m kube.cli.main ", command)
        command = re.sub("^kubectl", shlex.quote(kubectl_path), command)
        running.append(
            subprocess.Popen(
                command,
                shell=True,
                text=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                cwd=REPOSITORY,
                env={**os.environ, **home_variables(tmp_path)},
            )
        )
        return running[-1]

    yield start
    for process in reversed(running):
        interrupt(process)


def test_the_commands_of_the_page_work(shell: Callable[..., subprocess.Popen[str]]) -> None:
    def looked(command: str, lines: list[str], holds: Callable[[str], bool]) -> None:
        """Repeat the command until its output is as the page says, because the simulated nodes need a
        moment.
        """
        deadline = time.monotonic() + READY
        while True:
            process = shell(command)
            printed, _ = process.communicate(timeout=READY)
            assert process.returncode == 0, printed
            if holds(printed) and shows(printed, lines):
                return
            assert time.monotonic() < deadline, f"{command}: {printed}"

    leaders: list[set[str]] = []

    def leads(printed: str) -> bool:
        holders = {line.split()[1] for line in printed.splitlines()[1:]}
        leaders.append(holders)
        return len(holders) == 1

    expected: dict[str, Callable[[str], bool]] = {
        "get nodes": lambda printed: printed.count(" Ready ") == 6,
        "get leases": leads,
        "get endpointslices": lambda printed: printed.count("IPv4") == 2,
        "create deployment": lambda printed: "created" in printed,
    }
    control_planes = []
    for command, lines in list_commands():
        if command.startswith("kube "):
            process = shell(command)
            said(process, next(line for name, line in SERVERS.items() if f"kube {name}" in command))
            if "kube up" in command:
                control_planes.append(process)
            continue
        if "create deployment" in command:
            assert interrupt(control_planes[0]) == 0
        looked(command, lines, next(holds for name, holds in expected.items() if name in command))
    assert leaders[0].isdisjoint(leaders[-1])
