"""The commands say that a simulated Job never ends, and --assume-success lets it end."""

import os
from pathlib import Path

import pytest

from kube import Client
from tests.cli.kind.harness import Shell
from tests.e2e import harness
from tests.integration.test_simulated_exits import build_job

pytestmark = pytest.mark.long


@pytest.mark.parametrize("assumes_success", [False, True])
async def test_a_kubelet_in_another_process_ends_hooks_and_follows_its_own_flag(
    tmp_path: Path, assumes_success: bool
) -> None:
    running = harness.start(tmp_path, "--nodes=0")
    flags = ["--assume-success"] if assumes_success else []
    kubelet = harness.kube(
        tmp_path, "kubelet", f"--kubeconfig={running.kubeconfig}", "--node-name=one", "--port=0", *flags
    )
    try:
        async with Client.from_kubeconfig(running.kubeconfig) as client:
            await client.wait_for("node/one", "Ready", timeout=harness.READY)
            await client.apply(
                [build_job("hook", annotations={"helm.sh/hook": "pre-install"}), build_job("a")]
            )
            await client.wait_for("job/hook", timeout=harness.READY)
            if assumes_success:
                await client.wait_for("job/a", timeout=harness.READY)
            else:
                with pytest.raises(TimeoutError, match="never exits"):
                    await client.wait_for("job/a", timeout=harness.READY)
    finally:
        harness.interrupt(kubelet)
        harness.stop(running)


async def test_kube_up_can_assume_success(tmp_path: Path) -> None:
    running = harness.start(tmp_path, "--assume-success")
    try:
        async with Client.from_kubeconfig(running.kubeconfig) as client:
            await client.wait_for(await client.create(build_job("a")), timeout=harness.READY)
    finally:
        harness.stop(running)


@pytest.mark.skipif(os.name == "nt", reason="the programs are shell scripts")
async def test_kube_kind_can_assume_success(tmp_path: Path) -> None:
    shell = Shell(tmp_path)
    shell.install("--runtime simulated --assume-success")
    try:
        shell.run("kind create cluster")
        async with Client.from_kubeconfig(shell.kubeconfig) as client:
            await client.wait_for(await client.create(build_job("a")), timeout=harness.READY)
    finally:
        shell.run("kube down --all")
