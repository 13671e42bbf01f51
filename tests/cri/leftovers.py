"""Checks that tests with real nodes leave nothing on this host, and that their pods send nothing out of it.

A node's mounts, interfaces, rules and processes belong to its namespaces, which end with the node's first process.
"""

import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import pytest

from kube.cri.network.packets import Packet

NETWORK = (
    ("ip", "-o", "address"),
    ("ip", "route", "show", "table", "all"),
    ("ip", "netns"),
    ("nft", "list", "ruleset"),
)
SECONDS = 60


def groups(cgroup: str) -> list[Path]:
    """The folders of a control group, of which cgroup v1 has one for each controller."""
    root = Path("/sys/fs/cgroup")
    return [place for top in (root, *root.iterdir()) if (place := Path(f"{top}{cgroup}")).exists()]


def network() -> list[bytes]:
    """The addresses, routes, namespaces and rules of the host itself."""
    commands = [command for command in NETWORK if shutil.which(command[0])]
    return [subprocess.run(command, capture_output=True, check=False).stdout for command in commands]


@pytest.fixture(scope="session", autouse=True)
def host_network() -> Iterator[None]:
    before = network()
    yield
    assert network() == before


def refuse_outbound(monkeypatch: pytest.MonkeyPatch) -> list[object]:
    """Refuse what pods send to addresses outside of the cluster. Returns these addresses, which are added later."""
    from kube.cri.network import outbound, outbound_packets

    reached: list[object] = []

    async def dial(client: socket.socket) -> NoReturn:
        reached.append(outbound._original_destination(client))
        raise ConnectionRefusedError

    def flow(first: Packet) -> NoReturn:
        reached.append(first.destination)
        raise ConnectionRefusedError

    monkeypatch.setattr(outbound, "dial_original_destination", dial)
    monkeypatch.setattr(outbound_packets, "_PacketFlow", flow)
    return reached


@pytest.fixture(autouse=True)
def machines(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Notes the nodes that a test makes, and looks after it for their processes, control groups and mounts."""
    if sys.platform != "linux":
        yield
        return
    from kube.cri.machine import NodeLinuxNamespaces

    reached = refuse_outbound(monkeypatch)
    made: list[NodeLinuxNamespaces] = []
    start = NodeLinuxNamespaces._start_init

    async def noted(self: NodeLinuxNamespaces) -> None:
        made.append(self)
        await start(self)

    monkeypatch.setattr(NodeLinuxNamespaces, "_start_init", noted)
    yield
    assert not reached, "pods of this test send packets out of the machine"
    end = time.monotonic() + SECONDS
    for machine in made:
        while machine.pid and Path(f"/proc/{machine.pid}").exists():
            assert time.monotonic() < end, f"the node {machine.name} still runs"
            time.sleep(0.001)
        assert not groups(machine.cgroup)
        assert str(machine.folder) not in Path("/proc/self/mountinfo").read_text()
