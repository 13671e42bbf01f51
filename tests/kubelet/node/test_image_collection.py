"""Which images the kubelet leaves alone, and what its events say."""

import asyncio
from types import SimpleNamespace

import pytest

from kube.cri.images.garbage_collection import DiskSpace
from kube.cri.interface import ContainerState, ContainerStatus, Image, PodStatus, RuntimeServiceError
from kube.cri.stats import FilesystemUsage, ImageFsInfo
from kube.kubelet.node import image_collection
from kube.kubelet.node.image_collection import ImageGCManager
from tests.clock import FakeClock


class Node:
    """Stands for the node's state, its runtime with one container, its images and the actor."""

    def __init__(self):
        self.clock = FakeClock()
        self.node = SimpleNamespace(metadata=SimpleNamespace(name="node-1", uid="uid-1"))
        self.runtime = self.images = self.log = self
        self.left = {"used": ("app:1",), "unused": (), "new": ()}
        self.fails = False
        self.events = []
        self.next = None

    async def list_pod_sandboxes(self):
        return {"uid": "sandbox"}

    async def pod_status(self, uid):
        container = ContainerStatus("c", "web", 0, ContainerState.EXITED, 0, "app:1", "ref")
        return PodStatus(None, (container,))

    async def list_images(self):
        if self.fails:
            raise RuntimeServiceError("no runtime")
        return tuple(Image(name, tags, size=10) for name, tags in self.left.items())

    async def remove_image(self, spec):
        del self.left[spec.image]

    async def image_fs_info(self):
        return ImageFsInfo((FilesystemUsage(0, "/"),))

    def record_warning(self, about, reason, message):
        self.events.append((about.kind, about.name, reason))

    def warning(self, *_, **__):
        pass

    def start(self, work, name):
        self.task = asyncio.create_task(work, name=name)

    def call_later(self, seconds, call):
        self.next = (seconds, call)

    async def pass_time(self):
        await self.task
        seconds, call = self.next
        self.clock.advance(seconds)
        call()
        await self.task


@pytest.fixture
def node():
    return Node()


async def test_unused_images_make_room(node, monkeypatch):
    monkeypatch.setattr(
        image_collection, "_get_disk_space", lambda _: DiskSpace(100, 15 if len(node.left) == 3 else 90)
    )
    ImageGCManager(node, node).start()
    await node.task
    assert len(node.left) == 3  # all are too new
    assert node.events == [("Node", "node-1", "FreeDiskSpaceFailed")]
    await node.pass_time()
    assert list(node.left) == ["used", "new"]


async def test_repeated_failures_are_an_event(node):
    node.fails = True
    ImageGCManager(node, node).start()
    await node.task
    assert node.events == []
    await node.pass_time()
    assert node.events == [("Node", "node-1", "ImageGCFailed")]
