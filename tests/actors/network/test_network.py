import sys
from contextlib import aclosing

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.actors.network.network import ClusterNetwork
from kube.actors.runtime.system import ActorSystem


async def test_the_network_starts_once_and_has_no_dns_without_an_api(real_node, tmp_path):
    async def enter(listener):
        for each in listener.sockets:
            each.close()

    async with (
        ActorSystem() as system,
        aclosing(ClusterNetwork(system, None, enter, upstreams=(), cluster_cidr="10.244.0.0/16")) as network,
    ):
        await network.aclose()
        assert await network.start(tmp_path) is await network.start(tmp_path)
        assert network.dns_ips == ()
