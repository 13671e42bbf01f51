"""Several control planes share one etcd, and the active one is killed again and again.

``pytest -m slow -s tests/e2e/test_failover.py`` kills it ten times with the default durations, and prints how
long each failover took.
"""

import asyncio
import itertools
import json
import os
import signal
import statistics
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from kube import Client, Cluster
from kube.api.types.apps_v1 import Deployment, DeploymentStatus
from kube.api.types.coordination_v1 import Lease
from kube.api.types.core_v1 import ConfigMap, Node, Pod
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.errors import ConnectionFailedError
from kube.cluster.ownership.control_planes import CONTROL_PLANES_KEY
from tests.e2e.harness import READY, Running, start, stop
from tests.e2e.objects import deployment
from tests.store.servers import DEBIAN, Server, etcd, free_port
from tests.store.waiting import IdleTime

pytestmark = pytest.mark.long

REPLICAS = 30
SHORT = (
    "--leader-elect-lease-duration=5s",
    "--leader-elect-renew-deadline=3s",
    "--leader-elect-retry-period=500ms",
)


class ControlPlanes:
    """Several ``kube up`` processes with different ports. The nodes run in the test's process, and so survive
    them.
    """

    def __init__(self, home: Path, server: Server, count: int, flags: tuple[str, ...]) -> None:
        self.etcd = server
        self.ports = [free_port() for _ in range(count)]
        self.running: dict[int, Running] = {}
        self._home = home
        self._flags = ("--store", f"etcd://{server.endpoint}", "--nodes", "0", *flags)

    def kubeconfig(self, port: int) -> Path:
        return self._home / f"{port}.yaml"

    async def start(self, port: int) -> None:
        flags = ("--port", str(port), *self._flags)
        self.running[port] = await asyncio.to_thread(
            start, self._home, *flags, kubeconfig=self.kubeconfig(port)
        )

    async def holder(self, cluster: Cluster, lease: str) -> int:
        """The port of the leading process."""
        found = await cluster.client.get(Lease, lease, namespace="kube-system")
        [kv] = (await cluster.store.range(CONTROL_PLANES_KEY)).kvs
        [place] = [
            each["place"] for each in json.loads(kv.value) if each["identity"] == found.spec.holder_identity
        ]
        return int(place.rpartition(":")[2])

    def signal(self, port: int, number: signal.Signals) -> None:
        os.kill(self.running[port].process.pid, number)

    def kill(self, port: int) -> None:
        process = self.running.pop(port).process
        process.kill()
        process.communicate()

    def idle_time(self) -> IdleTime:
        """A stopwatch for the time in which etcd and all control planes wait for a timer."""
        return IdleTime(self.etcd.process.pid, *(running.process.pid for running in self.running.values()))

    async def stop(self) -> None:
        while self.running:
            assert await asyncio.to_thread(stop, self.running.popitem()[1]) == 0


class Witness:
    """Records every pod that is created, by its ReplicaSet."""

    def __init__(self) -> None:
        self.made: dict[str, set[str]] = {}

    async def settled(self) -> set[str]:
        """Return all pods when there have been no new ones for a moment."""
        seen = -1
        while seen != (seen := sum(map(len, self.made.values()))):  # noqa: ASYNC110  # for what does not happen
            await asyncio.sleep(0.2)
        return set().union(*self.made.values())

    async def watch(self, client: Client) -> None:
        async with client.watch(Pod, namespace="default") as events:
            async for event in events:
                owner = event.object.metadata.owner_references[0].name
                self.made.setdefault(owner, set()).add(event.object.metadata.uid)


async def write(kubeconfig: Path, name: str, acknowledged: list[str]) -> None:
    """Write through one API server until the test ends, and remember the acknowledged writes."""
    for number in itertools.count():
        async with Client.from_kubeconfig(kubeconfig) as client:
            try:
                while True:
                    made = f"{name}-{number}-{len(acknowledged)}"
                    await client.create(ConfigMap(metadata=ObjectMeta(name=made, namespace="default")))
                    acknowledged.append(made)
                    await asyncio.sleep(0.05)
            except ApiError, ConnectionFailedError, OSError:
                await asyncio.sleep(0.1)


