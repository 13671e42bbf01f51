"""The Services and pods that the dashboard lists."""

import pytest

from kube import ApiError, Cluster
from kube.dashboard.applications import list_pod_uids, list_services
from tests.cluster.harness import create_api
from tests.cri.programs.workloads import build_service, idle

PORTS = [
    {"name": "published", "port": 80, "nodePort": 30080},
    {"name": "opened", "port": 53, "nodePort": 30081},
    {"name": "udp", "port": 53, "nodePort": 30082, "protocol": "UDP"},
    {"name": "closed", "port": 81, "nodePort": 30083},
]
SETTINGS = {"controllers": (), "scheduler": False, "manifests": build_service(type="NodePort", ports=PORTS)}


async def list_addresses(cluster):
    return {each.name: each.addresses for each in (await list_services(cluster, "default")).services}["web"]


async def test_only_the_addresses_that_are_open_are_shown():
    async with Cluster(**SETTINGS) as cluster:
        assert await list_addresses(cluster) == []
    async with Cluster(**SETTINGS, programs={"web": idle}, publish=["0:30080"]) as cluster:
        _, opened = await cluster.address("web", 53)
        assert await list_addresses(cluster) == [
            (80, f"127.0.0.1:{cluster.published['30080/tcp']}"),
            (53, f"127.0.0.1:{opened}"),
        ]


@pytest.mark.parametrize(("kind", "name"), [("Secret", "web"), ("Deployment", "")])
async def test_pods_are_listed_only_for_a_named_workload(kind, name):
    with pytest.raises(ApiError, match="pass a name, and one of the kinds"):
        await list_pod_uids(create_api()[1], kind, "default", name)
