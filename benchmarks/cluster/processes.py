"""What a pod gains and pays as a process of `kube program`."""

import asyncio
import socket
import subprocess
import sys
import time
from argparse import Namespace
from contextlib import closing
from pathlib import Path

import aiohttp

from benchmarks.cluster import _busy_app
from benchmarks.harness import BenchmarkError, Parser, Report
from kube import Cluster
from kube.cri.programs.ports import PortPool

DESCRIPTION = (
    "Two replicas of an ASGI application that computes for each request serve 16 connections through a Service, as "
    "coroutines and as module:name by turns. Then the application starts under kube program and under uvicorn by turns, "
    "until it accepts a connection. Memory is measured only on Linux."
)
CONNECTIONS = 16
APP = "_busy_app:app"
DIRECTORY = Path(__file__).parent
MANIFESTS = """
{apiVersion: v1, kind: Service, metadata: {name: NAME}, spec: {selector: {app: NAME}, ports: [{port: 8000}]}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: NAME}, spec: {replicas: 2, selector: {matchLabels: {app: NAME}},
 template: {metadata: {labels: {app: NAME}}, spec: {containers: [
  {name: web, image: NAME, startupProbe: {tcpSocket: {port: 8000}, periodSeconds: 1, failureThreshold: 300}}]}}}}
"""


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--requests", 400, "the requests to each side in a run")


def run(report: Report, options: Namespace) -> None:
    asyncio.run(compare_throughput(report, options))
    seconds = report.row("start of kube program minus uvicorn's", "s")
    memory = report.row("memory of kube program minus uvicorn's", "MiB")
    for _ in report.runs(options.runs):
        ours, plain = measure_start("kube", "program"), measure_start("uvicorn")
        seconds.samples.append(ours[0] - plain[0])
        if plain[1]:
            memory.samples.append(ours[1] - plain[1])


async def compare_throughput(report: Report, options: Namespace) -> None:
    programs = {
        "coroutines": lambda pod: pod.serve(_busy_app.app, 8000),
        "processes": {"app": APP, "directory": DIRECTORY},
    }
    async with Cluster(
        programs=programs, manifests=[MANIFESTS.replace("NAME", name) for name in programs]
    ) as cluster:
        for name in programs:
            await cluster.client.wait_for("endpoints", name, has_two_addresses, timeout=300)
        ratio = report.row("requests per second, processes / coroutines", "x", better="more")
        for _ in report.runs(options.runs):
            slow, fast = [
                await send_requests(*await cluster.address(name, 8000), options.requests) for name in programs
            ]
            ratio.samples.append(slow / fast)


def has_two_addresses(endpoints: object) -> bool:
    return sum(len(each.addresses) for each in endpoints.subsets) == 2


async def send_requests(host: str, port: int, count: int) -> float:
    """Returns the seconds that they took."""
    remaining = iter(range(count))

    async def send(session: aiohttp.ClientSession) -> None:
        for _ in remaining:
            async with session.get(f"http://{host}:{port}/") as response:
                if await response.read() != b"ok":
                    raise BenchmarkError(f"a pod has responded with the status {response.status}")

    async with aiohttp.ClientSession() as session:
        start = time.perf_counter()
        await asyncio.gather(*[send(session) for _ in range(CONNECTIONS)])
        return time.perf_counter() - start


def measure_start(*module: str) -> tuple[float, float]:
    """Returns the seconds until the server listens, and its resident megabytes."""
    with closing(PortPool()) as pool:
        port = pool.allocate()
        command = [sys.executable, "-m", *module, APP, "--host", "127.0.0.1", "--port", str(port)]
        start = time.perf_counter()
        with subprocess.Popen(command, cwd=DIRECTORY, stderr=subprocess.DEVNULL) as process:
            try:
                while not is_listening(port):
                    if process.poll() is not None:
                        raise BenchmarkError(f"{module[0]} has exited with {process.returncode}")
                    time.sleep(0.005)
                return time.perf_counter() - start, read_megabytes(process.pid)
            finally:
                process.kill()


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def read_megabytes(pid: int) -> float:
    status = Path(f"/proc/{pid}/status")
    return int(status.read_text().partition("VmRSS:")[2].split()[0]) / 1024 if status.exists() else 0
