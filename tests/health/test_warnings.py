"""What a program sees that has neither named its cluster nor configured logging."""

import subprocess
import sys
import textwrap

import pytest

pytestmark = pytest.mark.long

PROGRAM = """
import asyncio, contextlib, os, threading, time
import kube

async def main():
    async with kube.Cluster(listen=("127.0.0.1", 0), data_dir="data") as cluster:
{}

asyncio.run(main())
"""
HEALTHY = """
for number in range(4):
    await cluster.add_node(f"added-{number}")
"""
SHORT_OF_DESCRIPTORS = """
import resource
kube.base.acceptor.WARNING_INTERVAL_SECONDS = 0
resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
while os.open(os.devnull, os.O_RDONLY) < 200:
    pass
async with kube.Client.from_kubeconfig(cluster.kubeconfig()) as client:
    try:
        async with client.watch("pods"):
            pass
    except kube.ApiError as error:
        print(error)
print(await cluster.health())
"""
BLOCKING = """
while not any("blocked loop" in each.name for each in threading.enumerate()):
    time.sleep(0.9)
    await asyncio.sleep(0.01)
while "event loop: main (<string>:" not in str(await cluster.health()):
    time.sleep(1.6)
"""


def run_program(body, directory):
    command = [sys.executable, "-c", PROGRAM.format(textwrap.indent(body, " " * 8))]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=True, timeout=180)


def test_a_healthy_cluster_prints_nothing(tmp_path):
    assert run_program(HEALTHY, tmp_path).stderr == ""


def test_a_shortage_of_descriptors_is_printed_once_and_not_blamed_on_the_kubeconfig(tmp_path):
    pytest.importorskip("resource")
    done = run_program(SHORT_OF_DESCRIPTORS, tmp_path)
    assert done.stderr.count("too many open files: rejecting") == 1
    assert "a server that has too many open files" in done.stdout
    assert "kubeconfig" not in done.stdout
    assert "raise the limit of 256" in done.stdout


def test_a_call_that_keeps_blocking_the_loop_is_printed_once(tmp_path):
    assert run_program(BLOCKING, tmp_path).stderr.count("This call blocks the event loop") == 1
