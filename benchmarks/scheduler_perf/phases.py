"""Runs one workload in a cluster: creates the initial objects, then measures until the last measured pod is bound."""

import asyncio
import gc
import time
from collections import Counter
from collections.abc import Iterator
from cProfile import Profile
from itertools import count
from typing import Any, Final

from msgspec.structs import replace

from benchmarks.scheduler_perf.creation import WRITERS, Creator, in_parallel
from benchmarks.scheduler_perf.kube_scheduler import kube_scheduler
from benchmarks.scheduler_perf.model import Churn, Pods, Result, Size, Workload
from benchmarks.scheduler_perf.objects import CHURNED, NAMED_NODE, PODS, PRIORITY, node, service
from benchmarks.scheduler_perf.operations import Operations, Steps
from benchmarks.scheduler_perf.placement import faults, faults_of_devices
from kube import Cluster
from kube.api.types.core_v1 import (
    Event,
    Node,
    Pod,
    PodSchedulingGate,
    Taint,
)
from kube.api.types.resource_v1 import ResourceClaim
from kube.apimachinery.errors import ApiError
from kube.client.interface import ApiRequest, RequestOptions
from kube.client.typed import TypedClient

TIMEOUT: Final = 600.0
MEASURED: Final = "measured"
_TAINT: Final = Taint(key="foo", effect="NoSchedule")


class BoundPods:
    """A watch that counts bound pods by name prefix."""

    def __init__(self) -> None:
        self._seen: set[str] = set()
        self._counts: Counter[str] = Counter()
        self._awaited: tuple[str, int] = "", 0
        self._done: asyncio.Future[float] = asyncio.get_running_loop().create_future()
        self.followed: dict[str, asyncio.Future[None]] = {}
        """Maps pod names to futures that complete when the pod is bound."""

    def deliver(self, events: Any) -> bool:
        for event in events:
            found = event.object
            if found.spec.node_name and found.metadata.uid not in self._seen:
                self._seen.add(found.metadata.uid)
                self._counts[found.metadata.name.partition("-")[0]] += 1
                if followed := self.followed.pop(found.metadata.name, None):
                    followed.set_result(None)
        self._look()
        return True

    def _look(self) -> None:
        group, number = self._awaited
        if group and self._counts[group] >= number and not self._done.done():
            self._done.set_result(time.perf_counter())

    def closed(self, error: ApiError | None) -> None:
        if not self._done.done():
            self._done.set_exception(error or ConnectionError("the watch ended"))

    async def wait(self, group: str, number: int) -> float:
        """Returns the time at which ``number`` pods of the group were bound."""
        self._done = asyncio.get_running_loop().create_future()
        self._awaited = group, number
        self._look()
        async with asyncio.timeout(TIMEOUT):
            return await self._done


def made(pods: Pods, group: str, number: int) -> Iterator[Pod]:
    template = PODS[pods.template]
    for i in range(number):
        namespace = f"{pods.namespace}-{i % pods.namespaces}" if pods.namespaces else pods.namespace
        metadata = replace(template.metadata, name=f"{group}-{i}", namespace=namespace)
        yield replace(template, metadata=metadata)


def with_kits(pods: Pods, group: str, number: int) -> Iterator[tuple[Any, ...]]:
    """Yields a tuple of objects for each pod, with the pod as its last item."""
    for i, pod in enumerate(made(pods, group, number)):
        yield (pod,) if pods.kit is None else pods.kit(pod, i)


def nodes_of(workload: Workload, number: int) -> Iterator[Node]:
    for i in range(number):
        zone = workload.zones[i % len(workload.zones)] if workload.zones else ""
        taints = (_TAINT,) if workload.tainted and i % workload.tainted == 0 else ()
        plain = node(f"node-{i}", zone=zone, taints=taints)
        yield plain if workload.equip is None else workload.equip(plain, i)
    if workload.named_node:
        yield node(NAMED_NODE, pods=90_000)


def namespaces_of(workload: Workload) -> set[str]:
    return {
        f"{pods.namespace}-{i}" if pods.namespaces else pods.namespace
        for pods in (*workload.before, workload.measured)
        for i in range(pods.namespaces or 1)
    } - {"default"}


