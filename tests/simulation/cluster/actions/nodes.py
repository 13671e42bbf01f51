"""What administrators do with nodes and namespaces."""

import asyncio
from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.nodes import TTL_ANNOTATION
from kube.api.types.core_v1 import Namespace, Node, Taint
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.kubelet.config import NODE_PREFIX
from tests.simulation.cluster.users import Users

MOST_NODES: Final = 5
RESERVED: Final = Taint(key="example.com/reserved", effect="NoExecute")
"""The users' pods must leave a node with this taint."""


async def add_node(users: Users) -> str | None:
    cluster = users.cluster
    if len(cluster.machines) >= MOST_NODES:
        return None
    number = 1 + max(int(name.removeprefix(NODE_PREFIX)) for name in cluster.machines)
    like = next(iter(cluster.machines.values()))
    name, address = f"{NODE_PREFIX}{number}", f"10.0.1.{number}"
    cluster.power_on(replace(like, node_name=name, node_ip=address, pod_cidr=""))
    return "Node created"


async def remove_node(users: Users) -> str | None:
    """Remove a machine for good, and delete its Node before or after the cluster notices."""
    cluster = users.cluster
    if len(cluster.machines) == 1:
        return None
    name = users.chance.choice(tuple(cluster.machines))
    await cluster.scrap(name)
    await asyncio.sleep(users.chance.choice((0.0, 1.0, 15.0)))
    await users.insist(lambda: users.client.delete(Node, name))  # the Node may never have been registered
    return "Node deleted"


async def cordon_node(users: Users) -> str | None:
    name = users.chance.choice(tuple(users.cluster.machines))
    if name in users.cordoned:
        return await uncordon(users)
    users.cordoned[name] = None
    await users.client.patch(Node, name, {"spec": {"unschedulable": True}})
    return "Node cordoned"


async def uncordon(users: Users) -> str:
    """Uncordon all nodes that the users have cordoned."""
    while users.cordoned:
        name, _ = users.cordoned.popitem()
        await users.insist(partial(users.client.patch, Node, name, {"spec": {"unschedulable": None}}))
    return "Nodes uncordoned"


async def create_namespace(users: Users) -> str | None:
    await users.client.create(Namespace(metadata=ObjectMeta(name="blue")))
    return "Namespace created"


async def delete_namespace(users: Users) -> str | None:
    await users.client.delete(Namespace, "blue")
    return "Namespace deleted"


async def reserve_node(users: Users) -> str | None:
    """Add a NoExecute taint to a node, or remove it."""
    node = await users.client.get(Node, users.chance.choice(tuple(users.cluster.machines)))
    others = tuple(taint for taint in node.spec.taints if taint.key != RESERVED.key)
    taints = others if others != node.spec.taints else (*others, RESERVED)
    await users.client.update(replace(node, spec=replace(node.spec, taints=taints)))
    return "Node reserved"


async def forget_ttl(users: Users) -> str | None:
    """Remove the annotation that tells a node's kubelet for how long it may use Secrets."""
    name = users.chance.choice(tuple(users.cluster.machines))
    await users.client.patch(Node, name, {"metadata": {"annotations": {TTL_ANNOTATION: None}}})
    return "Annotation removed"


async def pretend_node(users: Users) -> str | None:
    """Create a node without a machine, which the cluster plays, or delete it."""
    if users.chance.random() < 0.4:
        await users.client.delete(Node, "pretended")
        return "Pretended node deleted"
    metadata = ObjectMeta(name="pretended", annotations={"kwok.x-k8s.io/node": "fake"})
    await users.client.create(Node(metadata=metadata))
    return "Pretended node created"
