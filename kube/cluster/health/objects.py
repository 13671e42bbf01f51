"""Checks the nodes and the application's objects. It reads the watch caches, which needs no request or copy."""

from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from typing import Any, Final

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.helpers.nodes import is_simulated
from kube.api.helpers.pods import is_pod_ready
from kube.api.readiness import ROLLOUT_KINDS, is_status_current
from kube.api.types.core_v1 import Pod, Service
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import controller_of, has_condition, is_controlled_by
from kube.apiserver.loopback import ADMIN
from kube.base.concurrency.checkpoints import checkpoint, iter_batches_with_checkpoints
from kube.base.concurrency.tasks import loop_lag_tolerant_timeout
from kube.cluster.health import fights, rules
from kube.cluster.health.interface import CheckedCluster
from kube.cri.simulated.behaviour import PROGRAM_ID_PREFIX
from kube.health.ledger import (
    GRACE_SECONDS,
    HUNG_SECONDS,
    RECENT_SECONDS,
    START_SECONDS,
    Entry,
    Ledger,
    WaitTracker,
)
from kube.health.locations import locate_await
from kube.sdk.client import Client
from kube.why.answer import why
from kube.why.services import explain_service, select_pods

_WORKLOAD_KINDS: Final = (*ROLLOUT_KINDS, "Job", "CronJob")
_WEBHOOK_KINDS: Final = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_EVENTS: Final = ("", "events")
_MAX_UPDATES_OF_A_KIND: Final = 1000
_MAX_COMPARED_OBJECTS: Final = 10
_OBJECT_COST_MICROSECONDS: Final = 10
_READ_SECONDS: Final = 1.0
_MAX_EXPLAINED_PODS: Final = 10
_OBJECTS_PER_SECOND: Final = 2000
"""The objects of a larger cluster are not judged at every check, which limits the cost."""


class ObjectChecker:
    def __init__(self, cluster: CheckedCluster, started_at: float) -> None:
        self._cluster = cluster
        self._api = cluster.api
        self._started_at = started_at
        self._waits = WaitTracker()
        self._ledger = Ledger()
        self._webhooks: list[str] = []
        self._valid_until = 0.0

    async def check(self, ledger: Ledger) -> None:
        if self._api.loopback.instance is None:
            ledger.open_entry("workloads", "objects").record("not checked", "the API server is not running")
            return
        clock = self._cluster.system.clock
        if clock.monotonic() >= self._valid_until:
            own = Ledger()
            objects = await self._read_objects(own)
            self._waits.begin_check(clock.monotonic())
            review = _Review(self._cluster, objects, own, self._waits, self._started_at)
            await review.run()
            await self._check_fights(own)
            await self._explain_pods(review.troubled_pods)
            self._ledger = own
            self._webhooks = [
                hook.name for kind in _WEBHOOK_KINDS for each in objects[kind] for hook in each.webhooks
            ]
            self._valid_until = clock.monotonic() + sum(map(len, objects.values())) // _OBJECTS_PER_SECOND
        ledger.entries.update(self._ledger.entries)
        self._match_webhooks(ledger)

    def _match_webhooks(self, ledger: Ledger) -> None:
        """The API server has recorded the webhooks that it has called, including those that are gone."""
        configured = [f"webhook {name}" for name in self._webhooks]
        for area, name in list(ledger.entries):
            if name.startswith("webhook ") and name not in configured:
                del ledger.entries[area, name]
        for name in configured:
            if not (entry := ledger.open_entry("your code", name)).details:
                entry.record("not checked", "it has not been called yet")

    async def _read_objects(self, ledger: Ledger) -> defaultdict[str, list[Any]]:
        """Returns the objects by kind. The key of a custom kind includes its group."""
        objects: defaultdict[str, list[Any]] = defaultdict(list)
        instance = self._api.loopback.instance
        assert instance is not None
        caches = {name: cache for name, cache in instance.factory.list_caches() if name != _EVENTS}
        with suppress(TimeoutError):
            async with loop_lag_tolerant_timeout(_READ_SECONDS):
                for cache in caches.values():
                    with suppress(ApiError):
                        await cache.start()
        for (group, _), cache in caches.items():
            if found := [each.object for each in cache.peek_all()]:
                is_custom = isinstance(found[0], CustomObject)
                objects[f"{found[0].kind}.{group}" if is_custom else found[0].kind] += found
        if stale := [plural for (_, plural), cache in caches.items() if not cache.ready]:
            detail = f"{len(stale)} kinds can't be read from the store, such as {stale[0]}"
            ledger.open_entry("workloads", "objects").record("not checked", detail)
        return objects

    async def _check_fights(self, ledger: Ledger) -> None:
        groups: list[list[fights.Update]] = []
        instance = self._api.loopback.instance
        for name, cache in [] if instance is None else list(instance.factory.list_caches()):
            if name != _EVENTS and (
                updates := cache.list_recent_updates(RECENT_SECONDS, _MAX_UPDATES_OF_A_KIND)
            ):
                groups += fights.group_frequent_updates(updates)
                await checkpoint()
        for group in sorted(groups, key=len, reverse=True)[:_MAX_COMPARED_OBJECTS]:
            if (verdict := fights.judge_updates(group)) is not None:
                _open_entry(ledger, group[0][1].object).record(*verdict)
            await checkpoint()

    async def _explain_pods(self, troubled: list[tuple[Pod, str, Entry]]) -> None:
        """Replaces the short descriptions of pods with the findings of ``kube why``, as far as time allows."""
        if not troubled:
            return
        troubled.sort(key=lambda each: each[2].status != "unhealthy")
        with suppress(TimeoutError):
            async with (
                self._api.create_client(ADMIN, "default", self._api.loopback) as client,
                loop_lag_tolerant_timeout(_READ_SECONDS),
            ):
                for pod, detail, entry in troubled[:_MAX_EXPLAINED_PODS]:
                    with suppress(ApiError):
                        if cause := await _explain_pod(client, pod):
                            entry.details = [
                                f"pod {pod.metadata.name}: {cause}",
                                *(each for each in entry.details if each != detail),
                            ]


