"""Four well-known mistakes, planted in the template ``services``. ``--kube-seeds=200`` checks the template thoroughly."""

import asyncio
import re
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import pytest

from kube.testing.seeded_run import SeededRun
from tests.repetitions import sample

pytestmark = pytest.mark.long

TEMPLATE = Path(__file__).parents[3] / "examples/services"


def load_template(pattern=None, replacement=""):
    """Returns the cluster's settings, with a replacement in the template's code or manifests."""
    texts = [(TEMPLATE / name).read_text(encoding="utf-8") for name in ("shop.py", "shop.yaml")]
    if pattern is not None:
        assert re.search(pattern, "".join(texts))
        texts = [re.sub(pattern, replacement, text) for text in texts]
    module = {}
    exec(texts[0], module)
    return {"nodes": 6, "manifests": texts[1], "programs": {"shop": module["run"]}}


@asynccontextmanager
async def place_orders(cluster):
    """Orders during the block, and checks that each order was accepted in time and stored once."""

    async def place(order):
        try:
            async with session.post(f"/orders/{order}", data="tea") as response:
                outcomes[order] = response.status
        except (aiohttp.ClientError, TimeoutError) as error:
            outcomes[order] = type(error).__name__

    async def keep_ordering():
        while True:
            order = str(len(outcomes))
            outcomes[order] = None
            group.create_task(place(order))
            await asyncio.sleep(0.2)

    outcomes = {}
    for workload in ("statefulset/db", "deployment/api", "deployment/front"):
        await cluster.client.wait_for(workload, timeout=120)
    await asyncio.sleep(5)
    host, port = await cluster.address("front", 80)
    connector, timeout = aiohttp.TCPConnector(force_close=True), aiohttp.ClientTimeout(30)
    async with aiohttp.ClientSession(
        f"http://{host}:{port}", connector=connector, timeout=timeout
    ) as session:
        async with asyncio.TaskGroup() as group:
            ordering = group.create_task(keep_ordering())
            yield
            ordering.cancel()
        assert set(outcomes.values()) == {201}, "requests failed"
        stored = [order["id"] for order in await (await session.get("/orders")).json()]
        assert sorted(stored) == sorted(outcomes), "the database has other orders"


async def roll_out(kube_cluster):
    async with place_orders(kube_cluster):
        for name in ("front", "api"):
            change = {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}}
            await kube_cluster.client.patch("deployment", name, change)
        for name in ("front", "api"):
            await kube_cluster.client.wait_for("deployment", name, timeout=120)
        await asyncio.sleep(3)


async def kill_a_node_of_the_api(kube_cluster):
    await kube_cluster.client.scale("deployment/api", 4)  # so that some node runs only the API
    async with place_orders(kube_cluster):
        apps = {}
        for pod in await kube_cluster.client.list("pods"):
            apps.setdefault(pod.spec.node_name, []).append(pod.metadata.labels["app"])
        await kube_cluster.kill_node(next(node for node in apps if apps[node] == ["api"]))
        await asyncio.sleep(1)


async def slow_down_the_database(kube_cluster):
    async with place_orders(kube_cluster):
        with kube_cluster.faults.delay_traffic("600ms", "app=api", "app=db"):
            await asyncio.sleep(3)


@pytest.mark.kube_simulation(seeds=sample(2, of=5), **load_template())
@pytest.mark.parametrize("scenario", [roll_out, kill_a_node_of_the_api, slow_down_the_database])
async def test_the_template_stores_every_order_once(kube_cluster, scenario):
    await scenario(kube_cluster)


# The change, the scenario that finds it, and what the failure and its timeline say.
MISTAKES = {
    "no readiness probe": (
        (r"readinessProbe: .*", ""),
        roll_out,
        "requests failed",
        "does not listen on port 8080",
    ),
    "no preStop": ((r"lifecycle: .*", ""), roll_out, "requests failed", "is gone"),
    "no timeout": (("total=TIMEOUT_SECONDS", ""), kill_a_node_of_the_api, "requests failed", "is down"),
    "retried write": ((" PRIMARY KEY", ""), slow_down_the_database, "other orders", "before it got a reply"),
}


@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_is_found_within_20_seeds(name):
    change, scenario, message, cause = MISTAKES[name]
    with pytest.raises(AssertionError, match=message):  # noqa: PT012  # any of the seeds may fail
        for seed in range(20):
            run = SeededRun(seed, is_verbose=False, **load_template(*change))
            run.call(scenario, {"kube_cluster": None})
    assert cause in run.report
