"""The template ``services`` passes its own tests, embedded and in real containers."""

import subprocess
import sys
from pathlib import Path

import pytest

from kube import Cluster
from tests.platforms.home import set_home

TEMPLATE = Path(__file__).parents[3] / "examples/services"
IN_CONTAINERS = {
    "runtime": "oci",
    "host_images": [f"shop=python3 -m kube program {TEMPLATE}/shop.py:run"],
    "dns_upstreams": (),
    "manifests": str(TEMPLATE / "shop.yaml"),
}
HOST_PROGRAM = f"""
import asyncio, sys
from kube import Cluster

async def main():
    async with Cluster(data_dir=sys.argv[1], image_dir=sys.argv[2], **{IN_CONTAINERS!r}) as cluster:
        for workload in ("statefulset/db", "deployment/api", "deployment/front"):
            await cluster.client.wait_for(workload, timeout=300)
        print("http://%s:%d/orders" % await cluster.address("front", 80), flush=True)
        await cluster.wait()

asyncio.run(main())
"""


@pytest.mark.long
def test_the_template_passes_its_own_tests(tmp_path, monkeypatch):
    set_home(monkeypatch, tmp_path / "home")
    subprocess.run([sys.executable, "-m", "kube", "init", "services", tmp_path], check=True)
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, check=True)
    assert not (tmp_path / "home").exists()


async def test_containers_lose_no_order_in_a_crash_and_no_request_in_an_update(
    real_node, tmp_path, monkeypatch
):
    monkeypatch.syspath_prepend(TEMPLATE)
    import test_shop

    data, images = str(tmp_path / "data"), str(tmp_path / "images")
    await test_shop.kill_while_ordering("-c", HOST_PROGRAM, data, images)
    # This start also cleans up after the killed process.
    async with Cluster(data_dir=data, image_dir=images, **IN_CONTAINERS) as cluster:
        await test_shop.update_while_ordering(cluster)
