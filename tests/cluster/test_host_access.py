"""Publishing the ports of nodes on the host."""

from contextlib import aclosing
from types import SimpleNamespace

import pytest

from kube.base.clock import SystemClock
from kube.cluster.config import ClusterConfig
from kube.cluster.host_access import HostPortPublisher
from kube.cri.interface import RuntimeUnavailableError
from tests.cri.programs.workloads import idle


async def publish(real_node_ips, **settings):
    config = ClusterConfig(runtime="auto", publish=["0:30080"], **settings)
    programs = SimpleNamespace(
        real_nodes=SimpleNamespace(running_node_ips=lambda: real_node_ips),
        runner=SimpleNamespace(network=None),
        resolve_address=None,
    )
    machines = SimpleNamespace(programs=programs, runtime=("", ""))
    async with aclosing(
        HostPortPublisher(config, SimpleNamespace(clock=SystemClock()), machines, {}, None)
    ) as publisher:
        return await publisher.publish_ports()


async def test_a_port_needs_a_real_node_or_programs_on_the_network_of_the_host():
    assert list(await publish(["127.0.0.1"])) == ["30080/tcp"]
    with pytest.raises(RuntimeUnavailableError, match="no node has real containers"):
        await publish([])
    with pytest.raises(RuntimeUnavailableError, match="of simulated nodes"):
        await publish([], programs={"web": idle})
