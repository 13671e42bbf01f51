"""Runs the shop in an embedded cluster, until Ctrl-C."""

import argparse
import asyncio
import sys
from contextlib import suppress
from pathlib import Path

import shop

from kube import Cluster

MANIFESTS = Path(__file__).with_name("shop.yaml")
WORKLOADS = ("statefulset/db", "deployment/api", "deployment/front")
SERVICES = {"db": 8080, "api": 80, "front": 80}


async def main(data_dir: str, port: int) -> None:
    async with Cluster(
        name="shop",
        nodes=3,
        data_dir=data_dir,
        manifests=MANIFESTS,
        programs={"shop": shop.run},
        require_programs=True,
        publish=[f"{port}:30080"],
        shutdown_grace_period=10,
    ) as cluster:
        print(f"Dashboard: {cluster.dashboard_link}", file=sys.stderr)  # noqa: T201  # the program's output
        for workload in WORKLOADS:
            await cluster.client.wait_for(workload)
        for name, service_port in SERVICES.items():
            # This waits until the Service knows the ready pods. The dashboard shows the address.
            await cluster.address(name, service_port)
        print(f"http://127.0.0.1:{cluster.published['30080/tcp']}/orders", flush=True)  # noqa: T201  # the program's output
        await cluster.wait()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data-dir", default="data")
    parser.add_argument("--port", type=int, default=8080)
    options = parser.parse_args()
    with suppress(KeyboardInterrupt):
        asyncio.run(main(options.data_dir, options.port))