async def _explain_pod(client: Client, pod: Pod) -> str:
    async def read_log(pod: Pod, container: str, is_previous: bool) -> str:
        return await client.logs(pod, container=container, previous=is_previous, tail_lines=1)

    meta = pod.metadata
    answer = await why(
        client,
        f"pod/{meta.name}",
        namespace=meta.namespace,
        now=client.clock.now(),
        read_log=read_log,
        decide=False,
    )
    sentences = []
    for finding in answer.pod.findings[:2] if answer.pod else ():
        sentences.append(finding.text)
        sentences += (f"Its log ends with: {line}" for line in finding.lines[-1:])
    return ". ".join(each.removesuffix(".") for each in sentences)


class _Review:
    """One pass over all objects."""

    def __init__(
        self,
        cluster: CheckedCluster,
        objects: defaultdict[str, list[Any]],
        ledger: Ledger,
        waits: WaitTracker,
        started_at: float,
    ) -> None:
        self.troubled_pods: list[tuple[Pod, str, Entry]] = []
        """One pod of each workload that needs an explanation, with its description in the workload's entry."""
        self._cluster = cluster
        self._objects = objects
        self._ledger = ledger
        self._waits = waits
        self._started_at = started_at
        self._now = cluster.system.clock.now()
        self._workloads = {each.metadata.uid: each for kind in _WORKLOAD_KINDS for each in objects[kind]}
        self._simulated_nodes = {each.metadata.name for each in objects["Node"] if is_simulated(each)}
        self._tasks = cluster.machines.programs.runner.get_tasks() if cluster.config.image_rules else {}
        self._autoscaled = {
            (each.metadata.namespace, each.spec.scale_target_ref.name)
            for each in objects["HorizontalPodAutoscaler"]
        }
        self._failed_nodes: set[str] = set()
        self._pods_by_label: defaultdict[tuple[str, str], list[Pod]] = defaultdict(list)

    async def run(self) -> None:
        await self._check_nodes()
        await self._check_workloads()
        async for service in _iterate(self._objects["Service"]):
            if service.spec.selector and service.spec.type != "ExternalName":
                self._check_service(service)
        for kind, objects in self._objects.items():
            if kind not in ("Pod", "Node"):
                await self._check_kind(kind, objects)

    async def _check_nodes(self) -> None:
        leases = {
            each.metadata.name: each
            for each in self._objects["Lease"]
            if each.metadata.namespace == "kube-node-lease"
        }
        nodes, running = self._objects["Node"], self._cluster.nodes
        failures = self._cluster.machines.describe_failures()
        healthy = 0
        async for node in _iterate(nodes):
            name = node.metadata.name
            troubles = list(rules.iter_node_troubles(node, leases.get(name), self._now, self._started_at))
            if name in failures:
                troubles.insert(0, rules.Trouble(failures[name]))
            for trouble in troubles:
                self._ledger.open_entry("nodes", f"node {name}").record_trouble(*trouble)
            healthy += not troubles
            if any(each.seconds >= each.limit for each in troubles):
                self._failed_nodes.add(name)
        for name in sorted(set(running) - {each.metadata.name for each in nodes}):
            seconds = self._waits.measure(("node", name), done=0, waiting=1)
            self._ledger.open_entry("nodes", f"node {name}").record_trouble(
                "its kubelet runs, but its Node does not exist", seconds, GRACE_SECONDS
            )
        if nodes and all(each.spec.unschedulable for each in nodes):
            self._ledger.open_entry("nodes", "nodes").record(
                "unhealthy", "all are cordoned, so no new pod can start"
            )
        elif healthy:
            self._ledger.open_entry("nodes", "nodes" if healthy == len(nodes) else "other nodes").record(
                "healthy", f"{healthy:,} Ready, without pressure or missed heartbeats"
            )

    def _find_top_owner(self, obj: Any) -> Any:
        for _ in range(2):  # as from a pod to its ReplicaSet and its Deployment; owners can form a cycle
            if (owner := controller_of(obj.metadata)) is not None:
                obj = self._workloads.get(owner.uid, obj)
        return obj

    async def _check_workloads(self) -> None:
        tops = {uid: each for uid, each in self._workloads.items() if self._find_top_owner(each) is each}
        pods: defaultdict[str, list[Pod]] = defaultdict(list)
        jobs: defaultdict[str, list[Any]] = defaultdict(list)
        async for pod in _iterate(self._objects["Pod"]):
            top = self._find_top_owner(pod)
            tops[top.metadata.uid] = top
            pods[top.metadata.uid].append(pod)
            for label in pod.metadata.labels.items():
                self._pods_by_label[label].append(pod)
        for job in self._objects["Job"]:
            jobs[self._find_top_owner(job).metadata.uid].append(job)
        async for top in _iterate(list(tops.values())):
            uid, entry = top.metadata.uid, _open_entry(self._ledger, top)
            await self._check_pods(pods[uid], entry)
            if top.metadata.deletion_timestamp:
                entry.record("healthy", "it is being deleted")
            elif top.kind in ROLLOUT_KINDS:
                self._check_rollout(top, pods[uid], entry)
            elif top.kind == "Pod":
                entry.record(
                    "unhealthy" if top.status.phase == "Failed" else "healthy",
                    f"its phase is {top.status.phase}",
                )
            else:
                self._check_jobs(top, jobs[uid], pods[uid], entry)
            if ready := next(filter(is_pod_ready, pods[uid]), None):
                self._check_readiness_is_evidence(ready, entry)
            self._check_nodes_of(pods[uid], entry)

    def _check_nodes_of(self, pods: list[Pod], entry: Entry) -> None:
        """The pods of a dead node stay Ready until the node lifecycle controller notices it."""
        for pod in pods if self._failed_nodes else ():
            if pod.spec.node_name in self._failed_nodes and pod.status.phase == "Running":
                detail = f"pod {pod.metadata.name} is on the unhealthy node {pod.spec.node_name}"
                entry.record("not checked", f"{detail}, so its status may be out of date")
                return

    def _check_rollout(self, top: Any, pods: list[Pod], entry: Entry) -> None:
        meta = top.metadata
        for trouble in rules.iter_bad_conditions(top, self._now):
            entry.record_trouble(*trouble)
        stalled = self._waits.measure((meta.uid, meta.resource_version), done=0, waiting=1)
        rules.judge_rollout(top, pods, self._now, stalled, entry)
        if getattr(top.spec, "replicas", None) == 0 and (meta.namespace, meta.name) not in self._autoscaled:
            entry.record("not checked", "it is scaled to zero")

    async def _check_pods(self, pods: list[Pod], entry: Entry) -> None:
        troubles = [
            (trouble, pod)
            async for pod in _iterate(pods)
            if (trouble := rules.find_pod_trouble(pod, self._now, self._started_at))
        ]
        if troubles:
            trouble, pod = max(troubles, key=lambda each: each[0].seconds - each[0].limit)
            if trouble.seconds < min(GRACE_SECONDS, trouble.limit) and any(map(is_pod_ready, pods)):
                return  # the others serve while it starts
            detail = f"pod {pod.metadata.name}: {trouble.detail}"
            entry.record_trouble(detail, trouble.seconds, trouble.limit)
            if trouble.seconds >= min(GRACE_SECONDS, trouble.limit):
                self.troubled_pods.append((pod, detail, entry))

    def _check_readiness_is_evidence(self, pod: Pod, entry: Entry) -> None:
        """Without a probe, a program that hangs is as Ready as one that works."""
        ids = {each.name: each.container_id for each in pod.status.container_statuses}
        for container in pod.spec.containers:
            if pod.spec.node_name in self._simulated_nodes and PROGRAM_ID_PREFIX not in ids.get(
                container.name, ""
            ):
                if self._cluster.config.image_rules:
                    entry.record(
                        "not checked",
                        f"the container {container.name} runs nothing, because no program has the image {container.image}",
                    )
            elif not (container.readiness_probe or container.liveness_probe):
                task = self._tasks.get(f"{pod.metadata.namespace}/{pod.metadata.name}/{container.name}")
                activity = f"waits in {place}" if (place := locate_await(task)) else "runs"
                entry.record(
                    "not checked",
                    f"the container {container.name} {activity}, and has no probe to show that it works",
                )

    def _check_jobs(self, top: Any, jobs: list[Any], pods: list[Pod], entry: Entry) -> None:
        """A CronJob is judged by its last finished Job, and by those that still run."""
        if top.spec.suspend:
            entry.record("not checked", "it is suspended")
            return
        if not jobs and not top.status.last_successful_time:
            entry.record("not checked", "it has not run yet")
        elif not jobs:
            entry.record("not checked", "it keeps no finished Jobs")
        for job in sorted(jobs, key=lambda each: each.metadata.creation_timestamp, reverse=True):
            if has_condition(job.status.conditions, "Complete"):
                entry.record("healthy", "it has completed")
                return
            failed = [each for each in pods if each.status.phase == "Failed" and is_controlled_by(each, job)]
            if failed:
                self.troubled_pods.append((failed[-1], "", entry))
                entry.record("not checked", "it is being retried")
            for trouble in rules.iter_bad_conditions(job, self._now):
                entry.record_trouble(*trouble)
                return
            if job.status.active or job.status.succeeded or job.status.failed:
                entry.record("healthy", "it runs")
            else:
                stalled = self._waits.measure(
                    (job.metadata.uid, job.metadata.resource_version), done=0, waiting=1
                )
                entry.record_trouble("it has no pod", stalled, START_SECONDS)

    def _check_service(self, service: Service) -> None:
        entry, selector = _open_entry(self._ledger, service), service.spec.selector.items()
        candidates = min((self._pods_by_label[each] for each in selector), key=len)
        pods = select_pods(service, candidates)
        if not pods:
            for each in self._workloads.values():
                is_candidate = (
                    each.kind != "CronJob" and each.metadata.namespace == service.metadata.namespace
                )
                if (
                    is_candidate
                    and self._find_top_owner(each) is each
                    and selector <= each.spec.template.metadata.labels.items()
                ):
                    entry.record("not checked", f"its {each.kind} {each.metadata.name} has no pods")
                    return
        for finding in explain_service(service, pods, service.spec.ports):
            if finding.reason == "UndeclaredTargetPort":
                entry.record("not checked", finding.text)
            else:
                entry.record_trouble(
                    finding.text,
                    rules.measure_age(service.metadata.creation_timestamp, self._now),
                    START_SECONDS,
                )
        if pods:
            ready = sum(map(is_pod_ready, pods))
            entry.record("healthy" if ready else "not checked", f"{ready} of its {len(pods)} pods are ready")

    async def _check_kind(self, kind: str, objects: list[Any]) -> None:
        """Any object can be stuck in its deletion, or report a failure in a standard condition."""
        async for obj in _iterate(objects):
            if obj.metadata.deletion_timestamp:
                if trouble := rules.find_stuck_deletion(obj, self._now):
                    _open_entry(self._ledger, obj).record_trouble(*trouble)
            elif kind not in _WORKLOAD_KINDS:
                if isinstance(obj, CustomObject) and not is_status_current(obj):
                    seconds = self._waits.measure(
                        (obj.metadata.uid, obj.metadata.generation), done=0, waiting=1
                    )
                    _open_entry(self._ledger, obj).record_trouble(
                        "its controller has not observed its last change", seconds, HUNG_SECONDS
                    )
                for trouble in rules.iter_bad_conditions(obj, self._now):
                    _open_entry(self._ledger, obj).record_trouble(*trouble)


def _open_entry(ledger: Ledger, obj: Any) -> Entry:
    name = f"{obj.metadata.namespace}/{obj.metadata.name}".removeprefix("/").removeprefix("default/")
    return ledger.open_entry("workloads", f"{obj.kind} {name}")


async def _iterate(objects: Sequence[Any]) -> AsyncIterator[Any]:
    async for batch in iter_batches_with_checkpoints(objects, _OBJECT_COST_MICROSECONDS):
        for each in batch:
            yield each
