"""What simulated nodes report to a control plane, so that they harm no real workload."""

from contextlib import AsyncExitStack

import pytest

from kube import Cluster, KubeletConfig
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Taint
from kube.client.http.transport import HTTPTransport
from kube.cluster.nodes.control_plane import SIMULATED_KEY, ControlPlane, add_taint
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.standalone import start_node

REAL = ControlPlane("v1.34.1", is_real=True)


async def run_host_network_pod(client, node):
    spec = {"nodeName": node, "hostNetwork": True, "containers": [{"name": "a", "image": "a"}]}
    await client.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": node}, "spec": spec})
    return (await client.wait_for("pod", node)).status


async def test_a_host_network_pod_gets_its_nodes_address_only_if_an_endpoint_may_have_that():
    given = {"a": "127.0.0.1", "b": "127.0.0.1", "c": "169.254.0.1", "d": "10.0.0.7"}
    async with Cluster(
        nodes=[KubeletConfig(node_name=name, node_ip=ip) for name, ip in given.items()]
    ) as cluster:
        statuses = [await run_host_network_pod(cluster.client, name) for name in given]
    addresses = [each.pod_ip for each in statuses]
    assert [each.host_ip for each in statuses] == addresses
    assert [int(each.partition(".")[0]) >= 240 for each in addresses] == [True, True, True, False]
    assert len(set(addresses)) == 4


async def test_a_standalone_node_on_kubernetes_is_tainted_and_never_replaces_a_real_one(monkeypatch):
    """`kube join` passes no choice of its own, and `kube kubelet` takes the same path."""

    async def identify(_):
        return REAL

    monkeypatch.setattr(ControlPlane, "identify", identify)
    async with Cluster(nodes=1, listen=("127.0.0.1", 0)) as cluster, AsyncExitStack() as stack:
        transport = HTTPTransport(cluster.kubeconfig().connection())
        stack.push_async_callback(transport.aclose)
        async with ActorSystem() as system:
            with pytest.raises(NodeError, match="has a node node-0 already"):
                await start_node(system, transport, stack, KubeletConfig(node_name="node-0"), 0)
            await start_node(system, transport, stack, KubeletConfig(node_name="far"), 0)
            node = await cluster.client.get("node", "far")
    assert SIMULATED_KEY in [each.key for each in node.spec.taints]
    assert [each.type for each in node.status.addresses] == ["InternalIP"]
    assert node.status.node_info.kubelet_version == REAL.version


def test_only_our_own_control_plane_is_asked_for_the_records_of_programs():
    assert [each.choose_records(()) is None for each in (REAL, ControlPlane())] == [True, False]


def test_the_users_taint_with_the_same_key_stays():
    config = KubeletConfig(node_name="a", taints=(Taint(key=SIMULATED_KEY, effect="NoExecute"),))
    assert add_taint(config) == config
