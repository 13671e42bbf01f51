"""The shop loses no request in a rolling update, and no order in a crash."""

import asyncio
import site
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import pytest
import run_shop
import shop

from kube import Cluster


@pytest.fixture(autouse=True)
def use_temporary_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A cluster with a name registers in ~/.kube, and can't clean up if it is killed."""
    monkeypatch.setenv("PYTHONUSERBASE", site.getuserbase())  # keeps the packages of pip install --user
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))


async def place_order(url: str, order_id: str) -> None:
    async with aiohttp.request("POST", f"{url}/{order_id}", data="tea") as response:
        assert response.status == 201


async def list_order_ids(url: str) -> list[str]:
    async with aiohttp.request("GET", url, raise_for_status=True) as response:
        return [order["id"] for order in await response.json()]


async def update_while_ordering(cluster: Cluster) -> None:
    client = cluster.client
    for workload in run_shop.WORKLOADS:
        await client.wait_for(workload, timeout=120)
    host, port = await cluster.address("front", 80)
    url = f"http://{host}:{port}/orders"

    async def update() -> None:
        old_pods = await client.list("pods", label_selector="app in (front, api)")
        for name in ("front", "api"):
            containers = [{"name": name, "image": "shop:2"}]
            change = {"spec": {"template": {"spec": {"containers": containers}}}}
            await client.patch(f"deployment/{name}", change, type="strategic")
        for pod in old_pods:
            await client.wait_for_deletion(pod, timeout=120)

    placed = await list_order_ids(url)
    async with asyncio.TaskGroup() as tasks:
        updating = tasks.create_task(update())
        while not updating.done():
            placed.append(str(len(placed)))
            await place_order(url, placed[-1])
    assert await list_order_ids(url) == placed


def test_a_rolling_update_loses_no_request() -> None:
    async def main() -> None:
        programs = {"shop": shop.run}
        async with Cluster(
            nodes=3, manifests=run_shop.MANIFESTS, programs=programs, require_programs=True
        ) as cluster:
            await update_while_ordering(cluster)

    asyncio.run(main())


@asynccontextmanager
async def run_until_killed(*arguments: str) -> AsyncIterator[str]:
    """Runs a Python program, and yields the URL that it prints."""
    process = await asyncio.create_subprocess_exec(sys.executable, *arguments, stdout=asyncio.subprocess.PIPE)
    try:
        assert process.stdout is not None
        yield (await process.stdout.readline()).decode().strip()
    finally:
        process.kill()
        await process.communicate()


async def kill_while_ordering(*arguments: str) -> None:
    placed = [str(number) for number in range(100)]
    async with run_until_killed(*arguments) as url:
        for order_id in placed:
            await place_order(url, order_id)
    async with run_until_killed(*arguments) as url:
        assert await list_order_ids(url) == placed


def test_a_crash_loses_no_order(tmp_path: Path) -> None:
    asyncio.run(kill_while_ordering(run_shop.__file__, "--data-dir", str(tmp_path / "data"), "--port", "0"))