class Phases:
    """The steps of one workload in one cluster."""

    def __init__(self, client: TypedClient, workload: Workload, size: Size) -> None:
        self._client = client
        self._creator = Creator(client)
        self._workload = workload
        self._size = size
        self._bound = BoundPods()

    async def prepare(self) -> None:
        client, workload = self._client, self._workload
        await client.create(PRIORITY)
        await self._creator.namespaces(namespaces_of(workload))
        await in_parallel(self._creator.node, nodes_of(workload, self._size.nodes))
        if workload.has_service:
            await client.create(service("service"))
        if workload.surroundings is not None:
            await in_parallel(
                self._creator.create, ((each,) for each in workload.surroundings(self._size.nodes))
            )
        listed = await client.list(Pod)
        options = RequestOptions(resource_version=listed.resource_version)
        request = ApiRequest(verb="watch", resource=client.resource(Pod), options=options)
        self._watch = await client.transport.watch(request, self._bound)
        await self._create_before()

    async def _create_until_bound(self, objects: tuple[Any, ...]) -> None:
        metadata = objects[-1].metadata
        bound = self._bound.followed[metadata.name] = asyncio.get_running_loop().create_future()
        await self._creator.create(objects)
        await bound
        await self._client.delete(Pod, metadata.name, namespace=metadata.namespace)

    async def _create_before(self) -> None:
        """Creates the initial pods, after warming up the scheduler.

        A gated pod makes the scheduler load what the measured pods need, such as devices. The warm-up is complete
        when the next pod is bound.
        """
        *_, gated = next(with_kits(self._workload.measured, "gated", 1))
        gates = (PodSchedulingGate(name="test.k8s.io/hold"),)
        await self._client.create(replace(gated, spec=replace(gated.spec, scheduling_gates=gates)))
        await self._client.create(next(made(Pods("light-pod", 1), "first", 1)))
        await self._bound.wait("first", 1)
        await self._client.delete(Pod, "first-0", namespace="default")
        await self._client.delete(Pod, "gated-0", namespace=gated.metadata.namespace)
        for number, pods in enumerate(self._workload.before):
            group, size = f"before{number}", self._size.of(pods)
            await in_parallel(self._creator.create, with_kits(pods, group, size))
            if not pods.stay_pending:
                await self._bound.wait(group, size)

    async def run(self, profile: Profile | None) -> Result:
        """``profile`` covers the time from the first creation to the last binding."""
        workload, number = self._workload, self._size.measured(self._workload)
        others = [
            asyncio.ensure_future(self._delete(f"before{i}", pods))
            for i, pods in enumerate(workload.before)
            if pods.deleted_per_second
        ]
        if workload.churn is not None:
            others.append(asyncio.ensure_future(self._churn(workload.churn)))
        gc.collect()
        if profile:
            profile.enable()
        try:
            begin, used = time.perf_counter(), time.process_time()
            pods, writers = workload.measured, workload.measured.at_once
            create = self._create_until_bound if writers else self._creator.create
            await in_parallel(create, with_kits(pods, MEASURED, number), writers or WRITERS)
            took = await self._bound.wait(MEASURED, number) - begin
            used = time.process_time() - used
        finally:
            if profile:
                profile.disable()
            for each in others:
                each.cancel()
            ended = await asyncio.gather(*others, return_exceptions=True)
            self._watch.cancel()
        for error in ended:
            if isinstance(error, Exception):
                raise error
        return Result(number / took, used / number * 1e6)

    async def _delete(self, group: str, pods: Pods) -> None:
        for each in made(pods, group, self._size.of(pods)):
            await self._client.delete(Pod, each.metadata.name, namespace=each.metadata.namespace)
            await asyncio.sleep(1 / pods.deleted_per_second)

    async def _churn(self, churn: Churn) -> None:
        for number in count():
            objects = [
                CHURNED[template](f"churn-{number}")
                if template in CHURNED
                else next(made(Pods(template, 1), f"churn-{number}", 1))
                for template in churn.templates
            ]
            for each in objects:
                await self._client.create(each)
            await asyncio.sleep(churn.seconds)
            if churn.recreates:
                for each in objects:
                    await self._client.delete(
                        type(each), each.metadata.name, namespace=each.metadata.namespace
                    )

    async def check(self, *, events: bool) -> None:
        """Raises AssertionError unless every measured pod is on an allowed node and, with ``events``, has an Event."""
        number = self._size.measured(self._workload)
        pods = [pod for pod in (await self._client.list(Pod)).items if pod.spec.node_name]
        measured = sum(pod.metadata.name.startswith(MEASURED) for pod in pods)
        if measured != number and not self._workload.measured.at_once:
            raise AssertionError(f"{measured} of {number} pods have a node")
        claims = (await self._client.list(ResourceClaim)).items
        if found := [*faults((await self._client.list(Node)).items, pods), *faults_of_devices(claims)]:
            raise AssertionError("; ".join(found))
        async with asyncio.timeout(TIMEOUT):
            while events:
                found = [
                    event
                    for event in (await self._client.list(Event)).items
                    if event.reason == "Scheduled" and event.involved_object.name.startswith(MEASURED)
                ]
                if len(found) == number:
                    return
                await asyncio.sleep(0.05)


async def measure(
    workload: Workload | Steps, size: Size, program: str | None = None, profile: Profile | None = None
) -> Result:
    """Measures this project's scheduler, or the kube-scheduler binary ``program``."""
    config = workload.scheduler_config
    own: dict[str, Any] = {"scheduler_config": config}
    settings = {"listen": ("127.0.0.1", 0), "scheduler": False} if program else own
    async with Cluster(
        nodes=0,
        controllers=("serviceaccount", *workload.controllers),
        replicas=size.replicas,
        max_events=200_000,
        **settings,
    ) as cluster:
        client = TypedClient(cluster.loopback.admin_transport())
        is_plain = isinstance(workload, Workload)
        phases = Phases(client, workload, size) if is_plain else Operations(client, workload, size)
        if program is None:
            await phases.prepare()
            result = await phases.run(profile)
        else:
            async with kube_scheduler(program, cluster, config):
                await phases.prepare()
                result = await phases.run(profile)
        await phases.check(events=program is None)
        return result
