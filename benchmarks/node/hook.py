"""What the hook in a pod's Python adds to a start and to a connection."""

import asyncio
import json
import sys
from argparse import Namespace
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.harness import Parser, Report
from kube import Cluster, PodProgram

DESCRIPTION = (
    "A pod starts Python with and without the hook by turns. Each process imports socket, reads a ConfigMap and "
    "connects to a Service once. Two further processes then take turns to connect and read a byte: one by the "
    "Service's name, and one without the hook by its variables. Samples compare medians. Checked: each byte arrived."
)

MANIFESTS = """
{apiVersion: v1, kind: ConfigMap, metadata: {name: words}, data: {word: hello}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: m, image: web}]}}
"""
DRIVER_POD = """
apiVersion: v1
kind: Pod
metadata: {name: driver}
spec:
  restartPolicy: Never
  volumes: [{name: words, configMap: {name: words}}]
  containers:
  - name: m
    image: driver
    env: [{name: WORD, value: /kube-bench/word}]
    volumeMounts: [{name: words, mountPath: /kube-bench}]
"""
CLIENT = """
import os, socket, sys, time
path, address = "/kube-bench/word", ("web", 80)
if "KUBE_HOOK" not in os.environ:
    path, address = os.environ["WORD"], (os.environ["WEB_SERVICE_HOST"], int(os.environ["WEB_SERVICE_PORT"]))
assert open(path).read() == "hello"
for count in sys.stdin:
    start = time.perf_counter()
    for _ in range(int(count)):
        with socket.create_connection(address) as connection:
            assert connection.recv(1) == b"!"
    print((time.perf_counter() - start) / int(count), flush=True)
print(time.process_time())
"""
DRIVER = """
import json, os, statistics, sys, time
from subprocess import PIPE, Popen, run
hooked = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
plain = {name: value for name, value in hooked.items() if name not in ("KUBE_HOOK", "PYTHONPATH")}
command = [sys.executable, "client.py"]

def start(env):
    began = time.perf_counter()
    run(command, env=env, input="1", stdout=PIPE, text=True, check=True)
    return time.perf_counter() - began

def start_cpu(env):
    return float(run(command, env=env, input="1", stdout=PIPE, text=True, check=True).stdout.split()[-1])

def connect(client):
    print(10, file=client.stdin, flush=True)
    return float(client.stdout.readline())

def compare(measure, sides):
    rounds = [[measure(each) for each in sides] for _ in range(int(sys.argv[1]))]
    return [statistics.median(each) for each in zip(*rounds)]

starts = [compare(each, (plain, hooked)) for each in (start, start_cpu)]
clients = [Popen(command, env=env, stdin=PIPE, stdout=PIPE, text=True) for env in (plain, hooked)]
print(json.dumps([*starts, compare(connect, clients)]))
for each in clients:
    each.communicate()
"""


async def serve(pod: PodProgram) -> None:
    def greet(_: object, writer: asyncio.StreamWriter) -> None:
        writer.write(b"!")
        writer.close()

    async with await asyncio.start_server(greet, pod.host, pod.port(80)) as server:
        await server.serve_forever()


async def measure(folder: str, rounds: int) -> list[list[float]]:
    """Returns the seconds of a start, of its processor time and of a connection, each without and with the hook."""
    # With -E, the driver has no hook, which it would pass on to both sides.
    command = [sys.executable, "-E", "driver.py", str(rounds)]
    programs = {"web": serve, "driver": {"host_image": True, "directory": folder}}
    async with Cluster(nodes=1, runtime="simulated", programs=programs, manifests=MANIFESTS) as cluster:
        await cluster.client.wait_for("pod/web")
        await cluster.client.apply(f"{DRIVER_POD}    command: {json.dumps(command)}")
        await cluster.client.wait_for("pod/driver", "Succeeded", timeout=600)
        return json.loads(await cluster.client.logs("driver"))


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--rounds", 50, "turns of each side in a run")


def run(report: Report, options: Namespace) -> None:
    start = report.row("added to a start", "ms", better="less")
    processor = report.row("added to its processor time", "ms", better="less")
    connection = report.row("a repeated connection", "x the time without the hook", better="less")
    with TemporaryDirectory() as folder:
        Path(folder, "client.py").write_text(CLIENT)
        Path(folder, "driver.py").write_text(DRIVER)
        for _ in report.runs(options.runs, "hook"):
            starts, cpu, connections = asyncio.run(measure(folder, options.rounds))
            start.samples.append((starts[1] - starts[0]) * 1000)
            processor.samples.append((cpu[1] - cpu[0]) * 1000)
            connection.samples.append(connections[1] / connections[0])
