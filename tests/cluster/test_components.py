"""The components of a cluster can be stopped and started, and can use another connection to the API
server.
"""

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.helpers.nodes import is_node_ready
from kube.api.types.apps_v1 import Deployment
from kube.api.types.core_v1 import ComponentStatus, Node, Pod
from kube.cluster.components import CONTROLLER_MANAGER_NAME, SCHEDULER_NAME
from kube.cluster.plan import ClusterExtensions
from tests.cluster.test_cluster import deployment


async def test_a_restarted_component_does_the_work_that_it_missed() -> None:
    async with Cluster(nodes=1) as cluster:
        client = cluster.client
        await cluster.stop_component(SCHEDULER_NAME)
        await client.create(deployment("web", 2))
        await client.wait_for(Deployment, "web", lambda found: found.status.replicas == 2)
        assert not any(pod.spec.node_name for pod in (await client.list(Pod)).items)
        await cluster.stop_component(CONTROLLER_MANAGER_NAME)
        await cluster.start_component(SCHEDULER_NAME)
        found = await client.get(Deployment, "web")
        await client.update(replace(found, spec=replace(found.spec, replicas=3)))
        await cluster.start_component(CONTROLLER_MANAGER_NAME)
        await client.wait_for(Deployment, "web", lambda found: found.status.ready_replicas == 3)


async def test_only_a_running_component_can_be_stopped() -> None:
    async with Cluster(nodes=0, scheduler=False) as cluster:
        with pytest.raises(KeyError):
            await cluster.stop_component(SCHEDULER_NAME)
        with pytest.raises(KeyError):
            await cluster.start_component("dns")


async def test_kubectl_get_componentstatuses_shows_what_runs() -> None:
    async with Cluster(nodes=0, scheduler=False) as cluster:
        listed = await cluster.client.list(ComponentStatus)
    states = {each.metadata.name: each.conditions[0].status for each in listed.items}
    assert states == {"controller-manager": "True", "etcd-0": "True", "scheduler": "False"}


async def test_an_extension_decides_how_each_component_reaches_the_api() -> None:
    asked = []

    def wrap_transport(component, user, transport):
        asked.append((component, user.username))
        return transport

    def node_parts(config, parts):
        asked.append(("node", config.node_name))
        return parts

    extensions = ClusterExtensions(wrap_transport=wrap_transport, node_parts=node_parts)
    async with Cluster(nodes=1, extensions=extensions) as cluster:
        await cluster.stop_component(SCHEDULER_NAME)
        await cluster.start_component(SCHEDULER_NAME)
    assert asked == [
        ("controller-manager", "system:kube-controller-manager"),
        ("scheduler", "system:kube-scheduler"),
        ("node", "node-0"),
        ("kubelet", "system:node:node-0"),
        ("scheduler", "system:kube-scheduler"),
    ]


async def test_a_start_does_not_wait_for_ranges_that_only_the_user_assigns() -> None:
    """Without the controller ``nodeipam``, nodes are not Ready until then."""
    async with Cluster(nodes=1, controllers=("*", "-nodeipam")) as cluster:
        node = await cluster.client.get(Node, "node-0")
        assert not is_node_ready(node)
        await cluster.client.update(replace(node, spec=replace(node.spec, pod_cidr="10.9.0.0/24")))
        await cluster.client.wait_for(Node, "node-0", "Ready")
