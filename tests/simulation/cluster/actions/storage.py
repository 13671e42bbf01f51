"""What users do with disks that are attached to nodes, and with claims, volumes and attributes classes that are in use."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

import msgspec

from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.storage_v1 import StorageClass, VolumeAttributesClass
from tests.simulation.cluster import manifests
from tests.simulation.cluster.storage_driver import DRIVER
from tests.simulation.cluster.users import NAMESPACES, Users

HOME: Final = "default"
"""The namespace of disks. Another one could be deleted, and their claims with it."""
MOST_DISKS: Final = 3


def _claim(name: str, **spec: Any) -> PersistentVolumeClaim:
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, **spec}
    return manifests.make(PersistentVolumeClaim, HOME, name, wanted)


async def _all(users: Users, requests: list[Callable[[], Awaitable[Any]]]) -> None:
    """Make the requests in any order, with pauses."""
    users.chance.shuffle(requests)
    for request in requests:
        await users.insist(request)
        await asyncio.sleep(users.chance.choice((0.0, 0.0, 2.0)) * users.chance.random())


async def create_disk(users: Users) -> str | None:
    """Create a disk that one node at a time can have, and a claim for it. Old plugins and CSI drivers name it differently."""
    volumes = (await users.client.list(PersistentVolume)).items
    if sum(volume.spec.storage_class_name == "disk" for volume in volumes) >= MOST_DISKS:
        return None
    name = f"disk-{users.chance.suffix()}"
    class_ = {"metadata": {"name": "disk"}, "provisioner": DRIVER, "allowVolumeExpansion": True}
    source = users.chance.choice(
        (
            {"csi": {"driver": DRIVER, "volumeHandle": name}},
            {"awsElasticBlockStore": {"volumeID": f"vol-{name}"}},
        )
    )
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": HOME, "name": name},
        "storageClassName": "disk",
        **source,
    }
    create = users.client.create
    await _all(
        users,
        [
            partial(create, msgspec.convert(class_, StorageClass)),
            partial(create, manifests.make(PersistentVolume, "", name, spec)),
            partial(create, _claim(name, storageClassName="disk", volumeName=name)),
        ],
    )
    return "Disk created"


async def _disks(users: Users) -> list[PersistentVolumeClaim]:
    claims = (await users.client.list(PersistentVolumeClaim, namespace=HOME)).items
    return [each for each in claims if each.spec.storage_class_name == "disk"]


async def use_disk(users: Users) -> str | None:
    """Create a pod with a disk. Other pods may have it on other nodes."""
    disks = [each for each in await _disks(users) if each.metadata.deletion_timestamp is None]
    if not disks:
        return None
    chance = users.chance
    source = {"persistentVolumeClaim": {"claimName": chance.choice(disks).metadata.name}}
    volumes = [{"name": "disk", **source}]
    name, ends = f"uses-{chance.suffix()}", chance.random() < 0.5
    await users.client.create(manifests.pod(chance, HOME, name, ends=ends, volumes=volumes))
    return "Disk used"


async def delete_disk(users: Users) -> str | None:
    """Delete a disk with its claim and pods, in any order."""
    disks = await _disks(users)
    if not disks:
        return None
    name, delete = users.chance.choice(disks).metadata.name, users.client.delete
    requests: list[Callable[[], Awaitable[Any]]] = [
        partial(delete, PersistentVolume, name),
        partial(users.delete, PersistentVolumeClaim, HOME, name),
    ]
    requests += [
        partial(delete, Pod, pod.metadata.name, namespace=HOME) for pod in await _users_of(users, HOME, name)
    ]
    await _all(users, requests)
    return "Disk deleted"


async def _users_of(users: Users, namespace: str, claim: str) -> list[Pod]:
    pods = (await users.client.list(Pod, namespace=namespace)).items
    return [pod for pod in pods if any(name == claim for name, _ in iter_pod_pvcs(pod))]


async def delete_claim(users: Users) -> str | None:
    """Delete a claim that a controller will make again, and the pods that use it."""
    namespace = users.chance.choice(NAMESPACES)
    claims = (await users.client.list(PersistentVolumeClaim, namespace=namespace)).items
    made = [each.metadata.name for each in claims if each.metadata.name.startswith(("data-", "claims-"))]
    if not made:
        return None
    name = users.chance.choice(made)
    await users.insist(partial(users.delete, PersistentVolumeClaim, namespace, name))
    for pod in await _users_of(users, namespace, name):
        await users.insist(partial(users.client.delete, Pod, pod.metadata.name, namespace=namespace))
    return "Claim deleted"


async def try_attributes(users: Users) -> str | None:
    """Create a class of attributes and a claim that names it, and delete both, the class first."""
    name, client = f"fast-{users.chance.suffix()}", users.client
    class_ = {"metadata": {"name": name}, "driverName": DRIVER, "parameters": {"iops": "9000"}}
    await users.insist(partial(client.create, msgspec.convert(class_, VolumeAttributesClass)))
    await users.insist(partial(client.create, _claim(name, volumeAttributesClassName=name)))
    for request in (
        partial(client.delete, VolumeAttributesClass, name),
        partial(users.delete, PersistentVolumeClaim, HOME, name),
    ):
        await asyncio.sleep(users.chance.random() * 2)
        await users.insist(request)
    return "Attributes class tried"