@asynccontextmanager
async def world(tmp_path: Path, flags: tuple[str, ...]) -> AsyncIterator[tuple[ControlPlanes, Cluster]]:
    # A busy disk would delay the renewal of leases. What a killed etcd has written stays in the page cache.
    server = etcd(DEBIAN, tmp_path, "--unsafe-no-fsync")
    server.start()
    planes = ControlPlanes(tmp_path, server, 3, flags)
    try:
        for port in planes.ports:
            await planes.start(port)
        async with Cluster(
            store=f"etcd://{server.endpoint}", nodes=3, controllers=(), scheduler=False
        ) as nodes:
            yield planes, nodes
        await planes.stop()
    finally:
        for port in tuple(planes.running):
            planes.kill(port)
        server.kill()


async def becomes(client: Client, name: str, condition: Callable[[DeploymentStatus], bool]) -> None:
    """Wait until the status of the Deployment's last generation fulfils the condition."""

    def holds(found: Deployment) -> bool:
        return found.status.observed_generation == found.metadata.generation and condition(found.status)

    async with asyncio.timeout(150):
        while True:
            try:
                await client.wait_for(Deployment, name, holds, timeout=150)
                break
            except ApiError:  # the store is away, or the watch cache is behind it
                await asyncio.sleep(0.1)


async def ready(client: Client, name: str, replicas: int) -> None:
    await becomes(
        client, name, lambda now: replicas == now.replicas == now.updated_replicas == now.ready_replicas
    )


def said(line: str) -> None:
    print(f"\n{line}")  # noqa: T201  # shown by -s


async def bound(client: Client, name: str) -> None:
    """Create a Deployment, and wait until its pod is bound, which shows that controllers and scheduler
    work.
    """
    await client.create(deployment(name, 1))
    while True:
        try:
            async with client.watch(Pod, namespace="default", label_selector=f"app={name}") as events:
                async for event in events:
                    if event.object.spec.node_name:
                        return
        except ApiError:  # the watch cache is behind the store after the failover
            await asyncio.sleep(0.1)


@pytest.mark.parametrize(
    ("kills", "lease", "flags"),
    [
        pytest.param(3, 5, SHORT, id="three-times"),
        pytest.param(10, 15, (), id="ten-times-as-by-default", marks=pytest.mark.slow),
    ],
)
async def test_a_standby_takes_over_from_a_killed_control_plane(
    kills: int, lease: int, flags: tuple[str, ...], tmp_path: Path
) -> None:
    """No acknowledged write is lost, no pod is created twice, and the interrupted rollout continues."""
    acknowledged: list[str] = []
    witness, took = Witness(), []
    async with world(tmp_path, flags) as (planes, cluster), AsyncExitStack() as stack:
        client = cluster.client
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        watching = tasks.create_task(witness.watch(client))
        writing = [
            tasks.create_task(write(planes.kubeconfig(port), f"by-{port}", acknowledged))
            for port in planes.ports
        ]
        await client.create(deployment("web", REPLICAS))
        await ready(client, "web", REPLICAS)
        for number in range(kills):
            label = {f"round-{number}": "open"}  # the rollout can't end before the nodes have it
            await client.patch(Deployment, "web", {"spec": {"template": {"spec": {"nodeSelector": label}}}})
            await becomes(client, "web", lambda status: status.updated_replicas > 0)
            port = await planes.holder(cluster, "kube-controller-manager")
            planes.kill(port)
            killed = time.monotonic()
            assert 0 < (await client.get(Deployment, "web")).status.updated_replicas < REPLICAS
            for node in (await client.list(Node)).items:
                await client.patch(Node, node.metadata.name, {"metadata": {"labels": label}})
            probe = tasks.create_task(bound(client, f"probe-{number}"))
            await asyncio.wait([probe], timeout=lease)
            idle = planes.idle_time()
            await probe
            assert idle.seconds() < 2
            took.append(time.monotonic() - killed)
            await ready(client, "web", REPLICAS)
            await planes.start(port)
        for task in (watching, *writing):
            task.cancel()
        there = {found.metadata.name for found in (await client.list(ConfigMap, namespace="default")).items}
        assert len(acknowledged) > 10 * kills
        assert set(acknowledged) <= there
        made = Counter(len(pods) for pods in witness.made.values())
        assert made == {REPLICAS: kills + 1, 1: kills}
    said(
        f"{kills} times killed, lease of {lease} s: followed after {min(took):.1f} to {max(took):.1f} s, "
        f"median {statistics.median(took):.1f}; {len(acknowledged)} writes acknowledged, none lost"
    )


