"""The cost of an HTTP request to a coroutine pod, directly and through a Service."""

import asyncio
import time
from argparse import Namespace

import aiohttp
from aiohttp import web

from benchmarks.harness import BenchmarkError, Parser, Report
from benchmarks.loops import PLAIN_LOOPS
from kube import Cluster, PodProgram

DESCRIPTION = (
    "An aiohttp client sends GETs, one at a time, to an aiohttp pod that returns two bytes. Client, proxy and pod share "
    "one process, whose CPU time is measured. Direct requests and those through the Service take turns in batches of 50."
)
BATCH = 50
MANIFESTS = """
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}, spec: {containers: [
  {name: web, image: web, startupProbe: {tcpSocket: {port: 80}, periodSeconds: 1}}]}}
"""


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--batches", 20, "the batches of each kind in a run")


def run(report: Report, options: Namespace) -> None:
    for name, run_loop in PLAIN_LOOPS.items():
        run_loop(measure(report, options, name))


async def measure(report: Report, options: Namespace, loop_name: str) -> None:
    own_address = asyncio.get_running_loop().create_future()

    async def respond(_: web.Request) -> web.Response:
        return web.Response(body=b"ok")

    async def serve(pod: PodProgram) -> None:
        app = web.Application()
        app.router.add_get("/", respond)
        own_address.set_result((pod.host, pod.port(80)))
        await pod.serve(app, 80)

    async with Cluster(programs={"web": serve}, manifests=MANIFESTS) as cluster:
        await cluster.client.wait_for("pod/web")
        service_address = await cluster.address("web", 80)
        for kind, force_close in (("one connection", False), ("new connections", True)):
            cost = report.row(f"direct, {kind}, {loop_name}, cpu", "µs")
            ratio = report.row(f"through a Service / direct, {kind}, {loop_name}", "x")
            async with aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(force_close=force_close)
            ) as session:
                for _ in report.runs(options.runs):
                    direct = 0.0
                    proxied = 0.0
                    for _ in range(options.batches):
                        direct += await send_batch(session, *own_address.result())
                        proxied += await send_batch(session, *service_address)
                    cost.samples.append(direct / (options.batches * BATCH) * 1e6)
                    ratio.samples.append(proxied / direct)


async def send_batch(session: aiohttp.ClientSession, host: str, port: int) -> float:
    start = time.process_time()
    for _ in range(BATCH):
        async with session.get(f"http://{host}:{port}/") as response:
            if await response.read() != b"ok":
                raise BenchmarkError(f"the pod has responded with the status {response.status}")
    return time.process_time() - start
