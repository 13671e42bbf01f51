"""A simulated runtime whose time the test moves."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from kube.base.chance import SeededRandom
from kube.base.concurrency.tasks import TaskOwner
from kube.base.concurrency.timers import TimerScheduler
from kube.cri.interface import CONTAINER_TYPE, RESTART_POLICY, ContainerConfig, PodSandboxConfig
from kube.cri.simulated.behaviour import PREFIX
from kube.cri.simulated.images import SimulatedImages
from kube.cri.simulated.runtime import SimulatedRuntime
from kube.cri.simulated.streams import SimulatedStreams
from tests.clock import FakeClock
from tests.cri.gate import refuse
from tests.cri.leftovers import host_network, machines

__all__ = ("host_network", "machines")

FOREVER = {CONTAINER_TYPE: "regular", RESTART_POLICY: "Always"}


class Rig:
    def __init__(self, clock: FakeClock, tasks: TaskOwner) -> None:
        self.clock = clock
        self.runtime = SimulatedRuntime(clock, TimerScheduler(clock, tasks).call_later, SeededRandom(1))
        self.runtime.set_pod_cidr("10.0.0.0/29")
        self.streams = SimulatedStreams(self.runtime, clock)
        self.images = SimulatedImages(clock, SeededRandom(2))
        self.events: list = []
        self.runtime.listen(self.events.append)

    async def sandbox(self, uid="u", **annotations):
        config = PodSandboxConfig(
            name="web",
            uid=uid,
            namespace="default",
            annotations={PREFIX + key.replace("_", "-"): text for key, text in annotations.items()},
        )
        return await self.runtime.run_pod_sandbox(config)

    async def container(self, sandbox, words=FOREVER, name="web"):
        config = ContainerConfig(name=name, image="web:1", image_ref="ref", annotations=words)
        container = await self.runtime.create_container(sandbox, config)
        await self.runtime.start_container(container)
        return container

    async def status(self, uid="u"):
        return await self.runtime.pod_status(uid)

    async def advance(self, seconds):
        for _ in range(10):
            await asyncio.sleep(0)
        self.clock.advance(seconds)
        for _ in range(10):
            await asyncio.sleep(0)


@pytest.fixture
async def rig() -> AsyncIterator[Rig]:
    async with TaskOwner("test") as tasks:
        yield Rig(FakeClock(), tasks)


@pytest.fixture
async def machine(real_node, tmp_path):
    """The namespaces of a node, which end with the test."""
    from kube.cri.machine import NodeCommandError, NodeLinuxNamespaces

    machine = NodeLinuxNamespaces("node-1", tmp_path / "node")
    try:
        await machine.start()
    except NodeCommandError as error:
        refuse(error)
    try:
        yield machine
    finally:
        await machine.close()
