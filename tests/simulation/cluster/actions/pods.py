"""What users do with single pods."""

import asyncio

from msgspec.structs import replace

from kube.api.types.core_v1 import Pod
from kube.api.types.policy_v1 import Eviction
from kube.apimachinery.meta.v1 import ObjectMeta
from tests.simulation.cluster import manifests
from tests.simulation.cluster.users import NAMESPACES, Users


async def evict_pod(users: Users) -> str | None:
    pods = await users.client.list(Pod, namespace=users.chance.choice(NAMESPACES))
    if not pods.items:
        return None
    pod = users.chance.choice(pods.items).metadata
    eviction = Eviction(metadata=ObjectMeta(namespace=pod.namespace, name=pod.name))
    await users.client.create_subresource(Pod, pod.name, "eviction", eviction, namespace=pod.namespace)
    return "Pod evicted"


async def delete_pod(users: Users) -> str | None:
    pods = await users.client.list(Pod, namespace=users.chance.choice(NAMESPACES))
    if not pods.items:
        return None
    pod = users.chance.choice(pods.items).metadata
    await users.client.delete(Pod, pod.name, namespace=pod.namespace)
    return "Pod deleted"


async def patch_pods(users: Users) -> str | None:
    """Change annotations of pods, some of which are just being started."""
    pods = await users.client.list(Pod, namespace=users.chance.choice(NAMESPACES))
    for pod in pods.items[:4]:
        patch = {"metadata": {"annotations": {"seen": str(users.chance.getrandbits(16))}}}
        await users.client.patch(Pod, pod.metadata.name, patch, namespace=pod.metadata.namespace)
    return "Pods patched" if pods.items else None


async def burst(users: Users) -> str | None:
    """Create pods without an owner, and patch each at once, while it is being scheduled, bound and
    started.
    """
    namespace, chance = users.chance.choice(NAMESPACES), users.chance
    for _ in range(chance.choice((3, 8))):
        template = manifests.template(chance, "single", ends=True)
        name = f"single-{chance.suffix()}"
        meta = replace(template.metadata, namespace=namespace, name=name)
        await users.client.create(Pod(metadata=meta, spec=template.spec))
        await asyncio.sleep(chance.choice((0.0, 0.0, 0.1)) * chance.random())
        await users.client.patch(Pod, name, {"metadata": {"labels": {"step": "2"}}}, namespace=namespace)
    return "Pods created and patched at once"


async def assign_pod(users: Users) -> str | None:
    """Put a pod on a node without the scheduler. It requests more than a 64-bit number can express."""
    namespace, node = users.chance.choice(NAMESPACES), users.chance.choice(tuple(users.cluster.machines))
    await users.client.create(manifests.vast_pod(namespace, f"vast-{users.chance.suffix()}", node))
    return "Pod put on a node"
