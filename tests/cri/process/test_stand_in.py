"""The coroutines that replace the processes of containers."""

import socket
import sys
from contextlib import AsyncExitStack, aclosing
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube import ImageRule
from kube.cri.interface import ContainerConfig, PodSandboxConfig
from kube.cri.process import containers, stand_in
from kube.cri.programs.runner import HostProgramRunner
from tests.clock import FakeClock
from tests.cri.programs.workloads import idle


async def test_a_pod_keeps_its_files_until_its_last_coroutine_is_removed(tmp_path, monkeypatch):
    def attach(_):
        client, _conmon = map(stack.enter_context, socket.socketpair())
        return client

    monkeypatch.setattr(stand_in, "connect_unix_socket", attach)
    sandbox = SimpleNamespace(config=PodSandboxConfig("web", "uid", "default"))
    async with (
        AsyncExitStack() as stack,
        aclosing(HostProgramRunner((), FakeClock(), lambda: None)) as runner,
    ):
        bridges = {
            name: stand_in.ExternalProgramBridge(None, runner, SimpleNamespace(bundle=tmp_path))
            for name in ("unstarted", "side", "main")
        }
        for name in ("side", "main"):
            await bridges[name].start(
                sandbox, ContainerConfig(name, "web", ""), ImageRule(image="web", run=idle)
            )
        directory = runner.directories.ensure_pod_dir("uid")
        for each in bridges.values():
            assert directory.exists()
            await each.aclose()
        assert not directory.exists()


@pytest.mark.parametrize(
    ("program", "is_bridged"),
    [({"run": idle}, True), ({"address": "127.0.0.1:80"}, True), ({"command": [sys.executable]}, False)],
)
async def test_a_process_gets_no_bridge_because_that_would_take_its_ports(
    tmp_path, monkeypatch, program, is_bridged
):
    bridge, rules = AsyncMock(), [ImageRule(image="web", **program)]
    monkeypatch.setattr(containers, "ExternalProgramBridge", lambda *_: bridge)
    for name, kind in (("create", AsyncMock), ("start", AsyncMock), ("get", MagicMock)):
        monkeypatch.setattr(containers.OciContainerManager, f"{name}_container", kind())
    containers.OciContainerManager.get_container.return_value.record.config.image = "web"
    unused = dict.fromkeys(("engines", "images", "shared", "clock", "new_id", "on_exit"))
    async with aclosing(HostProgramRunner(rules, FakeClock(), lambda: None)) as runner:
        manager = containers.HostProgramContainerManager(
            runner, MagicMock(), sandboxes=MagicMock(), folder=tmp_path, **unused
        )
        await manager.start_container(
            await manager.create_container("pod", ContainerConfig("main", "web", ""))
        )
    assert bridge.start.called == is_bridged
