import sys
from contextlib import aclosing
from unittest.mock import AsyncMock, Mock

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.actors.network.network import ClusterNetwork
from kube.actors.runtime.system import ActorSystem


async def enter(listener):
    for each in listener.sockets:
        each.close()


async def test_the_network_starts_once_and_has_no_dns_without_an_api(real_node, tmp_path):
    async with (
        ActorSystem() as system,
        aclosing(ClusterNetwork(system, None, enter, upstreams=(), cluster_cidr="10.244.0.0/16")) as network,
    ):
        await network.aclose()
        assert await network.start(tmp_path) is await network.start(tmp_path)
        assert network.dns_ips == ()


@pytest.mark.parametrize(
    ("host", "actors"), [("", ["cluster-dns"]), ("192.0.2.1", ["cluster-dns", "host-routes"])]
)
async def test_a_single_host_needs_no_routes_to_others(real_node, tmp_path, host, actors):
    system = Mock()
    system.components.start = AsyncMock()
    settings = {"host": host, "number": 1, "upstreams": (), "cluster_cidr": "10.244.0.0/16"}
    async with aclosing(ClusterNetwork(system, Mock(), enter, **settings)) as network:
        await network.start(tmp_path)
    assert [each.kwargs["name"] for each in system.components.mock_calls] == actors
