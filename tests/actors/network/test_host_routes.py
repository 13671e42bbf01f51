"""The routes to other hosts, on virtual time."""

import asyncio
import sys

import pytest

if sys.platform != "linux":
    pytest.skip("real nodes need Linux", allow_module_level=True)

from kube.actors.network.host_routes import HOST, HostRoutes
from kube.actors.runtime.system import ActorSystem
from kube.base.clock import LoopClock
from kube.cri.interface import RuntimeServiceError
from kube.cri.network.vxlan import TunnelEndpoint

OTHER = TunnelEndpoint("192.0.2.2", 2)


class Tunnels:
    own = TunnelEndpoint("192.0.2.1", 1)

    def __init__(self):
        self.installed = []
        self.is_broken = False

    async def set_routes(self, routes):
        await asyncio.sleep(1)
        if self.is_broken:
            raise RuntimeServiceError("no VXLAN")
        self.installed.append(routes)


@pytest.mark.kube_simulation(seeds=1, patch=False, nodes=0)
async def test_routes_to_other_hosts_are_installed_in_batches_and_retried(kube_cluster, caplog):
    client, tunnels = kube_cluster.client, Tunnels()
    async with ActorSystem(clock=LoopClock(0)) as system:
        await system.start(lambda: HostRoutes(client.transport, tunnels), name="routes")
        for number, host in enumerate((tunnels.own, "", OTHER, OTHER)):
            addresses = [{"type": "InternalIP", "address": each} for each in (f"10.0.0.{number}", "invalid")]
            metadata = {"name": f"n{number}", "annotations": {HOST: str(host)}}
            await client.create(
                {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": {"addresses": addresses}}
            )
            await asyncio.sleep(0.1)
        await asyncio.sleep(5)
        first, second = tunnels.installed
        assert (first, set(second.values())) == ({}, {OTHER})
        assert {each for each in second if "/" not in each} == {"10.0.0.2", "10.0.0.3"}

        tunnels.is_broken = True
        await client.delete("node/n3")
        await asyncio.sleep(1.5)
        await client.patch("node/n2", {"metadata": {"labels": {"unrelated": "change"}}})
        await asyncio.sleep(10)
        tunnels.is_broken = False
        await asyncio.sleep(20)
        assert "10.0.0.3" not in tunnels.installed[-1]
        assert caplog.text.count("failed to install routes") == 1