async def test_a_control_plane_that_is_told_to_stop_hands_over_within_a_second(tmp_path: Path) -> None:
    took = []
    async with world(tmp_path, ()) as (planes, cluster):
        for number in range(3):
            port = await planes.holder(cluster, "kube-controller-manager")
            told, idle = time.monotonic(), planes.idle_time()
            stopping = planes.running.pop(port)
            stopping.process.send_signal(signal.SIGINT)
            await bound(cluster.client, f"probe-{number}")
            took.append(time.monotonic() - told)
            assert idle.seconds() < 1
            assert await asyncio.to_thread(stopping.process.wait, READY) == 0
            stop(stopping)
            await planes.start(port)
    said(f"told to stop: followed after {min(took):.2f} to {max(took):.2f} s")


async def test_a_leader_that_was_stopped_for_longer_than_its_lease_does_nothing_twice(tmp_path: Path) -> None:
    """The old leader continues in the middle of its work, which the new one has finished meanwhile."""
    witness, replicas = Witness(), 200
    nowhere = replace(deployment("web", replicas).spec.template.spec, node_selector={"no": "node"})
    async with world(tmp_path, SHORT) as (planes, cluster), asyncio.TaskGroup() as tasks:
        client = cluster.client
        watching = tasks.create_task(witness.watch(client))
        interrupted: list[bool] = []  # for each round, whether the signal came before the leader had finished
        while interrupted.count(True) < 2:
            number = len(interrupted)
            assert number < 10
            port = await planes.holder(cluster, "kube-controller-manager")
            wanted = deployment(f"web-{number}", replicas)
            template = replace(wanted.spec.template, spec=nowhere)
            async with client.watch(Pod, label_selector=f"app=web-{number}") as events:
                await client.create(replace(wanted, spec=replace(wanted.spec, template=template)))
                for _ in range(10):
                    await anext(events)
            planes.signal(port, signal.SIGSTOP)
            interrupted.append(len(await witness.settled()) < (replicas + 1) * number + replicas)
            await becomes(client, f"web-{number}", lambda status: status.replicas == replicas)
            assert not interrupted[-1] or await planes.holder(cluster, "kube-controller-manager") != port
            planes.signal(port, signal.SIGCONT)
            await bound(client, f"after-{number}")
        watching.cancel()
        assert sorted(map(len, witness.made.values())) == sorted([1, replicas] * len(interrupted))


@pytest.mark.parametrize("seconds", [0, 8], ids=["at once", "after every lease has run out"])
async def test_an_etcd_that_restarts_ends_no_control_plane(seconds: int, tmp_path: Path) -> None:
    """Without the store there is no leader. When it is back, one process leads and continues the work."""
    witness = Witness()
    async with world(tmp_path, SHORT) as (planes, cluster), asyncio.TaskGroup() as tasks:
        client = cluster.client
        watching = tasks.create_task(witness.watch(client))
        await client.create(deployment("web", 100))
        await becomes(client, "web", lambda status: status.replicas > 0)
        planes.etcd.kill()
        await asyncio.sleep(seconds)
        await asyncio.to_thread(planes.etcd.start)
        await ready(client, "web", 100)
        watching.cancel()
        assert [len(pods) for pods in witness.made.values()] == [100]
        assert all(running.process.poll() is None for running in planes.running.values())
