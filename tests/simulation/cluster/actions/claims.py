"""What users do with quotas, and with claims for volumes and devices."""

from kube.api.types.core_v1 import PersistentVolumeClaim, ResourceQuota
from tests.simulation.cluster import manifests
from tests.simulation.cluster.users import NAMESPACES, Users


async def create_claiming_pod(users: Users) -> str | None:
    """Create a pod with a volume and a device of its own."""
    namespace = users.chance.choice(NAMESPACES)
    await users.ensure(*manifests.devices(namespace))
    name = f"claims-{users.chance.suffix()}"
    await users.client.create(manifests.claiming_pod(users.chance, namespace, name))
    return "Pod with claims created"


async def grow_volume(users: Users) -> str | None:
    claims = await users.client.list(PersistentVolumeClaim, namespace=users.chance.choice(NAMESPACES))
    if not claims.items:
        return None
    claim = users.chance.choice(claims.items).metadata
    patch = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}
    await users.client.patch(PersistentVolumeClaim, claim.name, patch, namespace=claim.namespace)
    return "Volume grown"


async def count_objects(users: Users) -> str | None:
    """Create a quota, or delete it."""
    namespace = users.chance.choice(NAMESPACES)
    if users.chance.random() < 0.3:
        await users.client.delete(ResourceQuota, "all", namespace=namespace)
        return "Quota deleted"
    await users.client.create(manifests.quota(namespace))
    return "Quota created"
