"""Random clusters with volumes and devices, and pods that claim them."""

from itertools import count

from device_objects import DRIVER, device, device_claim, device_class, request, resource_slice, uses
from msgspec.structs import replace
from random_cluster import RandomCluster
from scheduler_objects import node, pod
from volume_objects import BOUND, CLASSES, claim, disk, user

from kube.api.types.core_v1 import (
    AWSElasticBlockStoreVolumeSource,
    ContainerRestartRule,
    GCEPersistentDiskVolumeSource,
    ISCSIVolumeSource,
    ObjectReference,
    PersistentVolumeStatus,
    RBDVolumeSource,
)
from kube.api.types.resource_v1 import DeviceRequest, DeviceSubRequest
from kube.api.types.storage_v1 import CSIDriver, CSIDriverSpec, CSIStorageCapacity
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta

ZONES = ("north", "south", "west")
SIZES = ("1Gi", "2Gi", "3Gi")
WAITING_CLASSES = ("local", "local", "new", "any")
MODES = (("ReadWriteOnce",), ("ReadWriteOnce",), ("ReadWriteMany",), ("ReadWriteOncePod",))
FAST = {"speed": "fast"}


def random_disk(chance):
    """A disk that a pod names itself, as the source of a volume."""
    name, read_only = chance.choice("xy"), chance.random() < 0.6
    monitors = tuple(chance.sample("123", chance.randint(1, 2)))
    return chance.choice(
        [
            {"gce_persistent_disk": GCEPersistentDiskVolumeSource(pd_name=name, read_only=read_only)},
            {
                "aws_elastic_block_store": AWSElasticBlockStoreVolumeSource(
                    volume_id=name, read_only=read_only
                )
            },
            {"iscsi": ISCSIVolumeSource(iqn=name, read_only=read_only)},
            {"rbd": RBDVolumeSource(monitors=monitors, pool="p", image=name, read_only=read_only)},
        ]
    )


class EquippedCluster(RandomCluster):
    """The attributes are described in ``oracle.volumes`` and ``oracle.devices``."""

    def __init__(self, seed):
        super().__init__(seed)
        self.numbers = count()
        self.claims, self.volumes, self.device_claims, self.free_devices = {}, {}, {}, {}
        self.classes = {each.metadata.name: each for each in CLASSES}
        self.rooms = [self.random_room() for _ in range(5)] if seed % 2 else None
        driver = CSIDriver(
            metadata=ObjectMeta(name="p"), spec=CSIDriverSpec(storage_capacity=bool(self.rooms))
        )
        sizes = [device_class(f"size-{n}", f"device.attributes['{DRIVER}'].size >= {n}") for n in (1, 2, 3)]
        for each in (*CLASSES, driver, *(self.rooms or ()), *sizes):
            self.add(each)
        for name in self.nodes:
            found = self.free_devices[name] = {f"d{i}": self.chance.randint(1, 3) for i in range(5)}
            self.add(resource_slice(name, *(device(each, size=size) for each, size in found.items())))
        for _ in range(6):
            self.add_volume()

    def add(self, each):
        self.put(each)
        self.scheduler.object_changed(None, each, 0.0)
        return each

    def random_node(self, name):
        made = node(name, labels={"zone": self.chance.choice(ZONES)})
        features = ("RestartAllContainersOnContainerExits",) if self.chance.random() < 0.5 else ()
        return replace(made, status=replace(made.status, declared_features=features))

    def random_room(self):
        chance = self.chance
        return CSIStorageCapacity(
            metadata=ObjectMeta(name=f"room-{next(self.numbers)}", namespace="default"),
            storage_class_name=chance.choice(("new", "any")),
            node_topology=LabelSelector(match_labels=chance.choice([{}, {"zone": chance.choice(ZONES)}])),
            capacity=chance.choice(SIZES),
            maximum_volume_size=chance.choice((None, None, "1Gi")),
        )

    def add_volume(self, owner=None, phase="Available", of=None):
        chance, name = self.chance, f"volume-{next(self.numbers)}"
        of = of or chance.choice(WAITING_CLASSES)
        made = disk(name, chance.choice(ZONES), chance.choice(SIZES), of, chance.choice([{}, FAST]))
        spec = replace(
            made.spec,
            access_modes=tuple(mode for (mode,) in MODES[1:] if chance.random() < 0.8),
            node_affinity=made.spec.node_affinity if chance.random() < 0.8 else None,
            claim_ref=owner and ObjectReference(namespace="default", name=owner),
        )
        self.volumes[name] = self.add(replace(made, spec=spec, status=PersistentVolumeStatus(phase=phase)))
        return name

    def add_claim(self):
        """Some claims are bound, and some have a volume that is meant for them."""
        chance, name = self.chance, f"claim-{next(self.numbers)}"
        of, fields = chance.choice(WAITING_CLASSES), {"modes": chance.choice(MODES)}
        match chance.randrange(8):
            case 0 | 1:
                fields |= {"volume_name": self.add_volume(name, "Bound"), **BOUND}
            case 2:
                self.add_volume(name, chance.choice(("Available", "Pending")), of=of)
            case 3:
                fields["selector"] = LabelSelector(match_labels=FAST)
        self.claims[name] = self.add(claim(name, of, chance.choice(SIZES), **fields))
        return name

    def add_device_claim(self):
        name = f"devices-{next(self.numbers)}"
        requests = [self.random_request(f"r{i}") for i in range(self.chance.randint(1, 2))]
        self.device_claims[name] = self.add(device_claim(name, *requests))
        return name

    def random_request(self, name):
        sizes = [f"size-{size}" for size in self.chance.sample((1, 2, 3), self.chance.randint(1, 3))]
        if len(sizes) == 1:
            return request(name, of=sizes[0], count=self.chance.randint(1, 2))
        options = [
            DeviceSubRequest(name=of, device_class_name=of, count=self.chance.randint(1, 2)) for of in sizes
        ]
        return DeviceRequest(name=name, first_available=tuple(options))

    def random_pod(self):
        """A pod may share claims with earlier ones."""
        chance = self.chance
        match chance.randrange(8):
            case 0:
                return user(**random_disk(chance))
            case 1 | 2:
                return pod(**uses(*(self.add_device_claim() for _ in range(chance.randint(1, 2)))))
            case 3:
                made = pod()
                rule = ContainerRestartRule(action=chance.choice(("Restart", "RestartAllContainers")))
                container = replace(made.spec.containers[0], restart_policy_rules=(rule,))
                return replace(made, spec=replace(made.spec, containers=(container,)))
        shared = list(self.claims)[-3:]
        new = [self.add_claim() for _ in range(chance.randint(0, 2))]
        return user(*new, *self.some(shared, min(len(shared), 1)))

    def change(self):
        """A volume comes, or a pod goes and leaves its claims behind."""
        name = self.chance.choice(sorted(self.nodes))
        if self.placed[name] and self.chance.random() < 0.3:
            self.remove(self.chance.choice(self.placed[name]), name)
        else:
            self.add_volume()
