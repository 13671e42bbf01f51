"""A node whose disk is full."""

from types import SimpleNamespace

from kube.api.types.core_v1 import Node, Pod, PodStatus
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.kubelet.config import KubeletConfig
from kube.kubelet.node.eviction import SignalObservation
from kube.kubelet.node.eviction_manager import EvictionManager
from tests.clock import FakeClock


class Disk:
    """A runtime and the files of pods. There is room again when all sandboxes are gone that must go."""

    def __init__(self, *full_of: str) -> None:
        self.full_of = set(full_of)
        self.sandboxes = {"ended": "s-ended", "alive": "s-alive"}
        self.removed: list[str] = []

    async def list_pod_sandboxes(self):
        return self.sandboxes

    async def remove_pod_sandbox(self, sandbox_id):
        self.full_of.discard(sandbox_id)

    async def remove(self, pod):
        self.removed.append(pod.metadata.uid)

    async def list_pod_sandbox_stats(self):
        return [SimpleNamespace(uid="alive", containers=(SimpleNamespace(name="main", writable_layer=None),))]

    async def observe(self):
        return {"nodefs.available": SignalObservation(1 if self.full_of else 99, 100)}


async def synchronized(disk, monkeypatch):
    """The pods that are evicted, and whether images were removed."""
    phases = {"ended": "Failed", "alive": "Running"}
    pods = [
        Pod(metadata=ObjectMeta(name=uid, uid=uid), status=PodStatus(phase=phase))
        for uid, phase in phases.items()
    ]
    state = SimpleNamespace(
        steady=FakeClock(), config=KubeletConfig(node_name="n", node_ip="10.0.0.1"), runtime=disk
    )
    state.node = Node(metadata=ObjectMeta(name="n"))
    state.record_warning = lambda *_: None
    evicted = []

    async def free_images():
        evicted.append("images")

    async def usage(*_):
        return {"main": 1}

    monkeypatch.setattr(EvictionManager, "_observe_signals", lambda _: disk.observe())
    monkeypatch.setattr(EvictionManager, "_measure_pod_usage", usage)
    host = SimpleNamespace(pods=lambda: pods, evict=lambda pod, *_: evicted.append(pod.metadata.name))
    manager = EvictionManager(state, host, disk, free_images)
    await manager.synchronize()
    assert state.pressures == {"DiskPressure"}
    return evicted


async def test_no_pod_is_evicted_if_terminated_pods_have_filled_the_disk(monkeypatch):
    disk = Disk("s-ended")
    assert await synchronized(disk, monkeypatch) == ["images"]
    assert disk.removed == ["ended"]


async def test_a_pod_is_evicted_if_nothing_else_frees_space(monkeypatch):
    assert await synchronized(Disk("s-alive"), monkeypatch) == ["images", "alive"]
