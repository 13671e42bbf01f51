"""The example ``orders`` runs on virtual time with its own code and manifests."""

import asyncio
from pathlib import Path

import aiohttp
import pytest

from kube import ImageRule
from tests.simulation.patches.runs import simulate

pytestmark = pytest.mark.long

EXAMPLE = Path(__file__).parents[3] / "examples/orders"


def test_no_order_is_lost_in_a_rollout_or_in_a_partition_from_either_server(postgres, redis):
    import psycopg

    async def order(count):
        for _ in range(count):
            async with aiohttp.request("PUT", f"http://api/orders/{len(statuses)}") as response:
                statuses.append(response.status)
            await asyncio.sleep(0.5)
        return set(statuses[-count:])

    async def test(kube_cluster):
        for name in ("statefulset/db", "statefulset/queue", "deployment/api"):
            await kube_cluster.client.wait_for(name)
        await asyncio.sleep(3)
        for name in ("api", "worker"):
            change = {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}}
            await kube_cluster.client.patch("deployment", name, change)
        assert await order(20) == {200}
        for server in ("queue", "db"):
            with kube_cluster.faults.partition(f"app={server}"):
                assert await order(1) == {503}
            assert await order(2) == {200}
        await asyncio.sleep(20)
        async with aiohttp.request("GET", "http://api/orders") as response:
            return await response.json()

    # The example's Job for this runs a shell.
    with psycopg.connect(f"postgresql://postgres:example@{postgres}/postgres") as database:
        database.execute("CREATE TABLE orders (name text PRIMARY KEY, state text)")
    rules = [
        ImageRule(image="orders/api", app="api:app", directory=str(EXAMPLE)),
        ImageRule(image="orders/worker", app="worker:main()", directory=str(EXAMPLE)),
        ImageRule(image="postgres", address=postgres, ignore=["command", "readinessProbe"]),
        ImageRule(image="redis", address=redis, ignore=["readinessProbe"]),
    ]
    statuses = []
    states = simulate(test, programs=rules, manifests=EXAMPLE / "k8s")
    assert {states[str(name)] for name, status in enumerate(statuses) if status == 200} == {"shipped"}
