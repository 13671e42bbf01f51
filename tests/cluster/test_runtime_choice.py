"""Which runtime a cluster gets if the user names none."""

import sys

import pytest

from kube import Cluster, ImageRule, KubeletConfig
from kube.base.clock import LoopClock
from kube.cri import runtimes
from kube.cri.interface import RuntimeUnavailableError
from tests.cri.programs.workloads import idle

PYTHON = [sys.executable, "-m", "http.server"]
SHELL = {"web": idle, "db": "sh serve.sh"}


@pytest.mark.parametrize(
    ("program", "runtime"),
    [
        (idle, "simulated"),
        ("main:app", "simulated"),
        ("127.0.0.1:5432", "simulated"),
        (PYTHON, "simulated"),
        ({"command": PYTHON, "pythonHook": False}, "simulated"),
        ([sys.executable, "-I", "main.py"], "process"),
        ("host-image", "process"),
        ("host-image main:app", "process"),
        ("sh serve.sh", "process"),
        ({"command": "sh serve.sh", "pythonHook": False}, "process"),
        ("./not-built-yet", "process"),
    ],
)
def test_a_host_image_or_a_command_that_is_not_python_chooses_containers(program, runtime):
    assert Cluster(programs={"other": idle, "web": program}).runtime[0] == runtime


@pytest.mark.parametrize(
    ("settings", "runtime"),
    [
        ({}, "simulated"),
        ({"host_images": ["web"]}, "process"),
        ({"programs": [ImageRule(image="host:///bin/*")]}, "process"),
        ({"programs": [ImageRule(image="python://shop:*")]}, "simulated"),
        ({"programs": SHELL, "runtime": "simulated"}, "simulated"),
        ({"programs": SHELL, "nodes": {"simulated": 2}}, "simulated"),
        ({"programs": SHELL, "runtime": "oci"}, "oci"),
        (
            {
                "programs": SHELL,
                "nodes": [KubeletConfig(node_name="a", runtime="simulated"), KubeletConfig(node_name="b")],
            },
            "1 simulated, 1 process",
        ),
    ],
)
def test_only_nodes_without_a_named_runtime_follow_the_rules(settings, runtime):
    assert Cluster(**settings).runtime[0] == runtime


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no shebangs")
@pytest.mark.parametrize(("interpreter", "runtime"), [("python3", "simulated"), ("bash", "process")])
def test_a_script_is_judged_by_its_interpreter(tmp_path, interpreter, runtime):
    script = tmp_path / "serve"
    script.write_text(f"#!/usr/bin/env {interpreter}\n")
    script.chmod(0o755)
    mounted = {"command": "/app/serve", "mounts": {"/app": tmp_path}}
    assert [Cluster(programs={"web": each}).runtime[0] for each in ([script], mounted)] == [runtime] * 2


async def test_the_nodes_of_a_snapshot_follow_the_rules_of_its_copy():
    async with Cluster(nodes=2) as original:
        snapshot = await original.snapshot()
    assert Cluster(snapshot=snapshot, programs=SHELL).runtime[0] == "process"
    assert Cluster(snapshot=snapshot, programs=SHELL, runtime="simulated").runtime[0] == "simulated"


async def test_without_containers_the_start_fails_and_names_the_alternative(monkeypatch):
    monkeypatch.setattr(runtimes, "_IS_LINUX", False)
    with pytest.raises(
        RuntimeUnavailableError, match=r"(?s)of db need .* Linux.*--runtime simulated.* isolation"
    ):
        await Cluster(programs={"web": idle, "db": "host-image"}).start()


def test_scheduled_node_failures_are_refused_with_the_remedy():
    simulation = {"failures": [{"node": "node-0", "kind": "power", "at": "1s"}]}
    with pytest.raises(ValueError, match=r"failures need simulated nodes. --runtime simulated"):
        Cluster(programs=SHELL, simulation=simulation)
    Cluster(programs=SHELL, simulation=simulation, runtime="simulated")


async def test_virtual_time_has_no_containers():
    assert Cluster(programs={"web": "host-image main:app"}, clock=LoopClock(0)).runtime[0] == "simulated"
