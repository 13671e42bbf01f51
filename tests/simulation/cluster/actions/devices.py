"""What users do with devices that break, and with groups of pods that share them."""

import asyncio
from functools import partial
from typing import Final

from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import DeviceTaintRule
from kube.api.types.scheduling_v1beta1 import PodGroup
from tests.simulation.cluster import manifests
from tests.simulation.cluster.users import Users

HOME: Final = "default"


async def hold_device(users: Users) -> str | None:
    """Create a pod that keeps its device until it has to leave."""
    await users.ensure(*manifests.devices(HOME))
    await users.client.create(manifests.claiming_pod(users.chance, HOME, "holder", ends=False))
    return "Device held"


async def break_device(users: Users) -> str | None:
    """Taint a device, so that pods leave it, or repair it."""
    if users.chance.random() < 0.3:
        await users.client.delete(DeviceTaintRule, "broken")
        return "Device repaired"
    selector = {"driver": "gpu", "device": users.chance.choice("abc")}
    spec = {"deviceSelector": selector, "taint": {"key": "broken", "effect": "NoExecute"}}
    await users.client.create(manifests.make(DeviceTaintRule, "", "broken", spec))
    return "Device broken"


async def form_group(users: Users) -> str | None:
    """Create a group whose pods share a device, and delete it, and then its pods."""
    await users.ensure(*manifests.devices(HOME))
    name, chance = f"group-{users.chance.suffix()}", users.chance
    claims = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    spec = {"schedulingPolicy": {"basic": {}}, "resourceClaims": claims}
    await users.insist(partial(users.client.create, manifests.make(PodGroup, HOME, name, spec)))
    for number in (1, 2):
        group = {"podGroupName": name}
        member = manifests.claiming_pod(chance, HOME, f"{name}-{number}", schedulingGroup=group)
        await users.insist(partial(users.client.create, member))
    await asyncio.sleep(chance.random() * 3)
    await users.insist(partial(users.client.delete, PodGroup, name, namespace=HOME))
    await asyncio.sleep(chance.random() * 3)
    for number in (1, 2):
        await users.insist(partial(users.client.delete, Pod, f"{name}-{number}", namespace=HOME))
    return "PodGroup formed"
